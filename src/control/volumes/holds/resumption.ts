import { formatMs, type Instant } from '../../../base/index.ts';
import { databaseOf, endedOnItsOwn, nameOf, readySince, type Service, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import {
  describeReplica,
  hasStoppedDatabase,
  isSettled,
  isUp,
  ranWithoutDependency,
  replicaState,
} from '../../replicas/state/index.ts';
import { mayRunGlobal, parseSlotKey, type SlotKey, tasksInSlot } from '../../replicas/tasks/index.ts';

/**
 * How long the replicas get to become stable, in milliseconds. It covers pulling a large image and initializing a
 * database.
 */
export const START_TIMEOUT_MS = 15 * 60_000;

export type Resumption =
  | { readonly state: 'settled' }
  /**
   * Unless a task changes, the wait ends at the store time `recheckAt`. `reason` is about a replica that is not ready.
   */
  | { readonly state: 'waiting'; readonly recheckAt: Instant; readonly reason: string | undefined }
  | { readonly state: 'failed'; readonly reason: string };

/**
 * Reports whether some replicas have started again since a move or a restore released the hold that kept them stopped.
 * The operation has succeeded once each of them is stable or has completed. A replica that was removed or scaled away
 * meanwhile has nothing to start, and one whose database is scaled to zero is not awaited.
 *
 * @param since The store time of the release.
 */
export function resumptionOf(view: View, slots: readonly SlotKey[], since: Instant, now: Instant): Resumption {
  const deadline = since + START_TIMEOUT_MS;
  const rechecks: Instant[] = [];
  let reason: string | undefined;
  const awaited = slots.flatMap((key) => awaitedSlot(view, key) ?? []);
  const databasesUpAt = whenDatabasesWereUp(view, awaited, since, now);
  for (const { service, tasks } of awaited) {
    // The replicas start together, and many exit until their database accepts connections. Only later exits count.
    const earlyExits = tasks.filter((task) => endedOnItsOwn(task) && ranWithoutDependency(view, service, task));
    const excusedUntil = earlyExits.map(({ Internal }) => Internal.AppliedAt);
    if (databaseOf(service.Spec) === undefined) excusedUntil.push(databasesUpAt);
    const replica = replicaState(view, service, tasks, {
      since: Math.max(since, ...excusedUntil),
      now,
      version: 'any',
    });
    if (isSettled(replica)) continue;

    const name = nameOf('service', service);
    const { message } = describeReplica(view, replica);
    if (replica.state === 'failed') return { state: 'failed', reason: `${name} fails there (${message})` };
    if (now >= deadline)
      return { state: 'failed', reason: `${name} has not started within ${formatMs(START_TIMEOUT_MS)} (${message})` };
    if (replica.state === 'waiting') reason ??= `${name}: ${message}`;
    const stableAt = replica.state === 'ready' ? replica.stableAt : undefined;
    rechecks.push(Math.min(stableAt ?? deadline, deadline));
  }
  return rechecks.length === 0 ? { state: 'settled' } : { state: 'waiting', recheckAt: Math.max(...rechecks), reason };
}

interface AwaitedSlot {
  readonly service: Service;
  readonly tasks: readonly Task[];
}

function awaitedSlot(view: View, key: SlotKey): AwaitedSlot | undefined {
  const { serviceId, slotRef } = parseSlotKey(key);
  const service = view.get('service', serviceId);
  const tasks = tasksInSlot(view, serviceId, slotRef).filter(({ DesiredState }) => DesiredState !== 'remove');
  if (service === undefined || tasks.length === 0 || hasStoppedDatabase(view, service)) return undefined;
  const isNeeded = slotRef.kind === 'slot' || mayRunGlobal(service, view.get('node', slotRef.nodeId));
  return isNeeded ? { service, tasks } : undefined;
}

/** Returns the store time at which the last recognized database became ready, or `now` while one is not. Its clients may lack `depends_on`. */
function whenDatabasesWereUp(view: View, slots: readonly AwaitedSlot[], since: Instant, now: Instant): Instant {
  const databases = slots.filter(({ service }) => databaseOf(service.Spec) !== undefined);
  const times = databases.map(({ service, tasks }) => {
    const replica = replicaState(view, service, tasks, { since, now, version: 'any' });
    return isUp(replica) && replica.task !== undefined ? (readySince(replica.task) ?? since) : now;
  });
  return Math.max(since, ...times);
}
