import type { NodeSummary } from '../../contract/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../shared/connection.ts';
import { readInventory, warnIfStale } from '../shared/inventory.ts';
import type { ListFlags } from '../shared/options.ts';
import { printJson, printPlain, printTable } from '../shared/output.ts';

export async function listNodes(flags: ConnectionOptions & ListFlags): Promise<void> {
  const inventory = await readInventory(await resolveDaemon(flags), ['node']);
  const { compare } = new Intl.Collator('en', { numeric: true });
  const nodes = [...inventory.objects.values()]
    .filter((object) => object.Kind === 'node')
    .map((node) => ({ ...node, Leader: node.ID === inventory.leader }))
    .sort((a, b) => compare(a.Name, b.Name));
  if (flags.json) printJson(nodes);
  else if (flags.quiet) printPlain(...nodes.map(({ ID }) => ID));
  else printTable(['ID', 'NAME', 'STATE', 'AVAILABILITY', 'ROLE', 'ADDRESS', 'PROBLEMS'], nodes.map(rowOf));
  warnIfStale(inventory);
}

function rowOf(node: NodeSummary & { readonly Leader: boolean }): string[] {
  const problems = [
    ...(node.Reachability === 'unreachable' ? ['unreachable'] : []),
    ...(node.DiskPressure ? ['low on disk space'] : []),
    ...node.Conditions.map(({ Label }) => Label),
  ];
  const role = node.Leader ? 'manager (leader)' : node.Role;
  return [node.ID, node.Name, node.State, node.Availability, role, node.Addr, problems.join(', ')];
}
