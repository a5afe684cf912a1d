/** The last step of a restart, a rotation or a restore. */

import { assert, formatList, type Instant } from '../../../../base/index.ts';
import {
  isJob,
  type RotationSubject,
  type Service,
  type StackOperation,
  type StoredStack,
} from '../../../../model/index.ts';
import type { Change, View } from '../../../../store/index.ts';
import { timeOfDay } from '../../../runtime/write-context.ts';
import { unchanged } from '../../../runtime/writes.ts';
import { type Payload, payloadsOf } from '../../../services/rotated/index.ts';
import { payloadRemoval } from '../../../services/writes/index.ts';
import { latestRecord, nameOfSpec, withLatestRecord } from '../revisions/lookup.ts';
import { hasOldTask } from '../revisions/readiness.ts';
import { withNote } from './fail-deployment.ts';
import { withKillNotes } from './kill-notes.ts';
import { withDeployment } from './progress.ts';
import { removeUnlessUsed } from './remove-and-clean-up.ts';
import type { Batch } from './write-batch.ts';

/** Ends an operation. A rotation becomes final in the same transaction, or its version is removed. */
export function endOperation(view: View, operation: StackOperation, batch: Batch, now: Instant): StoredStack {
  const { Deployment, Operation: spec } = operation;
  const { Result, Services } = Deployment;
  assert(Result !== undefined, 'the result is decided before the cleanup', { id: operation.ID });
  // A rotation continues past a service that it has not broken, but it does not succeed then.
  const failed = Result === 'succeeded' ? Services.find(({ State }) => State === 'failed') : undefined;
  const { Name: Service, Message = 'it failed' } = failed ?? {};
  const ended = withLatestRecord(withDeployment(withKillNotes(view, operation), { Phase: 'ended' }), {
    State: failed === undefined ? Result : 'failed',
    EndedAt: timeOfDay(view, now),
    ...(Service !== undefined && { Failure: { Service, Message } }),
  });
  const notes = spec.Kind === 'rotation' ? endRotation(view, operation, spec, batch) : describeRemainder(operation);
  return notes.reduce(withNote, ended);
}

function describeRemainder({ Deployment }: StackOperation): string[] {
  const waiting = Deployment.Services.filter(({ State, Action }) => State === 'waiting' && Action !== 'none');
  return waiting.length === 0 ? [] : [`Not restarted: ${formatList(waiting.map(({ Name }) => Name))}.`];
}

function endRotation(view: View, operation: StackOperation, rotation: RotationSubject, batch: Batch): string[] {
  const { Result, Services } = operation.Deployment;
  const { Payload: kind, Successor, Rotation } = rotation;
  const subject = `the ${kind} ${Rotation.Of}`;
  const successor = view.get(kind, Successor.ID);
  if (Result === 'rolled-back') {
    // A rotation that only repeats an earlier one has no version of its own.
    if (successor?.Internal.Rotation?.Replaces.length === 0)
      removeUnlessUsed(batch, () => payloadRemoval(view, kind, successor));
    return [`The rotation was rolled back, so the old value of ${subject} is still in use.`];
  }
  const isEverywhere = Services.every(({ State, Action }) => Action !== 'update' || State !== 'waiting');
  if (Result === 'rollback-failed' || !isEverywhere || successor === undefined)
    return [
      `Some services may have the new value of ${subject}, and the old one may still be in use. Rotate it again.`,
    ];

  const object = { ...successor, Internal: { ...successor.Internal, Rotation } };
  const put = { kind: 'put', table: kind, object } as Change; // The copy keeps the type of the table `kind`.
  batch.add({ preconditions: [unchanged(kind, successor)], changes: [put] });
  // The versions that the services have just left stay, because their previous specs name them.
  const previous = new Set(operation.Operation.Members.map(({ Previous }) => Previous?.ID));
  const older = rotation.Replaced.flatMap(({ ID }): Payload | [] =>
    previous.has(ID) ? [] : (view.get(kind, ID) ?? []),
  );
  for (const version of older.filter(({ Internal }) => Internal.VersionOf !== undefined || Internal.IsHidden))
    removeUnlessUsed(batch, () => payloadRemoval(view, kind, version));
  const hasFailed = latestRecord(operation).Failure !== undefined || Services.some(({ State }) => State === 'failed');
  if (!hasFailed) return [];
  const notes = [`The rotation was not rolled back, so the new value of ${subject} is in use.`];
  const behind = servicesWithOldValue(view, operation, rotation);
  if (behind.length > 0) notes.push(`Some tasks of ${formatList(behind)} still run with the old value.`);
  return notes;
}

/** Returns the names of the services whose update has paused halfway, or has rolled itself back, because a new task failed. */
function servicesWithOldValue(view: View, operation: StackOperation, { Replaced }: RotationSubject): string[] {
  const isReplaced = (id: string) => Replaced.some(({ ID }) => ID === id);
  const hasOldSpec = ({ Spec }: Service) => payloadsOf(view, Spec).some(({ ID }) => isReplaced(ID));
  const updated = operation.Deployment.Services.filter(({ Action }) => Action === 'update');
  const services = updated.flatMap(({ Name }) => view.byName('service', Name));
  const behind = services.filter(
    (service) => hasOldSpec(service) || (!isJob(service.Spec) && hasOldTask(view, service)),
  );
  return behind.map(({ Spec }) => nameOfSpec(Spec));
}
