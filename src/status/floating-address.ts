import { formatList } from '../base/index.ts';
import type { IngressStatus } from '../contract/index.ts';
import { candidateNodes, type FloatingReport, type Node, nameOf, proxySettings } from '../model/index.ts';
import type { View } from '../store/index.ts';

/** Returns who holds the floating address, according to the nodes that are up, or `undefined` if there is no such address. */
export function floatingAddressStatus(view: View): IngressStatus['FloatingAddress'] {
  const spec = view.cluster()?.Spec;
  const Address = proxySettings(spec)?.FloatingAddress;
  if (Address === undefined) return undefined;
  const candidates = candidateNodes(spec, view.list('node'));
  const ready = candidates.filter(({ Status }) => Status.State === 'ready');
  const holds = (node: Node) => floatingReportOf(node, Address)?.IsHeld === true;
  const Holders = namesOf(ready.filter(holds));
  const Problems: string[] = [];
  if (Holders.length === 0) Problems.push(describeNoHolder(Address, namesOf(candidates.filter(holds))));
  if (Holders.length > 1)
    Problems.push(
      `the floating address ${Address} is on ${formatList(Holders)} at the same time: allow VRRP (IP protocol 112) between them, or, since Hetzner's firewall cannot, let them advertise addresses in a private network`,
    );
  for (const [problem, nodes] of Map.groupBy(ready, (node) => floatingReportOf(node, Address)?.Problem))
    if (problem !== undefined)
      Problems.push(`the floating address ${Address} does not work on ${formatList(namesOf(nodes))}: ${problem}`);
  return { Address, Holders, Problems };
}

/** Returns what a node has last reported about this address. */
export function floatingReportOf(node: Node, address: string): FloatingReport | undefined {
  const report = node.Description?.Internal?.Proxy?.Floating;
  return report?.Address === address ? report : undefined;
}

function namesOf(nodes: readonly Node[]): string[] {
  return nodes.map((node) => nameOf('node', node) || node.ID).sort();
}

function describeNoHolder(address: string, lastHolders: readonly string[]): string {
  if (lastHolders.length === 0) return `no node holds the floating address ${address}`;
  return `no node that is up holds the floating address ${address}: it may still be on ${formatList(lastHolders)}, if only the daemon is down`;
}
