import { readFile, writeFile } from 'node:fs/promises';
import { errorCode } from '../os/index.ts';
import { runBatch, runCommand } from './command.ts';
import type { Lab } from './plan/lab.ts';
import { labNamespace, labTable } from './plan/names.ts';

/** If other software such as Docker has enabled this sysctl, it still needs forwarding after the lab is removed. */
const GLOBAL_FORWARDING_SYSCTL = '/proc/sys/net/ipv4/ip_forward';
const forwardingSysctl = (name: string): string => `/proc/sys/net/ipv4/conf/${name}/forwarding`;
/**
 * The nftables set, in the lab's table, that lists the interfaces on which labs enabled forwarding. A reboot clears
 * both the set and the sysctls.
 */
const INTERFACE_SET = 'forwarding';

/**
 * Enables IP forwarding only on the lab's link and on the interfaces that have a default route. Records in the lab's
 * nftables table which interfaces had forwarding disabled before any lab existed.
 */
export async function enableForwarding(lab: Lab): Promise<void> {
  const routes = (await readFile('/proc/net/route', 'utf8')).split('\n').map((line) => line.split('\t'));
  const uplinks = new Set(routes.filter(([, destination]) => destination === '00000000').map(([name = '']) => name));
  const changed = new Set([...(await readChangedInterfaces()).values()].flat());
  for (const name of [labNamespace(lab), ...uplinks]) {
    if ((await readFile(forwardingSysctl(name), 'utf8')).trim() === '1') continue;
    await writeFile(forwardingSysctl(name), '1');
    // The lab's own link is deleted with the lab, so it does not need to be restored.
    if (name !== labNamespace(lab)) changed.add(name);
  }
  const elements = [...changed].map((name) => `"${name}"`).join(', ');
  const set = `set ip ${labTable(lab)} ${INTERFACE_SET} { type ifname; ${elements === '' ? '' : `elements = { ${elements} };`} }`;
  await runBatch({ program: 'nft', text: `add ${set}\n` });
}

/** Reverts `enableForwarding`, unless another lab exists or global forwarding has been enabled since. */
export async function restoreForwarding(lab: Lab): Promise<void> {
  const all = await readChangedInterfaces();
  const interfaces = all.get(labTable(lab)) ?? [];
  const isLastLab = all.size === 1;
  if (interfaces.length === 0 || !isLastLab || (await readFile(GLOBAL_FORWARDING_SYSCTL, 'utf8')).trim() === '1')
    return;
  for (const name of interfaces)
    await writeFile(forwardingSysctl(name), '0').catch((error: unknown) => {
      // The interface may have been removed.
      if (errorCode(error) !== 'ENOENT') throw error;
    });
}

/** Returns the interfaces on which labs enabled forwarding, keyed by each lab's nftables table. */
async function readChangedInterfaces(): Promise<ReadonlyMap<string, readonly string[]>> {
  // The output format is documented in libnftables-json(5).
  const { nftables } = JSON.parse(await runCommand(['nft', '-j', 'list', 'sets', 'ip'])) as {
    readonly nftables: readonly {
      readonly set?: { readonly table: string; readonly name: string; readonly elem?: string[] };
    }[];
  };
  const sets = nftables.flatMap(({ set }) =>
    set?.name === INTERFACE_SET && set.table.startsWith('ruche_lab') ? [set] : [],
  );
  return new Map(sets.map(({ table, elem = [] }) => [table, elem]));
}
