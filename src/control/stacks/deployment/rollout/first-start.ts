import type { Instant } from '../../../../base/index.ts';
import type { ServiceProgress, StoredStack } from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { timeOfDay } from '../../../runtime/write-context.ts';
import { latestRecord, withLatestRecord } from '../revisions/lookup.ts';

/** Stores the time from which a task of the newest revision may run, and may therefore have changed the data. */
export function withFirstStart(view: View, stack: StoredStack, now: Instant): StoredStack {
  const { State, RunsSince } = latestRecord(stack);
  if (State !== 'deploying' || RunsSince !== undefined || stack.Operation !== undefined) return stack;
  const { Services, Checkpoints = [] } = stack.Deployment;
  const awaitsSnapshot = (name: string) =>
    Checkpoints.some(({ Service, Snapshot }) => Service === name && Snapshot.State === 'requested');
  const mayRun = ({ Name, Action, StartedAt }: ServiceProgress) =>
    Action !== 'none' && Action !== 'remove' && StartedAt !== undefined && !awaitsSnapshot(Name);
  return Services.some(mayRun) ? withLatestRecord(stack, { RunsSince: timeOfDay(view, now) }) : stack;
}
