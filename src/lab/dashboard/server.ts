import { hash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type ClientRequest, createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { addAbortSignal, type Duplex } from 'node:stream';
import { json } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { dashboardFile, SESSION_COOKIE, SESSION_KEY_HEADER, statusByKind } from '../../api/index.ts';
import { messageOf, RucheError, Semaphore } from '../../base/index.ts';
import { type SessionInfo, v1 } from '../../contract/index.ts';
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
const SESSION_PATH = v1('GET /session').path;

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
  /** The sessions that a manager has confirmed. They let an administrator start the last manager again. */
  readonly #sessions = new Map<string, SessionInfo>();
  readonly #controlLock = new Semaphore(1);
  #codeDigest: string | undefined;

  constructor(lab: Lab, launch: DaemonLaunchOptions, upstream: Upstream, code: string) {
    this.#lab = lab;
    this.#launch = launch;
    this.#upstream = upstream;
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
    if (path === SESSION_PATH && method === 'GET') {
      const session = await this.#findSession(request);
      return sendJson(response, session ? 200 : 401, session ?? { message: 'this request requires a login' });
    }
    if (path === SESSION_PATH && method === 'DELETE') this.#sessions.delete(JSON.stringify(credentialsOf(request)));
    if (!path.startsWith('/lab/')) return this.#relay(request.pipe(this.#forward(request)), response);
    if (method === 'POST' && path === '/lab/login') return this.#login(request, response);
    if (!new Permissions((await this.#findSession(request))?.User.Grants ?? []).isAdmin)
      throw labError('lab-request-denied', { reason: 'the host controls require a login with the admin role' });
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
    const digest = hash('sha256', String(headers['x-login-code']));
    if (digest !== this.#codeDigest) throw labError('lab-link-invalid');
    this.#codeDigest = undefined;
    try {
      const { method, path, body } = v1('POST /login', { body: { Token: await this.#upstream.createToken() } });
      const login = this.#upstream.request(method, path, { 'content-type': 'application/json' });
      await this.#relay(login.end(JSON.stringify(body)), response);
    } finally {
      // A login that fails, for example during an election, does not use up the link.
      if (!response.headersSent || response.statusCode !== 200) this.#codeDigest = digest;
    }
  }

  /** Returns the browser's session if it is valid. While no manager responds, the cached result applies. */
  async #findSession(request: IncomingMessage): Promise<SessionInfo | undefined> {
    const credentials = credentialsOf(request);
    const id = JSON.stringify(credentials);
    try {
      const reply = await responseTo(this.#upstream.request('GET', SESSION_PATH, credentials).end());
      const body = await json(reply);
      if ((reply.statusCode ?? 500) >= 500) throw labError('lab-no-manager');
      if (reply.statusCode === 200) this.#sessions.set(id, body as SessionInfo);
      else this.#sessions.delete(id);
    } catch (error) {
      if (!this.#sessions.has(id)) throw error;
    }
    const session = this.#sessions.get(id);
    return session && Date.parse(session.Credential.ExpiresAt) > Date.now() ? session : undefined;
  }

  #forward(request: IncomingMessage): ClientRequest {
    const { method = 'GET', url = '/', headers } = request;
    return this.#upstream.request(method, url, { ...headers, cookie: credentialsOf(request).cookie });
  }

  async #relay(outgoing: ClientRequest, response: ServerResponse): Promise<void> {
    response.once('close', () => response.writableFinished || outgoing.destroy());
    const reply = await responseTo(outgoing);
    const cookies = reply.headers['set-cookie']?.map((cookie) =>
      cookie.replace(SESSION_COOKIE, cookieName(response.req)).replace('; Secure', ''),
    );
    response.writeHead(reply.statusCode ?? 502, { ...reply.headers, ...(cookies && { 'set-cookie': cookies }) });
    response.flushHeaders();
    await pipeline(reply, response);
  }
}

/** Not all browsers accept a secure cookie over HTTP, and all dashboards share one host name, so the cookie is renamed. */
const cookieName = ({ headers: { host = '' } }: IncomingMessage) => `ruche-session-${host.split(':')[1] ?? 80}`;

/** Returns the browser's session as headers for a manager. */
function credentialsOf(request: IncomingMessage) {
  const { cookie = '', [SESSION_KEY_HEADER]: key = '' } = request.headers;
  const secret = new RegExp(`(?:^|; *)${cookieName(request)}=([\\w-]+)`).exec(cookie)?.[1];
  return { cookie: secret === undefined ? '' : `${SESSION_COOKIE}=${secret}`, [SESSION_KEY_HEADER]: key };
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
