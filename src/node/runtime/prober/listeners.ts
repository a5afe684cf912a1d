import { createReadStream } from 'node:fs';
import { SocketAddress } from 'node:net';
import { text } from 'node:stream/consumers';
import { formatList } from '../../../base/index.ts';
import { openInNetwork } from '../../../os/index.ts';

/** A local address in /proc/net/tcp or tcp6: 32-bit words in the host's byte order, and a port. */
const LOCAL_ADDRESS = /^([0-9A-F]{8}|[0-9A-F]{32}):([0-9A-F]{4})$/;
/** The engine's DNS server listens inside the container, but it is no part of the application. */
const EMBEDDED_DNS = '127.0.0.11';
const LOOPBACK = /^(127\.|\[::1\]|\[::ffff:127\.)/;
const TABLES = ['/proc/thread-self/net/tcp', '/proc/thread-self/net/tcp6'];
/** This covers about 200 sockets. The kernel lists the listening ones first. */
const MAX_TABLE_BYTES = 32_768;
/** Matches the local address in a line with the state 0A, which means that the socket listens. */
const LISTENER = /\w+:\w+(?= \w+:\w+ 0A )/g;

/** Returns the entries for `describeListeners` from the network namespace at a path. */
export async function readListeners(namespace: string): Promise<readonly string[]> {
  const readTable = (fd: number | undefined) =>
    fd === undefined ? '' : text(createReadStream('', { fd, end: MAX_TABLE_BYTES }));
  const tables = await Promise.all((await openInNetwork(namespace, TABLES)).map(readTable));
  return [...new Set(tables.join('\n').match(LISTENER))].sort();
}

/**
 * Explains why a task does not accept the proxy's connections on `port`.
 *
 * @param entries The local addresses of the task's listening sockets, in the format of /proc/net/tcp.
 */
export function describeListeners(entries: readonly string[], port: number): string {
  const listeners = entries.flatMap((entry) => parseListener(entry) ?? []).filter(({ host }) => host !== EMBEDDED_DNS);
  if (listeners.length === 0) return 'the task listens on no TCP port';
  listeners.sort((a, b) => Number(b.port === port) - Number(a.port === port) || a.port - b.port);
  const found = `the task listens on ${formatList(listeners.map((each) => `${each.host}:${each.port}`))}`;
  const onPort = listeners.filter((each) => each.port === port);
  if (onPort.length === 0) return `${found}, so check ruche.http.port`;
  return onPort.some(({ host }) => host === '0.0.0.0') ? found : `${found}, but the proxy needs 0.0.0.0:${port}`;
}

/**
 * Returns the ports on which other machines can connect to a task.
 *
 * @param entries The local addresses of the task's listening sockets, in the format of /proc/net/tcp.
 */
export function reachablePorts(entries: readonly string[]): number[] {
  const listeners = entries.flatMap((entry) => parseListener(entry) ?? []);
  return listeners.filter(({ host }) => !LOOPBACK.test(host)).map(({ port }) => port);
}

function parseListener(entry: string): { readonly host: string; readonly port: number } | undefined {
  const [, words, port = ''] = LOCAL_ADDRESS.exec(entry) ?? [];
  if (words === undefined) return undefined;
  // All supported architectures are little-endian.
  const bytes = Buffer.from(words, 'hex').swap32();
  return { host: bytes.length === 4 ? bytes.join('.') : formatIpv6(bytes), port: Number.parseInt(port, 16) };
}

function formatIpv6(bytes: Buffer): string {
  const address = bytes.toString('hex').replaceAll(/.{4}(?=.)/g, '$&:');
  return `[${new SocketAddress({ address, family: 'ipv6' }).address}]`;
}
