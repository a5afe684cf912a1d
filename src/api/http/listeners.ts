import { chmod, chown, lstat, mkdtemp, readFile, rename, rm, unlink } from 'node:fs/promises';
import { connect, createServer, isIPv4, type Server } from 'node:net';
import { join } from 'node:path';
import { messageOf } from '../../base/index.ts';
import { apiError } from '../errors.ts';
import type { Middleware } from './pipeline.ts';
import type { Transport } from './server.ts';

/** An address on which the API is served. TCP requires mutual TLS, except on loopback with `insecureLoopback`. */
export type ApiListener =
  | {
      readonly kind: 'unix';
      readonly path: string;
      /** The group that may use the socket in addition to root. Defaults to root's group. */
      readonly group?: string;
      /** Set if the socket serves containers. */
      readonly caller?: 'mounted' | 'viewer';
    }
  | {
      readonly kind: 'tcp';
      readonly host: string;
      readonly port: number;
      /** The server certificate and key, and the CA for client certificates, in PEM format. */
      readonly tls?: { readonly ca: string; readonly cert: string; readonly key: string };
      readonly insecureLoopback?: boolean;
    };

/** Only the owner and the group can read and write. */
const SOCKET_MODE = 0o660;

/** The kernel's 107-byte limit for a socket path, minus the `.XXXXXX/s` suffix of the temporary path. */
const MAX_PATH_BYTES = 98;

/** The accept backlog, as in Go. It is large because connecting to a Unix socket with a full backlog fails. */
const BACKLOG = 4096;

/** Timeout for checking whether another process is listening on a socket file, in milliseconds. */
const PROBE_TIMEOUT_MS = 1_000;

/** Returns the transport of a listener. Throws if the listener would accept unauthenticated remote clients. */
export function secureListener(listener: ApiListener): Transport {
  if (listener.kind === 'unix') return { kind: listener.caller ?? 'unix' };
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

/** Checks that a listener's address is free and its group exists, without creating anything. `bind` checks again. */
export async function checkListener(listener: ApiListener): Promise<void> {
  if (listener.kind === 'unix') {
    if (listener.group !== undefined) await groupId(listener.group);
    return checkSocketPath(listener.path);
  }
  const { host, port } = listener;
  const probe = createServer();
  try {
    await listen(probe, () => probe.listen({ port, host }));
  } catch (cause) {
    throw apiError('listen-address-unusable', {
      address: `${host}:${port}`,
      reason: describeListenError(cause),
      cause,
    });
  }
  await new Promise((resolve) => probe.close(resolve));
}

function describeListenError(error: unknown): string {
  const { code } = error as NodeJS.ErrnoException; // `listen` fails with an errno error.
  if (code === 'EADDRINUSE') return 'address already in use';
  return code === 'EADDRNOTAVAIL' ? 'the address is not assigned to this host' : messageOf(error);
}

/**
 * Binds a server and resolves with a function that removes its socket. A stale socket file is replaced, but one that is
 * in use is an error. The socket is created in a private directory and renamed after its permissions are set, so it is
 * never more accessible than intended.
 */
export async function bind(server: Server, listener: ApiListener): Promise<() => Promise<void>> {
  if (listener.kind === 'tcp') {
    await listen(server, () => server.listen({ port: listener.port, host: listener.host, backlog: BACKLOG }));
    return async () => undefined;
  }
  const { path } = listener;
  const gid = await socketGroupId(listener);
  await checkSocketPath(path);
  const tempDir = await mkdtemp(`${path}.`);
  try {
    const tempPath = join(tempDir, 's');
    await listen(server, () => server.listen({ path: tempPath, backlog: BACKLOG }));
    await chmod(tempPath, SOCKET_MODE);
    if (gid !== undefined) await chown(tempPath, -1, gid);
    await rename(tempPath, path);
  } finally {
    await rm(tempDir, { recursive: true, force: true });
  }
  const { ino } = await lstat(path);
  return () => removeOwnSocket(path, ino);
}

/**
 * Middleware that protects the plain TCP listener from web pages. It rejects a cross-origin `Origin`, and a `Host` that
 * is not a loopback address. DNS rebinding can make a page's own name resolve to 127.0.0.1, but it cannot change the
 * `Host` header.
 */
export const checkOrigin: Middleware = ({ caller, request }, next) => {
  if (caller.kind !== 'tcp') return next();
  const { host = '', origin } = request.headers;
  if (!isLoopback(stripPort(host))) throw apiError('origin-forbidden', { header: 'Host', value: host });
  if (origin !== undefined && URL.parse(origin)?.host !== host) {
    throw apiError('origin-forbidden', { header: 'Origin', value: origin });
  }
  return next();
};

function stripPort(authority: string): string {
  if (authority.startsWith('[')) return authority.slice(1, authority.indexOf(']'));
  const colon = authority.indexOf(':');
  return colon < 0 ? authority : authority.slice(0, colon);
}

function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || (isIPv4(host) && host.startsWith('127.'));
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

async function checkSocketPath(path: string): Promise<void> {
  if (Buffer.byteLength(path) > MAX_PATH_BYTES) throw apiError('socket-path-too-long', { path, limit: MAX_PATH_BYTES });
  const stats = await lstatIfExists(path);
  if (stats === undefined) return;
  if (!stats.isSocket()) throw apiError('socket-path-not-a-socket', { path });
  if (await isInUse(path)) throw apiError('socket-in-use', { path });
}

/** Removes the socket file unless another process has replaced it. */
async function removeOwnSocket(path: string, inode: number): Promise<void> {
  const stats = await lstatIfExists(path);
  if (stats?.ino === inode) await unlink(path);
}

async function lstatIfExists(path: string) {
  return lstat(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined;
    throw error;
  });
}

function isInUse(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = connect(path);
    const finish = (result: boolean) => {
      probe.destroy();
      resolve(result);
    };
    probe.setTimeout(PROBE_TIMEOUT_MS, () => finish(true));
    probe.once('connect', () => finish(true));
    probe.once('error', () => finish(false));
  });
}

/** Returns the ID of the group that owns a Unix listener's socket, or `undefined` if the listener names none. */
export async function socketGroupId(listener: ApiListener | undefined): Promise<number | undefined> {
  return listener?.kind === 'unix' && listener.group !== undefined ? groupId(listener.group) : undefined;
}

async function groupId(group: string): Promise<number> {
  for (const line of (await readFile('/etc/group', 'utf8')).split('\n')) {
    const [name, , gid] = line.split(':');
    if (name === group && gid !== undefined) return Number(gid);
  }
  throw apiError('group-unknown', { group });
}
