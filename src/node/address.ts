import { Refusal } from '../base/index.ts';
import { isAddress, splitAddress } from '../daemon/listen-address.ts';

/** Where Swarm's managers listen; what a person who names no port means. */
const DEFAULT_PORT = 2377;

/** Host and port of the manager that `docker swarm join` names. Refuses with `remote-address-bad` what is no host, with or without port. */
export function remoteAddress(remote: string): string {
  const address = withPort(remote);
  if (!isAddress(address) || /[/\s\0[\]]/.test(splitAddress(address).host))
    throw new Refusal('remote-address-bad', { address: JSON.stringify(remote) });
  return address;
}

function withPort(remote: string): string {
  const isBareV6 = remote.split(':').length > 2 && !remote.startsWith('[');
  if (isBareV6) return `[${remote}]:${DEFAULT_PORT}`;
  return /:[0-9]+$/.test(remote) ? remote : `${remote}:${DEFAULT_PORT}`;
}
