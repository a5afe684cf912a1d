import { readIfExists } from '../../os/index.ts';

export interface ServerAddress {
  readonly address: string;
  readonly port: number;
}

const FILE = '/etc/resolv.conf';
const PORT = 53;
/** Resolver libraries also ignore all servers after the first three. */
const MAX_SERVERS = 3;

/** Returns the host's DNS servers. The file is read on every call, because systems differ in how they update it. */
export async function hostNameServers(file = FILE): Promise<readonly ServerAddress[]> {
  const text = (await readIfExists(file)) ?? '';
  return toServerAddresses(text.split('\n').flatMap((line) => /^\s*nameserver\s+(\S+)/.exec(line)?.[1] ?? []));
}

/** Returns the servers from this list that are queried. */
export function toServerAddresses(addresses: readonly string[]): readonly ServerAddress[] {
  return addresses.slice(0, MAX_SERVERS).map((address) => ({ address, port: PORT }));
}
