import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import type { Duplex } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import type { Echo } from './app.ts';

const TIMEOUT_MS = 20_000;

/** A request to a proxy. It uses HTTPS if it has a CA. */
export interface Target extends https.RequestOptions {
  /** The host name of the route. `host` is the address of the proxy. */
  readonly name: string;
  readonly ALPNProtocols?: string[];
}

export interface Reply {
  readonly status: number;
  readonly headers: http.IncomingHttpHeaders;
  readonly body: string;
  /** The application's response, if the status is 200. */
  readonly echo: Echo | undefined;
}

function open({ name, headers, ...options }: Target): http.ClientRequest {
  const all = { agent: false, servername: name, headers: { host: name, ...headers }, ...options };
  return (options.ca === undefined ? http : https).request(all).end();
}

export async function send(target: Target): Promise<Reply> {
  const request = open({ signal: AbortSignal.timeout(TIMEOUT_MS), ...target });
  const [response] = (await once(request, 'response')) as [http.IncomingMessage];
  const body = await text(response);
  const echo = body.startsWith('{') ? (JSON.parse(body) as Echo) : undefined;
  return { status: response.statusCode ?? 0, headers: response.headers, body, echo };
}

/** Returns the status of a response, or 0 if the connection fails. */
export function statusOf(target: Target): Promise<number> {
  return send(target).then(
    ({ status }) => status,
    () => 0,
  );
}

/** Opens a WebSocket. The application echoes its bytes without parsing any frames. */
export async function openWebSocket(target: Target) {
  const key = { 'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==', 'sec-websocket-version': '13' };
  const request = open({ ...target, headers: { connection: 'Upgrade', upgrade: 'websocket', ...key } });
  request.on('response', ({ statusCode }) => request.destroy(new Error(`the upgrade got status ${statusCode}`)));
  const [, socket] = (await once(request, 'upgrade')) as [unknown, Duplex];
  return {
    async echo(message: string): Promise<string> {
      socket.write(message);
      return String(await once(socket, 'data', { signal: AbortSignal.timeout(TIMEOUT_MS) }));
    },
    close: () => void socket.destroy(),
  };
}

/**
 * Sends requests to each target until it is stopped, on one keep-alive connection and on new connections. They are POST
 * requests, which HAProxy does not repeat, and the application takes a moment to answer each.
 */
export function startLoad(targets: readonly Target[], pauseMs: number) {
  const result = { requests: 0, failures: [] as string[], servers: new Set<string>() };
  let isStopping = false;
  const run = async (target: Target, keepAlive: boolean) => {
    const agent = new (target.ca === undefined ? http : https).Agent({ keepAlive, maxSockets: 1 });
    const label = `${keepAlive ? 'keep-alive' : 'new'} ${target.host}`;
    while (!isStopping) {
      try {
        const { status, echo } = await send({ ...target, agent, method: 'POST', path: '/?delay=30' });
        if (echo === undefined) throw new Error(`status ${status}`);
        result.servers.add(echo.name);
      } catch (error) {
        result.failures.push(`${new Date().toISOString()} ${label}: ${error}`);
      }
      result.requests += 1;
      await delay(pauseMs);
    }
    agent.destroy();
  };
  const loads = targets.flatMap((target) => [run(target, true), run(target, false)]);
  return {
    result,
    async stop() {
      isStopping = true;
      await Promise.all(loads);
      return result;
    },
  };
}
