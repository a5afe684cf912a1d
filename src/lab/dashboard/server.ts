import { hash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type ClientRequest, createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { addAbortSignal, type Duplex } from 'node:stream';
import { json } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { dashboardFile, SESSION_COOKIE, type SessionInfo, statusByKind } from '../../api/index.ts';
import { messageOf, RucheError, Semaphore } from '../../base/index.ts';
import { Permissions } from '../../model/index.ts';
import { errorCode } from '../../os/index.ts';
import { labError } from '../errors.ts';
import type { DaemonLaunchOptions } from '../hosts.ts';
import { getHostStates, killHosts, partitionLab, restartHosts } from '../lab.ts';
import { findHost, type Lab } from '../plan/lab.ts';
import { findLab } from '../state.ts';
import type { LabInfo } from './lab-info.ts';
import { Upstream } from './upstream.ts';

const PREFERRED_PORT = 7380;

/**
 * Serves a lab's dashboard over plain HTTP on 127.0.0.1 until `signal` is aborted. It forwards API requests to a manager
 * with the browser's own credentials, and it adds the host controls under `/lab`.
 *
 * @returns A link that logs in as an administrator once.
 * @throws {RucheError} `lab-no-manager` if no manager is running.
 */
export async function serveDashboard(lab: Lab, launch: DaemonLaunchOptions, signal: AbortSignal): Promise<string> {
  const code = randomBytes(18).toString('base64url');
  const dashboard = new LabDashboard(lab, launch, await Upstream.connect(lab, signal), code);
  const server = createServer((request, response) => {
    dashboard.serve(request, response).catch((error: unknown) => {
      if (response.headersSent) return void response.destroy();
      sendJson(response, error instanceof RucheError ? statusByKind[error.kind] : 502, { message: messageOf(error) });
    });
  });
  server.on('upgrade', (request, socket, head) => {
    addAbortSignal(signal, socket).on('error', () => socket.destroy());
    // A browser does not reveal why a WebSocket has failed, so there is no error response.
    dashboard.tunnel(request, socket, head).catch(() => socket.destroy());
  });
  const listen = (port: number) => once(server.listen({ port, host: '127.0.0.1', signal }), 'listening', { signal });
  await listen(PREFERRED_PORT).catch((error: unknown) => {
    if (errorCode(error) !== 'EADDRINUSE') throw error;
    return listen(0);
  });
  signal.addEventListener('abort', () => server.closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/ui/map#code=${code}`;
}

class LabDashboard {
  readonly #lab: Lab;
  readonly #launch: DaemonLaunchOptions;
  readonly #upstream: Upstream;
  /** Not all browsers accept a secure cookie over HTTP, and all labs share one host name, so the cookie is renamed. */
  readonly #cookie: string;
  /** The expiry of each session that a manager has confirmed. It lets an administrator start the last manager again. */
  readonly #admins = new Map<string, number>();
  readonly #controlLock = new Semaphore(1);
  #codeDigest: string | undefined;

  constructor(lab: Lab, launch: DaemonLaunchOptions, upstream: Upstream, code: string) {
    this.#lab = lab;
    this.#launch = launch;
    this.#upstream = upstream;
    this.#cookie = `ruche-lab${lab.number}-session`;
    this.#codeDigest = hash('sha256', code);
  }

  async serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { method, url = '/', headers } = request;
    checkOrigin(request);
    const [path = ''] = url.split('?');
    if (method === 'GET' && /^\/($|ui$|ui\/)/.test(path)) {
      const file = dashboardFile(path, headers['accept-encoding'], 'lab');
      return void response.writeHead(file.status, file.headers).end(file.body);
    }
    if (!path.startsWith('/lab/')) return this.#relay(request.pipe(this.#forward(request)), response);
    if (method === 'POST' && path === '/lab/login') return this.#login(request, response);
    await this.#requireAdmin(this.#sessionOf(request));
    if (method !== 'GET' || path !== '/lab/hosts')
      await this.#controlLock.run(() => this.#control(`${method} ${path}`));
    const lab = await findLab(this.#lab.name);
    const Hosts = (await getHostStates(lab)).map(({ host, isUp }) => ({ Name: host.name, Up: isUp }));
    sendJson(response, 200, { Name: lab.name, Hosts, Partition: lab.partition } satisfies LabInfo);
  }

  async tunnel(request: IncomingMessage, client: Duplex, head: Buffer): Promise<void> {
    checkOrigin(request);
    const outgoing = this.#forward(request).end();
    outgoing.once('response', () => outgoing.destroy(new Error('the manager declined the upgrade')));
    const [{ headers }, manager, received] = (await once(outgoing, 'upgrade')) as [IncomingMessage, Duplex, Buffer];
    const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
    client.write(`HTTP/1.1 101 Switching Protocols\r\n${lines.join('')}\r\n`);
    client.write(received);
    manager.write(head);
    await Promise.all([pipeline(client, manager), pipeline(manager, client)]);
  }

  async #control(endpoint: string): Promise<void> {
    const lab = await findLab(this.#lab.name);
    if (endpoint === 'POST /lab/heal') return partitionLab(lab, [], false);
    const [, name, action] = /^POST \/lab\/hosts\/([^/]+)\/(kill|start|isolate)$/.exec(endpoint) ?? [];
    if (name === undefined) throw labError('lab-control-unknown', { endpoint });
    const host = findHost(lab, name);
    if (action === 'kill') await killHosts(lab, [host]);
    else if (action === 'start') await restartHosts(lab, [host], this.#launch);
    else await partitionLab(lab, [[host], lab.hosts.filter((other) => other !== host)], false);
  }

  async #login({ headers }: IncomingMessage, response: ServerResponse): Promise<void> {
    if (hash('sha256', String(headers['x-login-code'])) !== this.#codeDigest) throw labError('lab-link-invalid');
    this.#codeDigest = undefined;
    const body = JSON.stringify({ Token: await this.#upstream.createToken() });
    const login = this.#upstream.request('POST', '/ruche/v1/login', { 'content-type': 'application/json' });
    await this.#relay(login.end(body), response);
  }

  async #requireAdmin(cookie: string): Promise<void> {
    const confirm = async () => {
      const reply = await responseTo(this.#upstream.request('GET', '/ruche/v1/session', { cookie }).end());
      const session = (await json(reply)) as SessionInfo;
      if ((reply.statusCode ?? 500) >= 500) throw labError('lab-no-manager');
      if (reply.statusCode === 200 && new Permissions(session.User.Grants).isAdmin)
        this.#admins.set(cookie, Date.parse(session.Credential.ExpiresAt));
      else this.#admins.delete(cookie);
    };
    await confirm().catch((error: unknown) => {
      if (!this.#admins.has(cookie)) throw error;
    });
    if ((this.#admins.get(cookie) ?? 0) < Date.now())
      throw labError('lab-request-denied', { reason: 'the host controls require a login with the admin role' });
  }

  /** Returns the browser's session as a `Cookie` header for a manager. */
  #sessionOf({ headers: { cookie = '' } }: IncomingMessage): string {
    const secret = new RegExp(`(?:^|; *)${this.#cookie}=([\\w-]+)`).exec(cookie)?.[1];
    return secret === undefined ? '' : `${SESSION_COOKIE}=${secret}`;
  }

  #forward(request: IncomingMessage): ClientRequest {
    const { method = 'GET', url = '/', headers } = request;
    return this.#upstream.request(method, url, { ...headers, cookie: this.#sessionOf(request) });
  }

  async #relay(outgoing: ClientRequest, response: ServerResponse): Promise<void> {
    response.once('close', () => response.writableFinished || outgoing.destroy());
    const reply = await responseTo(outgoing);
    const cookies = reply.headers['set-cookie']?.map((cookie) =>
      cookie.replace(SESSION_COOKIE, this.#cookie).replace('; Secure', ''),
    );
    response.writeHead(reply.statusCode ?? 502, { ...reply.headers, ...(cookies && { 'set-cookie': cookies }) });
    response.flushHeaders();
    await pipeline(reply, response);
  }
}

function responseTo(request: ClientRequest): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => request.on('error', reject).once('response', resolve));
}

/** Prevents DNS rebinding and cross-site request forgery. Any port is accepted, so that SSH can forward the dashboard. */
function checkOrigin({ method, headers: { host = '', origin } }: IncomingMessage): void {
  const isSameOrigin = origin === undefined ? method === 'GET' : origin === `http://${host}`;
  if (!isSameOrigin || !/^(127\.0\.0\.1|localhost)(:\d+)?$/.test(host))
    throw labError('lab-request-denied', { reason: 'the request comes from another origin' });
}

function sendJson(response: ServerResponse, status: number, body: object): void {
  response.writeHead(status, { 'Content-Type': 'application/json', 'Cache-Control': 'no-store' });
  response.end(JSON.stringify(body));
}
