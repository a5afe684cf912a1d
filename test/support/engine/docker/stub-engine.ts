import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { text as readText } from 'node:stream/consumers';
import { EngineConnection } from '../../../../src/engine/docker/connection.ts';

export interface StubCall {
  readonly method: string;
  /** The minor number of the API version prefix, or 0 if the request has no prefix. */
  readonly minor: number;
  /** The request path, including the query string but not the version prefix. */
  readonly path: string;
  readonly headers: IncomingMessage['headers'];
  readonly body: string;
}

export type StubHandler = (call: StubCall, response: ServerResponse) => void | Promise<void>;
export type StubUpgrade = (call: StubCall, socket: Duplex) => void;

export interface StubOptions {
  /** The maximum and minimum supported API versions. */
  readonly maxVersion?: string;
  readonly minVersion?: string;
  readonly info?: Readonly<Record<string, unknown>>;
  /** Handles every request except `/version`, `/info` and `/plugins`. The default responds with 404. */
  readonly handle?: StubHandler;
  /** Runs before all other handlers. Returns true if it has responded or wants the request to hang. */
  readonly intercept?: (call: StubCall, response: ServerResponse) => boolean;
  readonly upgrade?: StubUpgrade;
  /** Listens on a loopback TCP port instead of a Unix socket. */
  readonly tcp?: true;
}

/** A stub Docker Engine with scripted responses. It rejects unsupported API versions as Docker does. */
export class StubEngine {
  readonly calls: StubCall[] = [];
  readonly #server: Server;
  readonly #directory: string;
  readonly #connections: EngineConnection[] = [];

  private constructor(server: Server, directory: string) {
    this.#server = server;
    this.#directory = directory;
  }

  static async start(options: StubOptions = {}): Promise<StubEngine> {
    // Like dockerd, the stub keeps idle connections open and lets thousands of new ones wait.
    const server = createServer({ keepAliveTimeout: 0 });
    const backlog = 4096;
    const stub = new StubEngine(server, await mkdtemp(join(tmpdir(), 'ruche-docker-stub-')));
    server.on('request', (request, response) => void stub.#handleRequest(options, request, response));
    server.on('upgrade', async (request, socket) => {
      socket.on('error', () => socket.destroy());
      const call = { ...parseCall(request), body: await readText(request) };
      stub.calls.push(call);
      if (options.upgrade === undefined) socket.destroy();
      else options.upgrade(call, socket);
    });
    if (options.tcp === true) server.listen(0, '127.0.0.1', backlog);
    else server.listen(stub.socket, backlog);
    await once(server, 'listening');
    return stub;
  }

  get socket(): string {
    return join(this.#directory, 'docker.sock');
  }

  /** Opens a connection to the stub. `stop` closes the connection. */
  connection(): EngineConnection {
    const address = this.#server.address();
    const connection = new EngineConnection(
      typeof address === 'object' && address !== null
        ? { kind: 'tcp', host: '127.0.0.1', port: address.port }
        : { kind: 'unix', path: this.socket },
    );
    this.#connections.push(connection);
    return connection;
  }

  /** Returns the recorded calls, excluding `/version`, `/info` and `/plugins`. */
  endpointCalls(): readonly StubCall[] {
    return this.calls.filter(({ path }) => !/^\/(version|info|plugins)$/.test(path));
  }

  /** Simulates an engine shutdown. The `EngineConnection` objects are not closed. */
  async shutDownServer(): Promise<void> {
    this.#server.closeAllConnections();
    this.#server.close();
    await rm(this.socket, { force: true });
  }

  async stop(): Promise<void> {
    await Promise.all(this.#connections.map((connection) => connection.close()));
    await this.shutDownServer();
    await rm(this.#directory, { recursive: true, force: true });
  }

  async #handleRequest(options: StubOptions, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { maxVersion = '1.51', minVersion = '1.24', info = {} } = options;
    // Some tests deliberately disconnect while sending the request body.
    request.on('error', () => response.destroy());
    const call = { ...parseCall(request), body: await readBody(request) };
    this.calls.push(call);
    if (options.intercept?.(call, response) === true) return;
    const minorVersion = (version: string) => Number(version.slice(2));
    if (call.minor > 0 && call.minor < minorVersion(minVersion)) {
      const text = `client version 1.${call.minor} is too old. Minimum supported API version is ${minVersion}`;
      return sendJson(response, 400, { message: text });
    }
    if (call.minor > minorVersion(maxVersion))
      return sendJson(response, 400, { message: `client version 1.${call.minor} is too new` });
    if (call.path === '/version') return sendJson(response, 200, { ApiVersion: maxVersion, MinAPIVersion: minVersion });
    if (call.path === '/info') return sendJson(response, 200, info);
    if (call.path === '/plugins') return sendJson(response, 200, []);
    if (options.handle === undefined) return sendJson(response, 404, { message: 'page not found' });
    await options.handle(call, response);
  }
}

export function sendJson(response: ServerResponse, status: number, body: unknown): void {
  response.writeHead(status, { 'content-type': 'application/json', 'api-version': '1.0', server: 'Docker/stub' });
  response.end(JSON.stringify(body));
}

function parseCall(request: IncomingMessage): Omit<StubCall, 'body'> {
  const match = /^\/v1\.([0-9]+)(\/.*)$/.exec(request.url ?? '');
  const [, minor = '0', path = request.url ?? ''] = match ?? [];
  return { method: request.method ?? '', minor: Number(minor), path, headers: request.headers };
}

async function readBody(request: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = [];
  for await (const chunk of request as AsyncIterable<Buffer>) chunks.push(chunk);
  return Buffer.concat(chunks).toString('utf8');
}
