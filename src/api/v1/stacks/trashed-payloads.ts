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
  await commit(swarm, exchange.signal, 'the object', (view) => {
    const removed = removedPayloads(view).find(({ payload }) => payload.ID === id);
    if (removed === undefined) throw controlError('object-not-found', { object: 'removed secret or config', id });
    restored = describe(view, removed);
    exchange.subject = { id, name: restored.Name };
    return payloadRestore(view, removed);
  });
  assert(restored !== undefined, 'a commit decides its transaction');
  return restored;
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
