// slip is an HTTP server that responds with its hostname. It handles one request at a time and takes 100 ms for each,
// so the throughput of the service is proportional to its number of replicas.
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { hostname } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';

const { VERSION = 'v0.0.1' } = process.env;
/** These versions fail their health check on purpose, to demonstrate a failed rolling update. */
const isBroken = ['v0.0.3', 'v3.0.0'].includes(VERSION);
const WORK_MS = 100;
/** After SIGTERM, slip serves until it has been idle for this long, because a load balancer may still route to it. */
const IDLE_MS = 500;

let queue = Promise.resolve();
let inFlight = 0;
let lastRequestAt = 0;
let isShuttingDown = false;

createServer(async ({ url }, response) => {
  if (url === '/health') {
    response.writeHead(isBroken ? 500 : 200).end();
    return;
  }
  lastRequestAt = performance.now();
  inFlight++;
  response.on('close', () => inFlight--);
  queue = queue.then(() => delay(WORK_MS));
  await queue;
  if (isShuttingDown) response.setHeader('connection', 'close');
  response.setHeader('server', `slip/${VERSION} (${hostname()})`);
  response.end(VERSION === 'v4.0.0' ? await greeting() : `${hostname()}\n`);
}).listen(8080, () => console.log(`slip ${VERSION} is listening on ${hostname()}`));

async function greeting() {
  const secret = await readFile('/run/secrets/bdx', 'utf8').catch(() => 'UNKNOWN !');
  return `Hello I'm ${hostname()}. My little secret is … ${secret.trim()}\n`;
}

process.on('SIGTERM', async () => {
  isShuttingDown = true;
  lastRequestAt = performance.now();
  while (inFlight > 0 || performance.now() - lastRequestAt < IDLE_MS) await delay(IDLE_MS / 10);
  process.exit(128 + 15);
});
