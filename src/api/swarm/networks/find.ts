import { INGRESS, type Network } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { ambiguousError } from '../lookup.ts';

/** Returns the swarm network with this exact ID or case-sensitive name. */
export function findNetworkExact(view: View, idOrName: string): Network | undefined {
  return view.get('network', idOrName) ?? view.byName('network', idOrName).find(({ Spec }) => Spec.Name === idOrName);
}

/** Returns the swarm network with this ID, name or ID prefix. Throws if the prefix is ambiguous. */
export function findNetwork(view: View, idOrName: string): Network | undefined {
  const named = findNetworkExact(view, idOrName);
  if (named !== undefined || idOrName === '') return named;
  const found = view.byIdPrefix('network', idOrName);
  if (found.length > 1) throw ambiguousError('network', idOrName, found);
  return found[0];
}

/** Returns the ingress network, if there is one. */
export function ingressNetwork(view: View): Network | undefined {
  const [network] = view.find('network', 'role', INGRESS);
  return network;
}
