import { createServer } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { HostPort } from '../api/index.ts';
import { assert, messageOf } from '../base/index.ts';
import { nodeError } from './errors.ts';

/** Where Swarm's managers listen; what a person who names no port means. */
const DEFAULT_PORT = 2377;

/** Host and port of the manager that `docker swarm join` names. Refuses with `remote-address-bad` what is no host, with or without port. */
export function remoteAddress(remote: string): string {
  const address = withDefaultPort(remote);
  if (!isAddress(address) || /[/\s\0[\]]/.test(splitAddress(address).host))
    throw nodeError('remote-address-bad', { address: JSON.stringify(remote) });
  return address;
}

function withDefaultPort(remote: string): string {
  const isBareV6 = remote.split(':').length > 2 && !remote.startsWith('[');
  if (isBareV6) return `[${remote}]:${DEFAULT_PORT}`;
  return /:[0-9]+$/.test(remote) ? remote : `${remote}:${DEFAULT_PORT}`;
}

/** `host:port`, with brackets around an IPv6 address. */
const addressForm = /^(?:\[([^\]]+)\]|([^:]+)):([0-9]{1,5})$/;

/** Whether a value is an address to listen on. */
export function isAddress(value: unknown): value is string {
  const match = typeof value === 'string' ? addressForm.exec(value) : null;
  return match !== null && Number(match[3]) <= 65_535;
}

/** Whether a value is that, or a port alone. */
export function isAddressOrPort(value: unknown): value is string {
  return isAddress(value) || isAddress(`127.0.0.1:${String(value)}`);
}

/** The parts of what `isAddressOrPort` takes; without a host it is loopback. */
export function splitAddressOrPort(text: string): { readonly host: string; readonly port: number } {
  return splitAddress(text.includes(':') ? text : `127.0.0.1:${text}`);
}

/** The parts of what `isAddress` takes. */
export function splitAddress(address: string): { readonly host: string; readonly port: number } {
  const match = addressForm.exec(address);
  const host = match?.[1] ?? match?.[2];
  assert(host !== undefined, 'listen holds addresses', { address });
  return { host, port: Number(match?.[3]) };
}

/** Host and port as one text, with brackets around an IPv6 address. */
export function withPort(host: string, port: number): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Addresses of this machine's interfaces, those of loopback and of link scope marked or left out. */
export function machineInterfaces(): ReadonlyArray<{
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

/** Why nobody can listen there now; nothing where it is free. */
export function listenProblem({ host, port }: HostPort): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', (error) => resolve(messageOf(error)));
    server.listen({ host, port }, () => server.close(() => resolve(undefined)));
  });
}
