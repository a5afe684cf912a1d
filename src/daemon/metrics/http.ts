import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { RequestQueue } from '../../api/index.ts';
import type { Problem } from './readiness.ts';
import { CONTENT_TYPE } from './text-format.ts';

/** Prometheus keeps one connection open, and each health probe opens its own. */
const MAX_CONNECTIONS = 64;

/** Long enough for a scraper with a one-minute interval to reuse its connection. */
const KEEP_ALIVE_MS = 90_000;

const REQUEST_TIMEOUT_MS = 10_000;

/** Provides the responses of the monitoring endpoints. */
export interface MonitoringHandlers {
  /** Returns the metrics in the Prometheus text format. */
  metrics(): Promise<string>;
  health(): Problem;
  readiness(): Problem;
}

interface HttpResult {
  readonly status: number;
  readonly type: string;
  readonly text: string;
}

/** Creates an unbound HTTP server for `/metrics`, `/health` and `/ready`, which are read-only and have no secrets. */
export function createMonitoringServer(handlers: MonitoringHandlers, onError: (error: unknown) => void): Server {
  const options = { keepAliveTimeout: KEEP_ALIVE_MS, requestTimeout: REQUEST_TIMEOUT_MS };
  const server = createServer({ ...options, ...RequestQueue.serverOptions });
  new RequestQueue(server, (request, response) => {
    handleRequest(handlers, request).then(
      (result) => write(response, result),
      (error: unknown) => {
        onError(error);
        write(response, json(500, { message: 'failed to collect metrics; see the daemon log for details' }));
      },
    );
  });
  server.maxConnections = MAX_CONNECTIONS;
  return server;
}

async function handleRequest(handlers: MonitoringHandlers, { method, url = '' }: IncomingMessage): Promise<HttpResult> {
  if (method !== 'GET' && method !== 'HEAD') return json(405, { message: 'method not allowed; use GET or HEAD' });
  switch (url.split('?', 1)[0]) {
    case '/metrics':
      return { status: 200, type: CONTENT_TYPE, text: await handlers.metrics() };
    case '/health':
      return probeResult('healthy', handlers.health());
    case '/ready':
      return probeResult('ready', handlers.readiness());
    default:
      return json(404, { message: 'not found; the available paths are /metrics, /health and /ready' });
  }
}

function probeResult(field: string, reason: Problem): HttpResult {
  return reason === undefined ? json(200, { [field]: true }) : json(503, { [field]: false, reason });
}

function json(status: number, body: object): HttpResult {
  return { status, type: 'application/json', text: `${JSON.stringify(body)}\n` };
}

function write(response: ServerResponse, { status, type, text }: HttpResult): void {
  // Node.js omits the body in a response to HEAD.
  response.writeHead(status, {
    'Content-Type': type,
    'Content-Length': Buffer.byteLength(text),
    'Cache-Control': 'no-store',
  });
  response.end(text);
}
