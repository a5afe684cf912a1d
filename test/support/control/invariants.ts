import { assert } from '../../../src/base/index.ts';
import {
  isAssigned,
  isLeaving,
  isLive,
  isOfRun,
  isReplicatedJob,
  placeOf,
  slotKeyOf,
  tasksOfPlace,
} from '../../../src/control/tasks/index.ts';
import { rolloutPolicy } from '../../../src/control/update/replace-slot.ts';
import {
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
 * What must hold after every log entry, looked at where the entry changed something. `handingOver` notes the services that could ever start first:
 * another policy does not undo what was begun.
 */
export function assertInvariants(view: View, commit: Commit, handingOver: Set<ServiceId>): void {
  const slots = new Map<string, Task>();
  const jobs = new Map<string, Task>();
  const nodes = new Set<NodeId>();
  for (const changed of commit.changes) {
    if (changed.table === 'service' && changed.after !== undefined && mayStartFirst(changed.after))
      handingOver.add(changed.after.ID);
    if (changed.table !== 'task' || changed.after === undefined) continue;
    const task = changed.after;
    assert(task.Status.Message !== '', 'every state has a message', { id: task.ID, state: task.Status.State });
    slots.set(slotKeyOf(task), task);
    if (changed.before !== undefined && goesOn(changed.before, task)) continue;
    jobs.set(slotKeyOf(task), task);
    if (task.NodeID !== undefined) nodes.add(task.NodeID);
  }
  for (const task of slots.values()) assertOneRunning(view, task, handingOver.has(task.ServiceID) ? 2 : 1);
  for (const task of jobs.values()) assertJob(view, task);
  for (const id of nodes) assertReservationsFit(view, id);
}

/** It takes what it took: all tasks of its service and node need not be counted again, which for thousands would be most of the work. */
const goesOn = (before: Task, after: Task): boolean =>
  before.DesiredState === after.DesiredState &&
  before.NodeID === after.NodeID &&
  isAssigned(before) === isAssigned(after) &&
  !isTerminal(after.Status.State);

/** A slot never has two tasks that shall run, but while one hands over: in a start-first roll-out, or on leaving a drained node. */
function assertOneRunning(view: View, task: Task, most: number): void {
  const service = view.get('service', task.ServiceID);
  if (service === undefined || mayStartFirst(service)) return;
  const wanted = tasksOfPlace(view, task.ServiceID, placeOf(task)).filter(
    (one) => one.DesiredState === 'running' && !isLeaving(one),
  );
  assert(wanted.length <= most, 'one task of a slot shall run', {
    slot: slotKeyOf(task),
    tasks: wanted.map(({ ID }) => ID),
  });
}

const mayStartFirst = (service: Service): boolean => rolloutPolicy(service).order === 'start-first';

/** A run of a job has one task a place, and no more at once than it may. */
function assertJob(view: View, task: Task): void {
  const service = view.get('service', task.ServiceID);
  if (service === undefined || !isJob(service.Spec) || !isOfRun(service, task)) return;
  const inRun = (tasks: Iterable<Task>) =>
    [...tasks].filter((other) => isOfRun(service, other) && isLive(other)).length;
  const here = inRun(tasksOfPlace(view, task.ServiceID, placeOf(task)));
  assert(here <= 1, 'one task of a run is wanted in a place', { slot: slotKeyOf(task), here });
  const live = inRun(view.tasksOfService(service.ID));
  const isBounded = isReplicatedJob(service);
  assert(!isBounded || live <= maxConcurrent(service.Spec), 'no more at once than may be', { live });
}

/** What tasks reserve on a node is never more than the node has. */
function assertReservationsFit(view: View, id: NodeId): void {
  const resources = view.get('node', id)?.Description?.Resources;
  if (resources === undefined) return;
  let nanoCpus = 0;
  let memoryBytes = 0;
  for (const task of view.tasksOfNode(id)) {
    if (!isAssigned(task) || isTerminal(task.Status.State)) continue;
    const reserved = reservations(view.template(task.ServiceID, task.Internal.SpecVersion)?.Spec ?? {});
    nanoCpus += reserved.nanoCpus;
    memoryBytes += reserved.memoryBytes;
  }
  assert(nanoCpus <= Number(resources.NanoCPUs ?? 0), 'reserved CPUs fit', { id, nanoCpus });
  assert(memoryBytes <= Number(resources.MemoryBytes ?? 0), 'reserved memory fits', { id, memoryBytes });
}
