import { assert } from '../../../src/base/index.ts';
import {
  isAssigned,
  isInCurrentIteration,
  isLive,
  isMigrating,
  isReplicatedJob,
  slotKeyOf,
  slotRefOf,
  tasksInSlot,
} from '../../../src/control/replicas/tasks/index.ts';
import { rolloutPolicy } from '../../../src/control/services/update/replace-slot.ts';
import {
  effectiveTaskSpec,
  findCopyViolation,
  isJob,
  isTerminal,
  maxConcurrent,
  type NodeId,
  reservations,
  type Service,
  type ServiceId,
  type Task,
} from '../../../src/model/index.ts';
import type { Commit, View } from '../../../src/store/index.ts';

/**
 * Asserts the invariants that must hold after every Raft log entry, checking only what the entry changed.
 *
 * @param startFirstServices Collects the services that have ever used start-first, because a policy change does not
 *   undo an overlap that has already started.
 */
export function assertInvariants(view: View, commit: Commit, startFirstServices: Set<ServiceId>): void {
  const slots = new Map<string, Task>();
  const jobs = new Map<string, Task>();
  const nodes = new Set<NodeId>();
  for (const changed of commit.changes) {
    if (changed.table === 'service' && changed.after !== undefined && mayStartFirst(changed.after))
      startFirstServices.add(changed.after.ID);
    if (changed.table === 'volumeRecord' && changed.after !== undefined) {
      const violation = findCopyViolation(changed.after);
      assert(violation === undefined, `volume ${changed.after.Name}: ${violation}`);
    }
    if (changed.table !== 'task' || changed.after === undefined) continue;
    const task = changed.after;
    assert(task.Status.Message !== '', 'every task status must have a message', {
      id: task.ID,
      state: task.Status.State,
    });
    slots.set(slotKeyOf(task), task);
    if (changed.before !== undefined && isUsageUnchanged(changed.before, task)) continue;
    jobs.set(slotKeyOf(task), task);
    if (task.NodeID !== undefined) nodes.add(task.NodeID);
  }
  for (const task of slots.values()) assertOneRunning(view, task, startFirstServices.has(task.ServiceID) ? 2 : 1);
  for (const task of jobs.values()) assertJob(view, task);
  for (const id of nodes) assertReservationsFit(view, id);
}

/**
 * Reports whether a task uses the same resources as before. Skipping such changes avoids recounting all tasks of the
 * service and node, which would dominate tests with thousands of tasks.
 */
const isUsageUnchanged = (before: Task, after: Task): boolean =>
  before.DesiredState === after.DesiredState &&
  before.NodeID === after.NodeID &&
  isAssigned(before) === isAssigned(after) &&
  !isTerminal(after.Status.State);

/**
 * Asserts that a slot has only one task in desired state `running`, except during a start-first update or a migration
 * off a drained node.
 */
function assertOneRunning(view: View, task: Task, max: number): void {
  const service = view.get('service', task.ServiceID);
  if (service === undefined || mayStartFirst(service)) return;
  const desiredRunning = tasksInSlot(view, task.ServiceID, slotRefOf(task)).filter(
    (other) => other.DesiredState === 'running' && !isMigrating(other),
  );
  assert(desiredRunning.length <= max, 'a slot has too many tasks in desired state running', {
    slot: slotKeyOf(task),
    tasks: desiredRunning.map(({ ID }) => ID),
  });
}

const mayStartFirst = (service: Service): boolean => rolloutPolicy(service).order === 'start-first';

/** Asserts that a job iteration has at most one live task per slot and does not exceed its concurrency limit. */
function assertJob(view: View, task: Task): void {
  const service = view.get('service', task.ServiceID);
  if (service === undefined || !isJob(service.Spec) || !isInCurrentIteration(service, task)) return;
  const countLive = (tasks: Iterable<Task>) =>
    [...tasks].filter((other) => isInCurrentIteration(service, other) && isLive(other)).length;
  const liveInSlot = countLive(tasksInSlot(view, task.ServiceID, slotRefOf(task)));
  assert(liveInSlot <= 1, 'a job iteration must have at most one live task per slot', {
    slot: slotKeyOf(task),
    liveInSlot,
  });
  const live = countLive(view.tasksOfService(service.ID));
  const isBounded = isReplicatedJob(service);
  assert(!isBounded || live <= maxConcurrent(service.Spec), 'a job must not exceed MaxConcurrent', { live });
}

/** Asserts that the reservations of a node's tasks do not exceed the node's resources. */
function assertReservationsFit(view: View, id: NodeId): void {
  const resources = view.get('node', id)?.Description?.Resources;
  if (resources === undefined) return;
  let nanoCpus = 0;
  let memoryBytes = 0;
  for (const task of view.tasksOfNode(id)) {
    if (!isAssigned(task) || isTerminal(task.Status.State)) continue;
    const reserved = reservations(effectiveTaskSpec(view.template(task.ServiceID, task.Internal.SpecVersion)));
    nanoCpus += reserved.nanoCpus;
    memoryBytes += reserved.memoryBytes;
  }
  assert(nanoCpus <= Number(resources.NanoCPUs ?? 0), 'CPU reservations must fit on the node', { id, nanoCpus });
  assert(memoryBytes <= Number(resources.MemoryBytes ?? 0), 'memory reservations must fit on the node', {
    id,
    memoryBytes,
  });
}
