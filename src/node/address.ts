import { createServer } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { HostPort } from '../api/index.ts';
import { assert, messageOf } from '../base/index.ts';
import type { Node } from '../model/index.ts';
import { nodeError } from './errors.ts';

/** The Swarm manager port, used when an address has no port. */
const DEFAULT_PORT = 2377;

/**
 * Normalizes the manager address given to `docker swarm join` to `host:port`.
 *
 * @throws {RucheError} `remote-address-invalid` if it is not a host with an optional port.
 */
export function parseRemoteAddress(remote: string): string {
  const address = withDefaultPort(remote);
  if (!isAddress(address) || /[/\s\0[\]]/.test(splitAddress(address).host))
    throw nodeError('remote-address-invalid', { address: JSON.stringify(remote) });
  return address;
}

function withDefaultPort(remote: string): string {
  const isBareV6 = remote.split(':').length > 2 && !remote.startsWith('[');
  if (isBareV6) return `[${remote}]:${DEFAULT_PORT}`;
  return /:[0-9]+$/.test(remote) ? remote : `${remote}:${DEFAULT_PORT}`;
}

/** Matches `host:port`, with brackets around an IPv6 address. */
const ADDRESS_PATTERN = /^(?:\[([^\]]+)\]|([^:]+)):([0-9]{1,5})$/;

/** Reports whether a value is a valid `host:port` address. */
export function isAddress(value: unknown): value is string {
  const match = typeof value === 'string' ? ADDRESS_PATTERN.exec(value) : null;
  return match !== null && Number(match[3]) <= 65_535;
}

/** Reports whether a value is a `host:port` address or a bare port. */
export function isAddressOrPort(value: unknown): value is string {
  return isAddress(value) || isAddress(`127.0.0.1:${String(value)}`);
}

/** Splits a value that `isAddressOrPort` accepts. The host defaults to loopback. */
export function splitAddressOrPort(text: string): { readonly host: string; readonly port: number } {
  return splitAddress(text.includes(':') ? text : `127.0.0.1:${text}`);
}

/** Splits a value that `isAddress` accepts. */
export function splitAddress(address: string): { readonly host: string; readonly port: number } {
  const match = ADDRESS_PATTERN.exec(address);
  const host = match?.[1] ?? match?.[2];
  assert(host !== undefined, 'the address must have the form host:port', { address });
  return { host, port: Number(match?.[3]) };
}

/** Formats `host:port`, with brackets around an IPv6 address. */
export function withPort(host: string, port: number): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/**
 * Returns the address to which a manager binds. The Docker CLI sends `0.0.0.0` by default, which means all addresses. A
 * socket on `::` accepts both families, but it is used only if needed, because a firewall may not cover IPv6.
 */
export function bindHost(listenHost: string, advertiseHost: string): string {
  return listenHost === '0.0.0.0' && advertiseHost.includes(':') ? '::' : listenHost;
}

/** Lists the addresses of this host's interfaces, except for IPv6 link-local addresses. */
export function hostInterfaces(): ReadonlyArray<{
  readonly name: string;
  readonly address: string;
  readonly isLoopback: boolean;
}> {
  return Object.entries(networkInterfaces()).flatMap(([name, addresses = []]) =>
    addresses
      .filter(({ family, scopeid }) => family === 'IPv4' || scopeid === 0)
      .map(({ address, internal }) => ({ name, address, isLoopback: internal })),
  );
}

/** Tries to listen on an address. Returns the error message, or `undefined` if the address is available. */
export function probeListen({ host, port }: HostPort): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', (error) => resolve(messageOf(error)));
    server.listen({ host, port }, () => server.close(() => resolve(undefined)));
  });
}

/** Returns a manager's address from the local store if that is current, and otherwise prefers the reported one. */
export function managerAddress(
  node: Node | undefined,
  reported: string | undefined,
  isCurrent: boolean,
): string | undefined {
  const stored = node?.ManagerStatus?.Addr;
  return isCurrent ? (stored ?? reported) : (reported ?? stored);
}
