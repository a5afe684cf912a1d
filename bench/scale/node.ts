// A single-node swarm on the simulated engine. It runs in its own process, so that the event loop delay reflects only
// the daemon.

import { monitorEventLoopDelay } from 'node:perf_hooks';
import { noNetwork } from '../../src/agent/index.ts';
import { createApi } from '../../src/api/index.ts';
import { parseConfiguration } from '../../src/daemon/configuration.ts';
import { createLog } from '../../src/daemon/log.ts';
import { Metrics } from '../../src/daemon/metrics/metrics.ts';
import { systemEnvironment, systemRandom, wallClock } from '../../src/daemon/system.ts';
import { backupPort } from '../../src/node/backup/backup.ts';
import { SwarmNode } from '../../src/node/lifecycle/swarm-node.ts';
import type { NodeEngine } from '../../src/node/runtime/node-engine.ts';
import { systemClock } from '../../src/os/index.ts';
import { SimulatedEngine } from '../../test/support/engine/simulated/index.ts';

const [stateDirectory = '', socket = ''] = process.argv.slice(2);
const clock = systemClock();
const random = systemRandom;
const log = createLog('error');
/** The engine is as fast as timers allow, so that the benchmark measures the manager and the agent. */
const times = { find: 0, pull: 1, create: 0, start: 0, stop: 0, remove: 0, inspect: 0, list: 0 };
const engine = new SimulatedEngine({ clock, times, startParallelism: 16, behaviorFor: () => ({ stopMs: 0 }) });
engine.addImage('busybox:latest');
const node: NodeEngine = {
  engine,
  archives: engine,
  imageLookup: engine,
  network: noNetwork,
  apiBackend: { handlersFor: () => undefined },
  info: { info: async () => ({}) as never },
  components: [],
  close: async () => undefined,
};
const version = '0.0.0';
const configuration = { ...parseConfiguration('{}', 'bench'), stateDirectory };
const fatal = (error: Error) => {
  throw error;
};
const metrics = new Metrics();
const system = { ...systemEnvironment(), clock, log };
const swarm = await SwarmNode.open({ ...system, configuration, version, node, metrics, fatal });
const buildInfo = { gitCommit: '', buildTime: '', kernelVersion: '', arch: 'amd64', runtime: '', components: [] };
const engineInfo = { ...node.info, version: () => ({ version, ...buildInfo }) };
const backup = backupPort(swarm, wallClock, random);
const { timeRequest } = metrics;
const api = createApi({
  clock,
  random,
  log,
  swarm,
  logs: swarm,
  backup,
  usage: swarm,
  engineInfo,
  engine: node.apiBackend,
  timeRequest,
});
await api.listen({ kind: 'unix', path: socket });

const delay = monitorEventLoopDelay({ resolution: 1 });
delay.enable();
process.on('message', (message) => {
  if (message === 'stop') {
    void Promise.all([api.close(), swarm.stop()]).then(() => process.exit(0));
    return;
  }
  process.send?.({ p99: delay.percentile(99) / 1e6, max: delay.max / 1e6 });
  delay.reset();
});
process.send?.('ready');
