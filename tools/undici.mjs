// The bundle uses this module in place of undici's index. The whole library would make up a fifth of the bundle and
// half of the code that loads before the first request to the engine.
import api from 'undici/lib/api/index.js';
import Agent from 'undici/lib/dispatcher/agent.js';
import Dispatcher from 'undici/lib/dispatcher/dispatcher.js';
import Pool from 'undici/lib/dispatcher/pool.js';
import ProxyAgent from 'undici/lib/dispatcher/proxy-agent.js';

// Adds `request` and the other API methods to all dispatchers, as undici's index does.
Object.assign(Dispatcher.prototype, api);

export { Agent, Pool, ProxyAgent };
