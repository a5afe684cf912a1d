import { NETWORK_OPTION } from '../../../engine/docker/index.ts';
import type { Shown } from '../representation.ts';

/** The swarm's network that a Docker Engine has under the same name for the containers of this node; `undefined` of the engine's own. */
export function swarmIdOf({ Labels }: Shown): string | undefined {
  // The Engine API's own shape.
  return (Labels as Readonly<Record<string, string>> | null | undefined)?.[NETWORK_OPTION];
}

/** As a node shows it that holds no list of the swarm's networks. */
export function asSwarms(network: Shown): Shown {
  const Id = swarmIdOf(network);
  if (Id === undefined) return network;
  return { ...network, Id, Scope: 'swarm', Driver: 'overlay', IPAM: plainIpam(network.IPAM), Options: {}, Labels: {} };
}

function plainIpam(ipam: unknown): object {
  // The Engine API's own shape.
  return { ...(ipam as object), Driver: 'default', Options: null };
}
