import type { Instant } from '../../../base/index.ts';
import {
  conditionsOf,
  type Node,
  nameOf,
  rollbackPolicy,
  type Service,
  type Task,
  taskStartPeriodMs,
  updatePolicy,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isAssigned, isKnownReady, isLive, newestOf, slotKeyOf } from '../tasks/index.ts';

/** The stored statuses of a returning node are old. In this many milliseconds, a default readiness probe notices a failure. */
const RETURN_WAIT_MS = 15_000;

/**
 * | State | Meaning | Counts as available | Stopping it |
 * |---|---|---|---|
 * | `available` | It is ready. | yes | needs budget |
 * | `monitored` | It is ready, but its update has yet to see that it stays so. | no | needs budget |
 * | `unconfirmed` | It is ready according to a report that may be old. | no | waits |
 * | `recovering` | It runs, is not ready, and is within its start period. | no | waits |
 * | `absent` | It waits for its node. | no | is free, but repairs nothing |
 * | `broken` | It does not work for another reason. | no | is free |
 */
type MemberState = 'available' | 'monitored' | 'unconfirmed' | 'recovering' | 'absent' | 'broken';

/** A slot that has a live task. */
export interface Member {
  readonly task: Task;
  readonly state: MemberState;
  /** Such as `db.2 is not ready`. */
  readonly description: string;
}

/** Returns the members of a service at store time `now`, lowest slot first. Reads all its tasks. */
export function membersOf(view: View, service: Service, now: Instant): Member[] {
  const slots = Map.groupBy([...view.tasksOfService(service.ID)].filter(isLive), ({ Slot }) => Slot);
  const tasks = [...slots.values()].flatMap(
    (live) => live.find((task) => isKnownReady(view, task)) ?? newestOf(live) ?? [],
  );
  return tasks
    .sort((a, b) => a.Slot - b.Slot)
    .map((task) => {
      const [state, predicate] = assess(view, service, task, now);
      return { task, state, description: `${service.Spec.Name}.${task.Slot} ${predicate}` };
    });
}

type Assessment = readonly [state: MemberState, predicate: string];

function assess(view: View, service: Service, task: Task, now: Instant): Assessment {
  const { Status, Internal } = task;
  if ([...view.find('volumeHold', 'slot', slotKeyOf(task))].length > 0)
    return ['broken', 'is stopped for work on its volumes'];
  const node = view.get('node', task.NodeID ?? '');
  if (node === undefined || !isAssigned(task)) return assessUnassigned(view, task);
  if (node.Status.State === 'down') return ['absent', `is on ${nameOf('node', node)}, which is down`];
  if (isKnownReady(view, task)) return assessReady(service, task, node, now);
  if (Status.IsFailing || (Status.State !== 'starting' && Status.State !== 'running'))
    return ['broken', 'is not running'];
  const lostAt = Internal.LastUnreadyAt ?? Internal.FirstUnreadyAt ?? Internal.AppliedAt;
  const since = Math.max(lostAt, node.Internal.ReturnedAt ?? 0);
  return now < since + taskStartPeriodMs(service.Spec)
    ? ['recovering', 'is not ready, and may recover within its start period']
    : ['broken', 'is not ready'];
}

function assessUnassigned(view: View, { Internal: { VolumeNotice } }: Task): Assessment {
  const node = VolumeNotice?.Kind === 'waiting' ? view.get('node', VolumeNotice.NodeID) : undefined;
  if (node === undefined || takesTasks(node)) return ['broken', 'has no node'];
  return ['absent', `waits for ${nameOf('node', node)}, which has its data`];
}

function takesTasks(node: Node): boolean {
  return (
    node.Status.State === 'ready' &&
    (node.Spec.Availability ?? 'active') === 'active' &&
    conditionsOf(node).length === 0
  );
}

function assessReady(
  { Spec, UpdateStatus }: Service,
  { Internal, Status }: Task,
  node: Node,
  now: Instant,
): Assessment {
  const place = `is on ${nameOf('node', node)}`;
  const { ReturnedAt = 0, IsIsolated } = node.Internal;
  if (node.Status.State !== 'ready') return ['unconfirmed', `${place}, which is not connected`];
  if (IsIsolated) return ['broken', `${place}, which reaches no other node`];
  if (Status.Probes?.Readiness?.CannotRun) return ['unconfirmed', `${place}, which cannot run its probes`];
  if (Internal.AppliedAt < ReturnedAt && now < ReturnedAt + RETURN_WAIT_MS)
    return ['unconfirmed', `${place}, which has just returned`];
  // A switchover makes the standbys unready for a moment, which would fail the update within this period.
  const { monitorMs } = UpdateStatus?.State === 'rollback_started' ? rollbackPolicy(Spec) : updatePolicy(Spec);
  const isMonitored =
    UpdateStatus?.CompletedAt === undefined && Internal.ByUpdate && now <= Internal.AppliedAt + monitorMs;
  return isMonitored ? ['monitored', 'has just been updated'] : ['available', 'is ready'];
}
