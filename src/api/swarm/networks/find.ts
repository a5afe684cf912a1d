import type { Network } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';

/** The swarm network with this id, or with this name to the letter. */
export function networkNamed(view: View, text: string): Network | undefined {
  return view.get('network', text) ?? view.byName('network', text).find(({ Spec }) => Spec.Name === text);
}

/** The same, or the only one whose id begins so; refuses what fits several. */
export function findNetwork(view: View, text: string): Network | undefined {
  const named = networkNamed(view, text);
  if (named !== undefined || text === '') return named;
  const found = view.byIdPrefix('network', text);
  if (found.length > 1) throw apiError('object-ambiguous', { object: 'network', id: text, matches: found.length });
  return found[0];
}

/** The network of published ports. Walks all networks. */
export function ingressNetwork(view: View): Network | undefined {
  for (const network of view.list('network')) if (network.Spec.Ingress === true) return network;
  return undefined;
}
