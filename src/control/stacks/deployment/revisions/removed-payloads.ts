/**
 * The cluster may have the only copy of a key, so a client's removal of a secret or config destroys nothing. The object goes
 * to the trash for seven days. One that its stack still needs is only hidden, and stays for as long as that need lasts.
 */

import type { Instant } from '../../../../base/index.ts';
import {
  advise,
  equalCanonical,
  type PayloadKind,
  payloadOf,
  type SecretSpec,
  stackId,
  type Timestamp,
  type TrashedItem,
  type TrashedObject,
} from '../../../../model/index.ts';
import type { Change, Transaction, View } from '../../../../store/index.ts';
import { controlError } from '../../../errors.ts';
import { StagedView } from '../../../runtime/staged-view.ts';
import { initialMeta, timeOfDay, type Write, type WriteContext } from '../../../runtime/write-context.ts';
import { allOf, unchanged } from '../../../runtime/writes.ts';
import { isReplaced, type Payload, successorOf } from '../../../services/rotated/index.ts';
import { payloadCreation, payloadRemoval } from '../../../services/writes/index.ts';
import { expiryOf } from '../../../volumes/records/index.ts';
import { contentOf, stackOfSpec } from './lookup.ts';

/**
 * Some tools create and remove secrets all day. Beyond this number, the oldest one of the same stack leaves the trash early.
 * A limit for the whole cluster would let the operator of one stack destroy the keys of another.
 */
const MAX_TRASHED_PAYLOADS = 1_000;

/** An object with at most this many characters of data can share a transaction with any other. */
const SMALL_CHARACTERS = 100_000;

/** A secret or config that a client has removed, and that can be restored. */
export interface RemovedPayload {
  readonly kind: PayloadKind;
  readonly payload: Payload;
  readonly removedAt: Timestamp;
  /** It is undefined if the object is only hidden. */
  readonly trashed: TrashedObject | undefined;
}

/** Decides a client's request to remove a secret or config. Throws if a service uses it. */
export function requestedPayloadRemoval(view: View, kind: PayloadKind, payload: Payload, now: Instant): Transaction {
  const removal = payloadRemoval(view, kind, payload);
  if (!isNeeded(view, kind, payload))
    return allOf([removal, trashing(view, kind, payload, now), ...releases(view, kind, payload, now)]);
  const hiding = putInternal(kind, payload, { ...payload.Internal, IsHidden: true });
  return { ...hiding, preconditions: [...removal.preconditions, ...hiding.preconditions] };
}

/**
 * A deployment from a fresh clone, and a rollback, need the versions that the revisions name. The current version of a
 * rotation must outlast whatever could bring back an earlier content: an older version, or the file of a stack.
 */
function isNeeded(view: View, kind: PayloadKind, { ID, Spec, Internal }: Payload): boolean {
  if (isReplaced(view, kind, ID)) return false;
  const name = stackOfSpec(Spec);
  const { Rotation, VersionOf } = Internal;
  if (Rotation !== undefined) return name !== undefined || Rotation.Replaces.some((id) => view.get(kind, id));
  const stack = view.get('stack', stackId(name ?? ''));
  const named = stack?.History.flatMap((record) => contentOf(view, stack, record.Number).Payloads) ?? [];
  return VersionOf !== undefined && named.some((each) => each.ID === ID);
}

/** Returns the write that moves a hidden rotation to the trash, if only the removed version has needed it. */
function releases(view: View, kind: PayloadKind, removed: Payload, now: Instant): Transaction[] {
  const successor = successorOf(view, kind, removed.ID);
  if (!successor?.Internal.IsHidden || [...view.find('service', kind, successor.ID)].length > 0) return [];
  const afterward = new StagedView(view);
  afterward.add(payloadRemoval(view, kind, removed));
  if (isNeeded(afterward, kind, successor)) return [];
  // Two large objects would not fit into one entry of the Raft log.
  return payloadOf(successor).Data.length > SMALL_CHARACTERS
    ? []
    : [payloadRemoval(view, kind, successor), trashing(view, kind, successor, now)];
}

function trashing(view: View, Kind: PayloadKind, payload: Payload, now: Instant): Transaction {
  const { IsHidden: _dropped, ...Internal } = payload.Internal;
  const Item = { Kind, Object: { ...payload, Internal } } as TrashedItem; // The copy keeps the type of the table `Kind`.
  const Spec = { RemovedAt: timeOfDay(view, now), TrashedAt: now };
  const object = {
    ID: `trash:${Kind}:${payload.ID}`,
    ...initialMeta(view, now),
    Spec,
    Internal: { Revision: 0, Item },
  };
  const all = view.count('trashedObject') < MAX_TRASHED_PAYLOADS ? [] : trashedPayloads(view);
  const others = all.filter((each) => stackOfSpec(each.payload.Spec) === stackOfSpec(payload.Spec));
  const oldest = others.length < MAX_TRASHED_PAYLOADS ? undefined : others[0]?.trashed;
  const expired: Change[] = oldest === undefined ? [] : [{ kind: 'remove', table: 'trashedObject', id: oldest.ID }];
  return { preconditions: [], changes: [{ kind: 'put', table: 'trashedObject', object }, ...expired] };
}

