import { formatList } from '../base/index.ts';
import { dataPathAddressOf, type Node } from '../model/index.ts';
import type { View } from '../store/index.ts';

const ADVICE = 'make them leave the swarm, and join them again with a suitable --data-path-addr';

/** Returns a warning for the ready nodes that other nodes leave out of their overlay networks because of their address. */
export function dataPathWarnings(view: View): readonly string[] {
  const ready = [...view.list('node')].filter(({ Status }) => Status.State === 'ready' && Status.Addr !== undefined);
  const { unusable = [], IPv4 = [], IPv6 = [] } = Object.groupBy(ready, addressKind);
  const warnings: string[] = [];
  if (unusable.length > 0)
    warnings.push(`overlay networks exclude nodes without a usable address (${namesOf(unusable)}): ${ADVICE}`);
  if (IPv4.length > 0 && IPv6.length > 0) {
    const [family, minority] = IPv4.length < IPv6.length ? ['IPv4', IPv4] : ['IPv6', IPv6];
    warnings.push(
      `nodes with an ${family} address (${namesOf(minority)}) cannot reach the others over unencrypted overlay networks: ${ADVICE}`,
    );
  }
  return warnings;
}

function addressKind(node: Node): 'unusable' | 'IPv4' | 'IPv6' {
  const address = dataPathAddressOf(node);
  if (address === undefined) return 'unusable';
  return address.includes(':') ? 'IPv6' : 'IPv4';
}

function namesOf(nodes: readonly Node[]): string {
  return formatList(nodes.map(({ ID, Description }) => Description?.Hostname ?? ID).sort());
}
