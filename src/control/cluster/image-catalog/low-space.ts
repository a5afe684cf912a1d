/**
 * Decides which images a node that is low on disk space can do without.
 *
 * A stack keeps ten revisions, and a small disk may not hold ten images. Every revision in the history must be able to run, though. A
 * node may therefore delete its engine's copy of an older revision's image only if it can get the image again, and a manager deletes
 * its own copy only after it has removed those revisions from the history.
 */
import type { Instant } from '../../../base/index.ts';
import {
  hasBuildTag,
  isRelease,
  type Node,
  nameOf,
  parseInstant,
  type RevisionRecord,
  type StoredStack,
  stackId,
  stackRevisionId,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { unchanged } from '../../runtime/writes.ts';
import { contentOf, defaultRollbackTarget, hasWorked, latestRecord } from '../../stacks/deployment/index.ts';
import { type ImageUse, imageUses, neededImages, usesOfRevision } from './uses.ts';

/** A history that takes less space than this is worth more than the space, as when only uploaded configuration files have changed. */
const MIN_RECLAIMABLE_BYTES = 16 * 1024 ** 2;

/** Returns the revisions of a stack that neither a deployment nor a rollback to the default target needs, oldest first. */
function olderRevisions(view: View, stack: StoredStack): RevisionRecord[] {
  const { History, Current } = stack;
  const latest = latestRecord(stack);
  // `rollback --data` undoes this release, with the snapshots that its record names.
  const lastRelease = History.findLast(isRelease);
  // If a deployment in progress fails, the running revision must still have its predecessor.
  const lastSuccesses = History.filter((record) => hasWorked(stack, record)).slice(-2);
  const essential = [
    Current,
    latest.Number,
    latest.RollbackTo,
    latest.CopyOf,
    lastRelease?.Number,
    lastRelease?.RollbackTo,
    defaultRollbackTarget(view, stack)?.Number,
    ...lastSuccesses.map((record) => record.Number),
  ].filter((number) => number !== undefined);
  const oldestEssential = Math.min(...essential);
  // The records between the essential ones determine the target of a rollback, except for those of failed releases.
  const isFailedRelease = (record: RevisionRecord) => record.Origin === 'deploy' && !hasWorked(stack, record);
  return History.filter(
    (record) => record.Number < oldestEssential || (isFailedRelease(record) && !essential.includes(record.Number)),
  );
}

/** Like `imageUses`, but without the uses by older revisions. It scans all services and stacks. */
export function essentialImageUses(view: View): Iterable<ImageUse> {
  const older = [...view.list('stack')].flatMap((stack) =>
    olderRevisions(view, stack).map((record) => stackRevisionId(stack.Spec.Name, record.Number)),
  );
  return imageUses(view, new Set(older));
}

export interface EarlyExpiry {
  readonly stack: string;
  readonly revision: number;
  readonly transaction: Transaction;
}

/**
 * Returns the size of the images that only the older revisions of a stack need. Images from a registry take no space on a manager.
 * An image of which no manager has a copy still counts, because the engine that has built it must then keep it.
 */
function reclaimableBytes(view: View, stack: StoredStack, essential: ReadonlySet<string>): number {
  const uses = olderRevisions(view, stack).flatMap((record) => [
    ...usesOfRevision(contentOf(view, stack, record.Number)),
  ]);
  const images = new Set(uses.flatMap(({ ids }) => ids)).difference(essential);
  const sizeOf = (id: string) => view.get('replicatedImage', id)?.Spec.SizeBytes ?? MIN_RECLAIMABLE_BYTES;
  return [...images].reduce((sum, id) => sum + sizeOf(id), 0);
}

/**
 * Returns the removal of one revision that brings a manager closer to deleting an image, or undefined if none is worth removing.
 *
 * It is the oldest revision of the stack whose history takes the most space. A stack with large or frequent releases therefore loses
 * its own history first, and not that of a quiet stack, whose revisions are older.
 *
 * @param now The store time.
 */
export function expireOldestRevision(view: View, manager: Node, now: Instant): EarlyExpiry | undefined {
  const essential = new Set([...essentialImageUses(view)].flatMap(({ ids }) => ids));
  const [largest] = Array.from(view.list('stack'), (stack) => ({
    stack,
    bytes: reclaimableBytes(view, stack, essential),
  }))
    .filter(({ bytes }) => bytes >= MIN_RECLAIMABLE_BYTES)
    .sort((a, b) => b.bytes - a.bytes);
  if (largest === undefined) return undefined;
  const { stack } = largest;
  const [record] = olderRevisions(view, stack);
  if (record === undefined) return undefined;

  const shortened: StoredStack = {
    ...stack,
    History: stack.History.filter((kept) => kept !== record),
    HistoryShortened: { At: now, Manager: nameOf('node', manager) || manager.ID },
  };
  const transaction: Transaction = {
    preconditions: [unchanged('stack', stack)],
    changes: [
      { kind: 'put', table: 'stack', object: shortened },
      { kind: 'remove', table: 'stackRevision', id: stackRevisionId(stack.Spec.Name, record.Number) },
    ],
  };
  return { stack: stack.Spec.Name, revision: record.Number, transaction };
}

/**
 * Returns the removals of the names that `ruche deploy` has uploaded for earlier releases, and that nothing needs anymore. They would
 * otherwise keep their images for a week. An upload that is newer than its stack's last revision may be about to be deployed.
 */
export function expireUploadedBuilds(view: View): Transaction[] {
  const needed = neededImages(view);
  const obsolete = [...view.list('imageUpload')].filter(({ Spec, UpdatedAt }) => {
    const stack = Spec.Stack === undefined ? undefined : view.get('stack', stackId(Spec.Stack));
    if (stack === undefined || !hasBuildTag(Spec.Name) || Spec.Images.some(({ ID }) => needed.has(ID))) return false;
    return (parseInstant(UpdatedAt) ?? 0) < (parseInstant(latestRecord(stack).CreatedAt) ?? 0);
  });
  return obsolete.map((upload) => ({
    preconditions: [unchanged('imageUpload', upload)],
    changes: [{ kind: 'remove', table: 'imageUpload', id: upload.ID }],
  }));
}
