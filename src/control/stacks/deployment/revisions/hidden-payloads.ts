/**
 * `docker stack rm` removes the secrets and configs of a stack, but leaves its data. The content of a rotation is in no
 * project file, and may be the only copy of a database's password. A client's removal therefore only hides such a version.
 */
import { type PayloadKind, stackId } from '../../../../model/index.ts';
import type { Change, Transaction, View } from '../../../../store/index.ts';
import { unchanged } from '../../../runtime/writes.ts';
import { isReplaced, type Payload } from '../../../services/rotated/index.ts';
import { payloadRemoval } from '../../../services/writes/index.ts';
import { contentOf, stackOfSpec } from './lookup.ts';
import { stackVolumeLocations } from './stack-volumes.ts';

/** Decides a client's request to remove a secret or config. Throws if a service uses it. */
export function requestedPayloadRemoval(view: View, kind: PayloadKind, payload: Payload): Transaction {
  const removal = payloadRemoval(view, kind, payload);
  if (!isNeededByStack(view, kind, payload)) return removal;
  const hiding = putInternal(kind, payload, { ...payload.Internal, IsHidden: true });
  return { ...hiding, preconditions: [...removal.preconditions, ...hiding.preconditions] };
}

function isNeededByStack(view: View, kind: PayloadKind, { ID, Spec, Internal }: Payload): boolean {
  const name = stackOfSpec(Spec);
  if (name === undefined || Internal.Rotation === undefined || isReplaced(view, kind, ID)) return false;
  const stack = view.get('stack', stackId(name));
  const named = stack?.History.flatMap((record) => contentOf(view, stack, record.Number).Payloads) ?? [];
  return named.some((each) => each.ID === ID) || stackVolumeLocations(view, name).length > 0;
}

/** Returns the write that shows a hidden version again, or `undefined` if it is not hidden. */
export function payloadReturn(kind: PayloadKind, payload: Payload): Transaction | undefined {
  const { IsHidden, ...rest } = payload.Internal;
  return IsHidden && putInternal(kind, payload, rest);
}

function putInternal(kind: PayloadKind, payload: Payload, Internal: Payload['Internal']): Transaction {
  // The copy keeps the type of `payload`, which belongs to the table `kind`.
  const change = { kind: 'put', table: kind, object: { ...payload, Internal }, newVersion: true } as Change;
  return { preconditions: [unchanged(kind, payload)], changes: [change] };
}
