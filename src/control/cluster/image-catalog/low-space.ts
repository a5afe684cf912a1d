/**
 * Decides which images a node that is low on disk space can do without.
 *
 * A stack keeps ten revisions, and a small disk may not hold ten images. Every revision in the history must be able to run, though. A
 * node may therefore delete its engine's copy of an older revision's image only if it can get the image again, and a manager deletes
 * its own copy only after it has removed those revisions from the history.
 */
import { compareText } from '../../../base/index.ts';
import {
  hasBuildTag,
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
import { contentOf, defaultRollbackTarget, latestRecord, withLatestRecord } from '../../stacks/deployment/index.ts';
import { type ImageUse, imageUses, neededImages, usesOfRevision } from './uses.ts';

/** Returns the revisions of a stack that neither a deployment nor a rollback without `--to` needs, oldest first. */
function olderRevisions(view: View, stack: StoredStack): RevisionRecord[] {
  const { History, Current } = stack;
  const latest = latestRecord(stack);
  // `rollback --data` undoes this release, with the snapshots that its record names.
  const lastRelease = History.findLast(({ Origin }) => Origin === 'deploy');
  // If a deployment in progress fails, the running revision must still have its predecessor.
  const lastSuccesses = History.filter(({ State }) => State === 'succeeded').slice(-2);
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
  const isFailedRelease = ({ Origin, State }: RevisionRecord) => Origin === 'deploy' && State !== 'succeeded';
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
 * Returns the removal of the oldest revision that brings a manager closer to deleting an image. It returns undefined if the older
 * revisions take no space there, as with images from a registry. An image counts even if the manager had no room for its copy,
 * because the engine that has built it must then keep it.
 */
export function expireOldestRevision(view: View, manager: Node): EarlyExpiry | undefined {
  const essential = new Set([...essentialImageUses(view)].flatMap(({ ids }) => ids));
  const takesSpace = (id: string) => !essential.has(id);
  const candidates = [...view.list('stack')].flatMap((stack) => {
    const older = olderRevisions(view, stack);
    const uses = older.flatMap((record) => [...usesOfRevision(contentOf(view, stack, record.Number))]);
    const [record] = older;
    return record !== undefined && uses.some(({ ids }) => ids.some(takesSpace)) ? [{ stack, record }] : [];
  });
  const [oldest] = candidates.sort((a, b) => compareText(a.record.CreatedAt, b.record.CreatedAt));
  if (oldest === undefined) return undefined;

  const { stack, record } = oldest;
  const note = `Older revisions were removed from the history early, because ${nameOf('node', manager)} was low on disk space.`;
  const Notes = [...new Set([...(latestRecord(stack).Notes ?? []), note])];
  const shortened = withLatestRecord({ ...stack, History: stack.History.filter((kept) => kept !== record) }, { Notes });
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
