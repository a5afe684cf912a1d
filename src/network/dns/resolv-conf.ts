import { readFileSync } from 'node:fs';
import { isHostLocalAddress } from '../../model/index.ts';
import { ifExists, readIfExists } from '../../os/index.ts';

export interface ServerAddress {
  readonly address: string;
  readonly port: number;
}

const FILE = '/etc/resolv.conf';
const PORT = 53;
/** Resolver libraries also ignore all servers after the first three. */
const MAX_SERVERS = 3;

/**
 * Returns the host's DNS servers. The file is read on every call, because systems differ in how they update it. If it
 * lists none, resolver libraries query the local host, so the result is that address.
 */
export async function hostNameServers(file = FILE): Promise<readonly ServerAddress[]> {
  return parseNameServers((await readIfExists(file)) ?? '');
}

/** Whether the host uses only name servers that other namespaces cannot reach, such as the stub of systemd-resolved. */
export function hasOnlyLocalNameServers(file = FILE): boolean {
  const text = ifExists(() => readFileSync(file, 'utf8')) ?? '';
  return parseNameServers(text).every(({ address }) => isHostLocalAddress(address));
}

function parseNameServers(text: string): readonly ServerAddress[] {
  const listed = text.split('\n').flatMap((line) => /^\s*nameserver\s+(\S+)/.exec(line)?.[1] ?? []);
  return toServerAddresses(listed.length > 0 ? listed : ['127.0.0.1']);
}

/** Returns the servers from this list that are queried. */
export function toServerAddresses(addresses: readonly string[]): readonly ServerAddress[] {
  return addresses.slice(0, MAX_SERVERS).map((address) => ({ address, port: PORT }));
}
