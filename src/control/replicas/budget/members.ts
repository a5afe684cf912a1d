import type { Instant } from '../../../base/index.ts';
import { conditionsOf, type Node, nameOf, type Service, type Task, taskStartPeriodMs } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { type ReplicaState, replicaState } from '../state/index.ts';
import { isLive, slotKeyOf } from '../tasks/index.ts';

/** The stored statuses of a returning node are old. In this many milliseconds, a default readiness probe notices a failure. */
const RETURN_WAIT_MS = 15_000;

/**
 * | State | Meaning | Counts as available | Stopping it |
 * |---|---|---|---|
 * | `available` | It is stable. | yes | needs budget |
 * | `monitored` | It is ready, but not stable yet. | no | needs budget |
 * | `unconfirmed` | It is ready according to a report that may be old. | no | waits |
 * | `recovering` | It runs, is not ready, and is within its start period. | no | waits |
 * | `absent` | It waits for its node. | no | is free, but repairs nothing |
 * | `broken` | It does not work for another reason. | no | is free |
 */
type BudgetState = 'available' | 'monitored' | 'unconfirmed' | 'recovering' | 'absent' | 'broken';

/** A slot that has a live task. */
export interface BudgetReplica {
  readonly task: Task;
  readonly state: BudgetState;
  /** Such as `db.2 is not ready`. */
  readonly description: string;
}

/** Returns the members of a service at store time `now`, lowest slot first. Reads all its tasks. */
export function membersOf(view: View, service: Service, now: Instant): BudgetReplica[] {
  const slots = Map.groupBy([...view.tasksOfService(service.ID)].filter(isLive), ({ Slot }) => Slot);
  const members = [...slots.values()].flatMap((live): BudgetReplica | [] => {
    const replica = replicaState(view, service, live, { since: now, now, version: 'any' });
    const { task } = replica;
    if (task === undefined) return [];
    const [state, predicate] = assess(view, service, replica, task, now);
    return { task, state, description: `${service.Spec.Name}.${task.Slot} ${predicate}` };
  });
  return members.sort((a, b) => a.task.Slot - b.task.Slot);
}

type Assessment = readonly [state: BudgetState, predicate: string];

function assess(view: View, service: Service, replica: ReplicaState, task: Task, now: Instant): Assessment {
  const { Status, Internal } = task;
  if ([...view.find('volumeHold', 'slot', slotKeyOf(task))].length > 0)
    return ['broken', 'is stopped for work on its volumes'];
  const node = view.get('node', task.NodeID ?? '');
  const reason = replica.state === 'waiting' ? replica.reason : undefined;
  if (node === undefined || reason === 'unassigned') return assessUnassigned(view, task);
  if (reason === 'node-down') return ['absent', `is on ${nameOf('node', node)}, which is down`];
  // The other members rely on a replica whether or not the proxies can reach it.
  if (replica.state === 'ready' || replica.state === 'stable' || reason === 'route-port') {
    const doubt = doubtAboutNode(task, node, now);
    return doubt ?? (replica.state === 'ready' ? ['monitored', 'has just become ready'] : ['available', 'is ready']);
  }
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

/** Returns why the report that a task is ready may be wrong or useless, because of its node. */
function doubtAboutNode({ Internal, Status }: Task, node: Node, now: Instant): Assessment | undefined {
  const place = `is on ${nameOf('node', node)}`;
  const { ReturnedAt = 0, IsIsolated } = node.Internal;
  if (node.Status.State !== 'ready') return ['unconfirmed', `${place}, which is not connected`];
  if (IsIsolated) return ['broken', `${place}, which reaches no other node`];
  if (Status.Probes?.Readiness?.CannotRun) return ['unconfirmed', `${place}, which cannot run its probes`];
  if (Internal.AppliedAt < ReturnedAt && now < ReturnedAt + RETURN_WAIT_MS)
    return ['unconfirmed', `${place}, which has just returned`];
  return undefined;
}
