// poule keeps 10 requests to slip in flight and serves a dashboard of throughput, latency and failures.
import { readFileSync } from 'node:fs';
import { createServer, get } from 'node:http';
import { hostname } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';

const { TARGET = 'http://slip:8080/request' } = process.env;
const CONCURRENCY = 10;
const TIMEOUT_MS = 3_000;
/** Delay after a failed request. A refused connection fails immediately, which would otherwise cause a busy loop. */
const RETRY_DELAY_MS = 200;
const TICK_MS = 250;
/** A dashboard receives one minute of history when it connects. */
const HISTORY_TICKS = 60_000 / TICK_MS;
/** A dashboard that stops reading is disconnected when this much data is buffered. The browser reconnects later. */
const MAX_BUFFERED_BYTES = 1_000_000;

/** Results since the last tick: `[hostname, version, latencyMs]` for each response, and the reason for each failure. */
let responses = [];
let failures = [];
const ticks = [];
const subscribers = new Set();

for (let i = 0; i < CONCURRENCY; i++) void generateLoad();

async function generateLoad() {
  for (;;) {
    const startedAt = performance.now();
    try {
      const [replica, version] = await sendRequest();
      responses.push([replica, version, Math.round(performance.now() - startedAt)]);
    } catch (error) {
      failures.push(error.code ?? error.message);
      await delay(RETRY_DELAY_MS);
    }
  }
}

/** Opens a new connection for each request, so that requests are load-balanced across the replicas. */
function sendRequest() {
  return new Promise((resolve, reject) => {
    const request = get(TARGET, { agent: false, signal: AbortSignal.timeout(TIMEOUT_MS) }, (response) => {
      const [, version, replica] = /^slip\/(\S+) \((.+)\)$/.exec(response.headers.server ?? '') ?? [];
      response.on('error', reject).on('end', () => {
        if (response.statusCode === 200) resolve([replica ?? 'unknown', version ?? '']);
        else reject(new Error(`status ${response.statusCode}`));
      });
      response.resume();
    });
    request.on('error', reject);
  });
}

setInterval(() => {
  const tick = { answers: responses, failures };
  responses = [];
  failures = [];
  ticks.push(tick);
  if (ticks.length > HISTORY_TICKS) ticks.shift();
  for (const subscriber of subscribers) send(subscriber, [tick]);
}, TICK_MS);

function send(subscriber, batch) {
  subscriber.write(`data: ${JSON.stringify(batch)}\n\n`);
  if (subscriber.writableLength > MAX_BUFFERED_BYTES) subscriber.destroy();
}

const page = readFileSync(new URL('page.html', import.meta.url), 'utf8').replace('HOSTNAME', hostname());

createServer(({ url }, response) => {
  if (url === '/') response.writeHead(200, { 'content-type': 'text/html; charset=utf-8' }).end(page);
  else if (url === '/ticks') {
    response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' });
    send(response, ticks);
    subscribers.add(response);
    response.on('close', () => subscribers.delete(response));
  } else response.writeHead(404).end();
}).listen(8080);

// Dashboards reconnect automatically, so poule does not need a graceful shutdown.
process.on('SIGTERM', () => process.exit(128 + 15));
