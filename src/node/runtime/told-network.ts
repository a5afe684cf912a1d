import { Refusal, Unavailable } from '../../base/index.ts';
import type { NetworkFact, NetworkFacts, NetworkId } from '../../model/index.ts';

/** What a node is told of one of its networks. */
export function toldNetwork(told: ReadonlyMap<string, NetworkFact>, id: NetworkId): NetworkFacts {
  const fact = told.get(id);
  if (fact?.Kind === 'network') return fact;
  throw new Unavailable('network-not-told', { id });
}

/** For a node without networks of the swarm, which is given tasks in any but that of published ports only if it had them before. */
export function requireNoOverlay(told: ReadonlyMap<string, NetworkFact>, ids: readonly NetworkId[], why: string): void {
  if (ids.some((id) => !toldNetwork(told, id).Ingress)) throw new Refusal('overlay-missing', { why });
}
