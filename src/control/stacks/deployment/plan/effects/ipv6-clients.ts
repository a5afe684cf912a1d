/** Makes a file choose whether its published ports serve IPv6 clients, if the default would end that. */
import {
  blocksIpv6Clients,
  dataPathAddressOf,
  describeIpv6Choice,
  IPV6_LABEL,
  type Node,
  portsOnAllAddresses,
} from '../../../../../model/index.ts';
import { type Finding, refusal, warning } from '../../../../runtime/write-context.ts';
import { nameOfSpec } from '../../revisions/lookup.ts';
import type { ProposedRevision } from '../proposed-revision.ts';

export function ipv6Findings(proposed: ProposedRevision): Finding[] {
  const { view, content, kept } = proposed;
  const undecided = content.Services.map(({ Spec }) => Spec).filter(
    (spec) =>
      spec.Labels?.[IPV6_LABEL] === undefined && portsOnAllAddresses(spec).length > 0 && !kept?.has(nameOfSpec(spec)),
  );
  if (undecided.length === 0) return [];
  const nodes = [...view.list('node')];
  const findings = undecided.flatMap((spec): Finding[] => {
    const name = nameOfSpec(spec);
    const { reason, line } = describeIpv6Choice();
    if (!blocksIpv6Clients(view, spec)) return nodes.some(hasIpv6) ? [refusal('setting', name, reason, line)] : [];
    const message = `${name}: its published ports serve only IPv4 clients; to serve IPv6 clients too, who then all have one private address, add the label ${IPV6_LABEL}: "true"`;
    return nodes.some((node) => dataPathAddressOf(node)?.includes(':')) ? [warning('setting', name, message)] : [];
  });
  return findings;
}

function hasIpv6({ Description }: Node): boolean {
  return Description?.Internal?.Ranges?.some(({ Kind, Prefix }) => Kind === 'address' && Prefix.includes(':')) ?? false;
}
