/** Adds the revisions of a deployment to the history of its stack, and drops the oldest ones. */

import {
  isJob,
  isPlaceholder,
  isScheduled,
  KEPT_REVISIONS,
  type RevisionContent,
  type RevisionRecord,
  type StackRevision,
  type StoredStack,
  stackRevisionId,
} from '../../../../../model/index.ts';
import type { Change, View } from '../../../../../store/index.ts';
import { staysCompleted } from '../../../../replicas/state/index.ts';
import { initialMeta, timeOfDay } from '../../../../runtime/write-context.ts';
import type { ServiceChange } from '../../revisions/compare.ts';
import { contentOf, latestRecord, sourceOf } from '../../revisions/lookup.ts';
import { describeJobs } from '../../rollout/fail-deployment.ts';
import type { ProposedRevision } from '../proposed-revision.ts';
import type { Fallback } from '../rollback/fallback.ts';

interface NewRevision {
  readonly record: RevisionRecord;
  readonly content: RevisionContent;
}

/**
 * Numbers the revisions that a submission stores. If the state to roll back to is not a stored revision yet, it is
 * stored first, just before the proposed one. `runningRevision` is the number of that state in either case.
 */
export function newRevisions(
  { view, content, origin, copyOf, source, restores }: ProposedRevision,
  stored: StoredStack | undefined,
  fallback: Fallback | undefined,
  changes: readonly ServiceChange[],
  { now, user }: { readonly now: number; readonly user: string | undefined },
) {
  const CreatedAt = timeOfDay(view, now);
  const latest = stored === undefined ? 0 : latestRecord(stored).Number;
  const added: NewRevision[] = [];
  let adopted: number | undefined;
  if (fallback !== undefined && fallback.number === undefined) {
    adopted = latest + 1;
    const Source = sourceOf(stored, stored?.Current);
    added.push({
      record: { Number: adopted, Origin: 'adopted', ...(Source && { Source }), CreatedAt, State: 'succeeded' },
      content: fallback.content,
    });
  }
  const runningRevision = adopted ?? fallback?.number;
  const revision = (adopted ?? latest) + 1;
  const jobs = changes.filter((change) => isSkippedByRollback(view, change)).map(({ name }) => name);
  // A rollback does not undo what jobs have done, such as a migration. One that restores the data does, and its plan
  // names the volumes that it leaves out. The return of a removed stack undoes no release at all.
  const undoesRelease = origin === 'rollback' && changes.some(({ live }) => live !== undefined);
  const leavesWorkOfJobs = undoesRelease && restores === undefined && jobs.length > 0;
  const record: RevisionRecord = {
    Number: revision,
    Origin: origin,
    ...(user !== undefined && { User: user }),
    ...(source && { Source: source }),
    CreatedAt,
    State: 'deploying',
    ...(origin === 'deploy' && isSetup(changes) && { IsSetup: true }),
    ...(copyOf !== undefined && { CopyOf: copyOf }),
    ...(runningRevision !== undefined && origin !== 'rollback' && { RollbackTo: runningRevision }),
    ...(leavesWorkOfJobs && { Notes: [describeJobs(jobs)] }),
  };
  added.push({ record, content });
  return { added, revision, adopted, runningRevision };
}

/** Reports whether a deployment writes a placeholder, and at most creates the services that it depends on. */
function isSetup(changes: readonly ServiceChange[]): boolean {
  const writes = changes.filter(({ action }) => action !== 'none');
  const writesPlaceholder = ({ desired }: ServiceChange) => desired !== undefined && isPlaceholder(desired.Spec);
  return (
    writes.some(writesPlaceholder) && writes.every((write) => write.action === 'create' || writesPlaceholder(write))
  );
}

export function revisionCreation(view: View, stack: string, { record, content }: NewRevision, now: number): Change {
  const object: StackRevision = {
    ID: stackRevisionId(stack, record.Number),
    ...initialMeta(view, now),
    Spec: { Stack: stack, Number: record.Number },
    Internal: { Revision: 0, Content: content },
  };
  return { kind: 'put', table: 'stackRevision', object };
}

/**
 * Returns the entries to drop from the history. The revision that runs is kept, however many deployments fail after it.
 */
export function expiredRecords(
  records: readonly RevisionRecord[],
  running: number | undefined,
): readonly RevisionRecord[] {
  const surplus = Math.max(0, records.length - KEPT_REVISIONS);
  return records.filter((record) => record.Number !== running).slice(0, surplus);
}

/** Returns the results of the services that are in the deployment or in a stored revision. No rollback can need the others. */
export function keptJobResults(view: View, stored: StoredStack | undefined, changes: readonly ServiceChange[]) {
  if (stored?.JobResults === undefined) return {};
  const recorded = stored.History.flatMap((record) => contentOf(view, stored, record.Number).Services);
  const names = new Set([...changes.map(({ name }) => name), ...recorded.map(({ Spec }) => Spec.Name)]);
  return { JobResults: stored.JobResults.filter(({ Service }) => names.has(Service)) };
}

function isSkippedByRollback(view: View, { live, desired }: ServiceChange): boolean {
  if (desired === undefined) return false;
  if (isJob(desired.Spec)) return !isScheduled(desired.Spec);
  return live !== undefined && staysCompleted(view, live, desired);
}
