import type { NodeEnd } from '../../../model/index.ts';
import { givenNetwork } from './attached-network.ts';
import type { Shown } from '../representation.ts';
import { ownEnd } from './containers.ts';

/**
 * A network as a node shows it that is no manager: what its engine has under the name or id `text`, with the node's own end. That of published
 * ports is on every node while a port is published, also where no container is in it.
 */
export function shownOnWorker(local: Shown | undefined, text: string, ends: readonly NodeEnd[]): Shown | undefined {
  const end = ends.find(({ network: { Network, Name, Ingress } }) =>
    local === undefined ? Ingress && [Network, Name].includes(text) : local.Id === Network,
  );
  if (end === undefined) return local;
  const { network, addresses } = end;
  const shown = local ?? withoutContainers(network);
  // The Engine API's own shape.
  const Containers = { ...(shown.Containers as object), ...ownEnd(network, addresses) };
  return { ...shown, Ingress: network.Ingress, Containers };
}

function withoutContainers({ Network: Id, Name, Subnets }: NodeEnd['network']): Shown {
  const given = givenNetwork({
    ...{ Name, Id, Scope: 'swarm', Driver: 'overlay', ipamDriver: 'default' },
    ...{ Options: {}, Labels: {} },
  });
  const EnableIPv6 = Subnets.some((subnet) => subnet.includes(':'));
  return { ...given, EnableIPv6, IPAM: { ...given.IPAM, Config: Subnets.map((Subnet) => ({ Subnet })) } };
}
