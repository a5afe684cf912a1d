import { readFile, writeFile } from 'node:fs/promises';
import { runBatch, runCommand } from './command.ts';
import type { Lab } from './plan/lab.ts';
import { keyOf, tableOf } from './plan/names.ts';
import { codeOf } from './state.ts';

/** The machine's own switch: whoever sets it (Docker does) forwards everywhere, and needs that when the lab is gone. */
const EVERYWHERE = '/proc/sys/net/ipv4/ip_forward';
const switchOf = (name: string): string => `/proc/sys/net/ipv4/conf/${name}/forwarding`;
/** In the lab's table: names of interfaces. It is gone when the switches are back by themselves, after a reboot. */
const SET = 'forwarding';

/**
 * Lets packets pass between the lab's link and those by which the machine reaches others, on these interfaces alone. Notes in the lab's
 * table on which it was off before there were labs.
 */
export async function forward(lab: Lab): Promise<void> {
  const routes = (await readFile('/proc/net/route', 'utf8')).split('\n').map((line) => line.split('\t'));
  const outside = new Set(routes.filter(([, destination]) => destination === '00000000').map(([name = '']) => name));
  const changed = new Set([...(await noted()).values()].flat());
  for (const name of [keyOf(lab), ...outside]) {
    if ((await readFile(switchOf(name), 'utf8')).trim() === '1') continue;
    await writeFile(switchOf(name), '1');
    // The lab's link goes with it.
    if (name !== keyOf(lab)) changed.add(name);
  }
  const elements = [...changed].map((name) => `"${name}"`).join(', ');
  const set = `set ip ${tableOf(lab)} ${SET} { type ifname; ${elements === '' ? '' : `elements = { ${elements} };`} }`;
  await runBatch({ program: 'nft', text: `add ${set}\n` });
}

/** Takes that back, unless another lab or somebody else relies on it by now. */
export async function stopForwarding(lab: Lab): Promise<void> {
  const all = await noted();
  const ours = all.get(tableOf(lab)) ?? [];
  const isAlone = all.size === 1;
  if (ours.length === 0 || !isAlone || (await readFile(EVERYWHERE, 'utf8')).trim() === '1') return;
  for (const name of ours)
    await writeFile(switchOf(name), '0').catch((error: unknown) => {
      // An interface that is gone forwards nothing.
      if (codeOf(error) !== 'ENOENT') throw error;
    });
}

/** What the labs of this machine have noted, by their tables. */
async function noted(): Promise<ReadonlyMap<string, readonly string[]>> {
  // The shape is that of libnftables-json(5).
  const { nftables } = JSON.parse(await runCommand(['nft', '-j', 'list', 'sets', 'ip'])) as {
    readonly nftables: readonly {
      readonly set?: { readonly table: string; readonly name: string; readonly elem?: string[] };
    }[];
  };
  const sets = nftables.flatMap(({ set }) => (set?.name === SET && set.table.startsWith('ruche_lab') ? [set] : []));
  return new Map(sets.map(({ table, elem = [] }) => [table, elem]));
}
