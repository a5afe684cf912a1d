/** Lists and restores the secrets and configs that clients have removed. */
import { assert } from '../../../base/index.ts';
import type { TrashedPayload } from '../../../contract/index.ts';
import {
  controlError,
  expiryOf,
  payloadRestore,
  type RemovedPayload,
  removedPayloads,
  timeOfDay,
  trashedSuccessor,
} from '../../../control/index.ts';
import { STACK_LABEL } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { Exchange } from '../../http/exchange.ts';
import { commit } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';

export function listTrashedPayloads(view: View): TrashedPayload[] {
  return removedPayloads(view).map((removed) => describe(view, removed));
}

export async function restorePayload({ swarm }: ApiPorts, exchange: Exchange): Promise<TrashedPayload> {
  const id = exchange.param('id');
  let restored: TrashedPayload | undefined;
  // Two large objects would not fit into one entry of the Raft log.
  await commit(swarm, exchange.signal, 'the object', (view) => {
    const successor = trashedSuccessor(view, requireRemoved(view, id));
    return successor === undefined ? { preconditions: [], changes: [] } : payloadRestore(view, successor);
  });
  await commit(swarm, exchange.signal, 'the object', (view) => {
    const removed = requireRemoved(view, id);
    restored = describe(view, removed);
    exchange.subject = { id, name: restored.Name };
    return payloadRestore(view, removed);
  });
  assert(restored !== undefined, 'a commit decides its transaction');
  return restored;
}

function requireRemoved(view: View, id: string): RemovedPayload {
  const removed = removedPayloads(view).find(({ payload }) => payload.ID === id);
  if (removed === undefined) throw controlError('object-not-found', { object: 'removed secret or config', id });
  return removed;
}

function describe(view: View, { kind, payload: { ID, Spec }, removedAt, trashed }: RemovedPayload): TrashedPayload {
  const Stack = Spec.Labels?.[STACK_LABEL];
  return {
    Kind: kind,
    ID,
    Name: Spec.Name ?? '',
    ...(Stack !== undefined && { Stack }),
    RemovedAt: removedAt,
    ...(trashed && { ExpiresAt: timeOfDay(view, expiryOf(trashed)) }),
  };
}
