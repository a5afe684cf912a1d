import { chmod, chown, lstat, mkdtemp, readFile, rename, rm, unlink } from 'node:fs/promises';
import { connect, createServer, isIP, isIPv4, type Server } from 'node:net';
import { join } from 'node:path';
import { messageOf } from '../../base/index.ts';
import { apiError } from '../errors.ts';
import type { Middleware } from './pipeline.ts';
import type { Transport } from './server.ts';

/** Where the API is served. There is no TCP without TLS and client certificates but on loopback, by explicit flag. */
export type ApiListener =
  | {
      readonly kind: 'unix';
      readonly path: string;
      /** Name of the group that may use the socket besides root; absent = root's own group. */
      readonly group?: string;
    }
  | {
      readonly kind: 'tcp';
      readonly host: string;
      readonly port: number;
      /** PEM texts: our certificate and key, and the CA that client certificates must come from. */
      readonly tls?: { readonly ca: string; readonly cert: string; readonly key: string };
      readonly insecureLoopback?: boolean;
    };

/** Owner and group read and write, nobody else. */
const SOCKET_MODE = 0o660;

/** The kernel's limit of 107 bytes for a socket's path, less `.XXXXXX/s` of the folder in which it is made. */
const MAX_PATH_BYTES = 98;

/** Connections that may wait to be accepted, as many as Go's servers let wait: a client of a full unix socket fails at once. */
const BACKLOG = 4096;

/** How long a socket file is asked whether somebody serves it. */
const PROBE_TIMEOUT_MS = 1_000;

/** Returns the transport of a listener. Throws if the listener would accept unauthenticated remote clients. */
export function secureListener(listener: ApiListener): Transport {
  if (listener.kind === 'unix') return { kind: 'unix' };
  if (listener.tls !== undefined) {
    return {
      kind: 'tls',
      tls: { ...listener.tls, requestCert: true, rejectUnauthorized: true, minVersion: 'TLSv1.2' },
    };
  }
  const address = `${listener.host}:${listener.port}`;
  if (listener.insecureLoopback !== true) throw apiError('listener-insecure', { address });
  if (!isLoopback(listener.host)) throw apiError('listener-not-loopback', { address });
  return { kind: 'tcp' };
}

/**
 * Refuses a listener whose place another server or file has, or whose group is not there, before anything is made for it. What
 * comes between this and `bind` is refused there.
 */
export async function refuseUnusable(listener: ApiListener): Promise<void> {
  if (listener.kind === 'unix') {
    if (listener.group !== undefined) await groupId(listener.group);
    return refuseTakenPath(listener.path);
  }
  const { host, port } = listener;
  const probe = createServer();
  try {
    await listen(probe, () => probe.listen({ port, host }));
  } catch (cause) {
    throw apiError('listen-address-unusable', { address: `${host}:${port}`, reason: reasonOf(cause), cause });
  }
  await new Promise((resolve) => probe.close(resolve));
}

function reasonOf(error: unknown): string {
  const { code } = error as NodeJS.ErrnoException; // what `listen` fails with
  if (code === 'EADDRINUSE') return 'another process listens there';
  return code === 'EADDRNOTAVAIL' ? 'this machine does not have the address' : messageOf(error);
}

/**
 * Binds a server; resolves with what removes its socket again. Replaces a socket file that nobody serves, refuses one that somebody
 * does. The socket is made in a folder of its own and moved into place with its final rights: it is never open wider.
 */
export async function bind(server: Server, listener: ApiListener): Promise<() => Promise<void>> {
  if (listener.kind === 'tcp') {
    await listen(server, () => server.listen({ port: listener.port, host: listener.host, backlog: BACKLOG }));
    return async () => undefined;
  }
  const { path } = listener;
  const gid = listener.group === undefined ? undefined : await groupId(listener.group);
  await refuseTakenPath(path);
  const folder = await mkdtemp(`${path}.`);
  try {
    const made = join(folder, 's');
    await listen(server, () => server.listen({ path: made, backlog: BACKLOG }));
    await chmod(made, SOCKET_MODE);
    if (gid !== undefined) await chown(made, -1, gid);
    await rename(made, path);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
  const { ino } = await lstat(path);
  return () => removeOwnSocket(path, ino);
}

/**
 * Middleware that protects the plain TCP listener from web pages. It rejects a cross-origin `Origin`, and a `Host` that is not a
 * loopback address. DNS rebinding can make a page's own name resolve to 127.0.0.1, but it cannot change the `Host` header.
 */
export const checkOrigin: Middleware = ({ caller, request }, next) => {
  if (caller.kind !== 'tcp') return next();
  const { host = '', origin } = request.headers;
  if (!isLoopback(hostOf(host))) throw apiError('origin-refused', { header: 'Host', value: host });
  if (origin !== undefined && URL.parse(origin)?.host !== host) {
    throw apiError('origin-refused', { header: 'Origin', value: origin });
  }
  return next();
};

function hostOf(authority: string): string {
  if (authority.startsWith('[')) return authority.slice(1, authority.indexOf(']'));
  const colon = authority.indexOf(':');
  return colon < 0 ? authority : authority.slice(0, colon);
}

function isLoopback(host: string): boolean {
  if (host === 'localhost') return true;
  if (isIPv4(host)) return host.startsWith('127.');
  return isIP(host) === 6 && host === '::1';
}

function listen(server: Server, start: () => void): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.once('listening', () => {
      server.off('error', reject);
      resolve();
    });
    start();
  });
}

async function refuseTakenPath(path: string): Promise<void> {
  if (Buffer.byteLength(path) > MAX_PATH_BYTES) throw apiError('socket-path-long', { path, limit: MAX_PATH_BYTES });
  const found = await statOf(path);
  if (found === undefined) return;
  if (!found.isSocket()) throw apiError('socket-path-not-a-socket', { path });
  if (await isServed(path)) throw apiError('socket-taken', { path });
}

/** Removes the socket unless another process has put its own there since. */
async function removeOwnSocket(path: string, inode: number): Promise<void> {
  const found = await statOf(path);
  if (found?.ino === inode) await unlink(path);
}

async function statOf(path: string) {
  return lstat(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined;
    throw error;
  });
}

function isServed(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = connect(path);
    const end = (answer: boolean) => {
      probe.destroy();
      resolve(answer);
    };
    probe.setTimeout(PROBE_TIMEOUT_MS, () => end(true));
    probe.once('connect', () => end(true));
    probe.once('error', () => end(false));
  });
}

async function groupId(group: string): Promise<number> {
  for (const line of (await readFile('/etc/group', 'utf8')).split('\n')) {
    const [name, , gid] = line.split(':');
    if (name === group && gid !== undefined) return Number(gid);
  }
  throw apiError('group-unknown', { group });
}
