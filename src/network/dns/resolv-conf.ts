import { readFile } from 'node:fs/promises';

/** Where a server of names listens. */
export interface Place {
  readonly address: string;
  readonly port: number;
}

const FILE = '/etc/resolv.conf';
const PORT = 53;
/** As resolver libraries: those behind them are never asked. */
const MOST_SERVERS = 3;

/** The name servers that this machine asks now. Reads a small file: who writes it, and whether in place, differs between systems. */
export async function machineNameServers(file = FILE): Promise<readonly Place[]> {
  const text = await readFile(file, 'utf8').catch((error: unknown) => {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return '';
    throw error;
  });
  return nameServersAt(text.split('\n').flatMap((line) => /^\s*nameserver\s+(\S+)/.exec(line)?.[1] ?? []));
}

/** Those that are asked of a list. */
export function nameServersAt(addresses: readonly string[]): readonly Place[] {
  return addresses.slice(0, MOST_SERVERS).map((address) => ({ address, port: PORT }));
}