/**
 * Decides a client's request to create a secret or config. After `docker stack rm`, a hidden version of the same stack may
 * still have the name. It returns if it has the same content, and otherwise it goes to the trash first.
 *
 * @returns `isFinal` is false for that first step. The caller then commits it, and asks again.
 */
export function requestedPayloadCreation(
  view: View,
  kind: PayloadKind,
  spec: SecretSpec,
  context: WriteContext,
): Write & { readonly isFinal: boolean } {
  const { Name: name = '' } = spec;
  const [hidden] = view.byName(kind, name);
  const isOwn = hidden?.Internal.IsHidden && stackOfSpec(hidden.Spec) === stackOfSpec(spec);
  if (!isOwn || hidden.Internal.Rotation !== undefined)
    return { ...payloadCreation(view, kind, spec, context), isFinal: true };

  const removal = payloadRemoval(view, kind, hidden);
  const afterward = new StagedView(view);
  afterward.add(removal);
  // An invalid request must change nothing.
  afterward.add(payloadCreation(afterward, kind, spec, context).transaction);
  const [created = hidden] = afterward.byName(kind, name);
  const isSame = equalCanonical({ ...payloadOf(created), ID: hidden.ID }, payloadOf(hidden));
  const transaction = isSame ? showing(kind, hidden) : allOf([removal, trashing(view, kind, hidden, context.now)]);
  return { id: hidden.ID, name, transaction, warnings: [], isFinal: isSame };
}

/** Lists what clients have removed, oldest first. The objects of a stack in the trash return with that stack instead. */
export function removedPayloads(view: View): RemovedPayload[] {
  const hidden = (['secret', 'config'] as const).flatMap((kind) => {
    const all: Payload[] = [...view.list(kind)];
    const payloads = all.filter(({ Internal }) => Internal.IsHidden);
    return payloads.map((payload) => ({ kind, payload, removedAt: payload.UpdatedAt, trashed: undefined }));
  });
  return [...hidden, ...trashedPayloads(view)].sort((a, b) => Date.parse(a.removedAt) - Date.parse(b.removedAt));
}

function trashedPayloads(view: View): RemovedPayload[] {
  const objects = [...view.list('trashedObject')].sort((a, b) => expiryOf(a) - expiryOf(b));
  return objects.flatMap((trashed) => {
    const { Item } = trashed.Internal;
    if (trashed.Spec.Stack !== undefined || (Item.Kind !== 'secret' && Item.Kind !== 'config')) return [];
    return { kind: Item.Kind, payload: Item.Object, removedAt: trashed.Spec.RemovedAt, trashed };
  });
}

/**
 * Returns the removed version that has the current content of an outdated one. It must be restored first, because the
 * outdated content would otherwise count as current again.
 */
export function trashedSuccessor(view: View, { kind, payload }: RemovedPayload): RemovedPayload | undefined {
  if (successorOf(view, kind, payload.ID) !== undefined) return undefined;
  const successors = trashedPayloads(view).filter((each) =>
    each.payload.Internal.Rotation?.Replaces.includes(payload.ID),
  );
  return successors.toSorted((a, b) => Date.parse(a.payload.CreatedAt) - Date.parse(b.payload.CreatedAt)).at(-1);
}

/** @throws {RucheError} `stack-conflict` if another object has the name by now. */
export function payloadRestore(view: View, { kind, payload, trashed }: RemovedPayload): Transaction {
  if (trashed === undefined) return showing(kind, payload);
  const { Name: name = '' } = payload.Spec;
  if (view.byName(kind, name).length > 0) {
    const reason = advise`there is another ${kind} ${name} now; remove it first: ${{ Kind: `remove-${kind}`, Name: name }}`;
    throw controlError('stack-conflict', { reason });
  }
  return {
    preconditions: [unchanged('trashedObject', trashed), { kind: 'nameFree', table: kind, name }],
    changes: [putChange(kind, payload), { kind: 'remove', table: 'trashedObject', id: trashed.ID }],
  };
}

/** Returns the write that shows a hidden version again, or `undefined` if it is not hidden. */
export function payloadReturn(kind: PayloadKind, payload: Payload): Transaction | undefined {
  return payload.Internal.IsHidden && showing(kind, payload);
}

function showing(kind: PayloadKind, payload: Payload): Transaction {
  const { IsHidden: _dropped, ...rest } = payload.Internal;
  return putInternal(kind, payload, rest);
}

function putInternal(kind: PayloadKind, payload: Payload, Internal: Payload['Internal']): Transaction {
  // The copy keeps the type of `payload`.
  return { preconditions: [unchanged(kind, payload)], changes: [putChange(kind, { ...payload, Internal } as Payload)] };
}

function putChange(kind: PayloadKind, object: Payload): Change {
  return { kind: 'put', table: kind, object, newVersion: true } as Change; // The object belongs to the table `kind`.
}
