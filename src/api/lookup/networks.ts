import { findNetworkExact } from '../../control/index.ts';
import type { Network } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { ambiguousError } from './objects.ts';

/** Returns the swarm network with this ID, name or ID prefix. Throws if the prefix is ambiguous. */
export function findNetwork(view: View, idOrName: string): Network | undefined {
  const named = findNetworkExact(view, idOrName);
  if (named !== undefined || idOrName === '') return named;
  const found = view.byIdPrefix('network', idOrName);
  if (found.length > 1) throw ambiguousError('network', idOrName, found);
  return found[0];
}
