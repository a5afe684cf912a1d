/** Reads the listening TCP sockets of a container's network namespace. */
import { createReadStream } from 'node:fs';
import { SocketAddress } from 'node:net';
import { text } from 'node:stream/consumers';
import { openInNetwork } from './syscalls/thread.ts';

/** A local address in /proc/net/tcp or tcp6: 32-bit words in the host's byte order, and a port. */
const LOCAL_ADDRESS = /^([0-9A-F]{8}|[0-9A-F]{32}):([0-9A-F]{4})$/;
const LOOPBACK = /^(127\.|\[::1\]|\[::ffff:127\.)/;
const TABLES = ['/proc/thread-self/net/tcp', '/proc/thread-self/net/tcp6'];
/** This covers about 200 sockets. The kernel lists the listening ones first. */
const MAX_TABLE_BYTES = 32_768;
/** Matches the local address in a line with the state 0A, which means that the socket listens. */
const LISTENER = /\w+:\w+(?= \w+:\w+ 0A )/g;

/** Returns the local addresses of the listening sockets in the namespace at a path, in the format of /proc/net/tcp. */
export async function readListeners(namespace: string): Promise<readonly string[]> {
  const readTable = (fd: number | undefined) =>
    fd === undefined ? '' : text(createReadStream('', { fd, end: MAX_TABLE_BYTES }));
  const tables = await Promise.all((await openInNetwork(namespace, TABLES)).map(readTable));
  return [...new Set(tables.join('\n').match(LISTENER))].sort();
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

/** Parses an entry of `readListeners`. An IPv6 address is in brackets. */
export function parseListener(entry: string): { readonly host: string; readonly port: number } | undefined {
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
