import { dataQueryOf, findVolumeLocation, locateData } from '../../../src/control/index.ts';
import {
  isTerminal,
  type Node,
  type NodeId,
  runningSince,
  STACK_LABEL,
  serviceModeKind,
  type Task,
  type TaskTemplate,
  type VolumeRecord,
  volumeAffinityOf,
} from '../../../src/model/index.ts';
import type { Commit, View } from '../../../src/store/index.ts';
import { DATA_STACK } from '../workload/data.ts';
import type { World } from '../world/world.ts';
import { consumesResources, hasCapacityFor, isDesired, nodeUsage, templateOf } from './capacity.ts';
import type { Invariant } from './invariant.ts';
import { isNewAssignment } from './reservations-fit.ts';
import { slotName, tasksInSameSlot } from './slots.ts';

/** How long a task must wait for a down node that has its data, in milliseconds of store time. */
const WAIT_MS = 60_000;

/** Checks every assignment of a task with a local volume against the node on which its slot last ran. */
export const tasksStayWithVolumes: Invariant = {
  name: 'tasks-stay-with-volumes',
  description:
    'a task leaves its local volume only if its node is not eligible, reports the move, and never joins a stopping task',
  observe: (world) => {
    /** The last task that ran in each slot, tracked independently of the records in the store. */
    const lastRan = new Map<string, { readonly task: Task; readonly seenAt: number }>();
    const record = (task: Task, seenAt: number) => {
      const key = `${task.ServiceID}:${task.Slot}`;
      const hasRun = runningSince(task) !== undefined || task.Status.State === 'complete';
      if (hasRun && task.Version.Index > (lastRan.get(key)?.task.Version.Index ?? 0))
        lastRan.set(key, { task, seenAt });
    };
    /** The IDs of the records that were rightly deleted with their nodes. A slot that returns has no data to report. */
    const discarded = new Set<string>();
    const hasData = ({ Internal: { Volumes = [] } }: Task) =>
      Volumes.length === 0 || Volumes.some(({ ID }) => !discarded.has(ID));
    return {
      onCommit: (commit, view) => {
        for (const changed of commit.changes) {
          if (changed.table === 'volumeRecord' && changed.after === undefined && mayDiscard(view, changed.before))
            discarded.add(changed.id);
          if (changed.table !== 'task' || changed.after === undefined || !hasVolume(view, changed.after)) continue;
          const task = changed.after;
          const last = lastRan.get(`${task.ServiceID}:${task.Slot}`);
          // The scheduler may have decided before it could see a status that was committed just before its decision.
          const isKnown = last !== undefined && commit.storeTime - last.seenAt > 2_000;
          if (isKnown && isNewAssignment(changed.before, task) && hasData(last.task))
            checkAssignment(world, view, commit, task, last.task);
          record(task, commit.storeTime);
        }
      },
      // Entries that are committed during a leader change are not observed one by one.
      onLeaderServing: (_before, view) => {
        for (const task of view.list('task')) if (hasVolume(view, task)) record(task, task.Internal.AppliedAt);
      },
    };
  },
};

/** Reports whether the user has both scaled a volume's replica away and removed its node. Required data is never discarded this way. */
function mayDiscard(view: View, record: VolumeRecord | undefined): boolean {
  if (record === undefined || record.IsRequired || record.Claims.length > 0) return false;
  return record.Released?.Reason === 'surplus' && view.get('node', record.NodeID) === undefined;
}

function checkAssignment(world: World, view: View, commit: Commit, task: Task, last: Task): void {
  const service = view.get('service', task.ServiceID);
  const template = templateOf(view, task);
  if (service === undefined || template === undefined) return;
  // Its volumes are moved on purpose, and `data-survives` checks their contents.
  if (service.Spec.Labels?.[STACK_LABEL] === DATA_STACK) return;
  const affinity = volumeAffinityOf(service.Spec);
  // A spec that was accepted moments ago may have had another affinity.
  if (
    affinity === 'none' ||
    (commit.storeTime + (commit.clockOffsetMs ?? 0) - Date.parse(service.UpdatedAt) < 2_000 &&
      service.Version.Index > task.Version.Index)
  )
    return;
  const fail = (text: string) => world.fail('tasks-stay-with-volumes', `${slotName(view, task)} ${text}`);
  if (task.NodeID === last.NodeID) {
    world.count('branch task stayed with its volume');
    const current = view.get('task', last.ID);
    const isStopping = current !== undefined && !isDesired(current) && !isTerminal(current.Status.State);
    if (isStopping && !commit.changes.some(({ id }) => id === last.ID))
      fail('was assigned while its predecessor was still stopping on the same volume');
    return;
  }
  world.count('branch task left its volume');
  if (affinity === 'require') fail('left its volume although affinity is required');
  if (task.Internal.VolumeNotice?.Kind !== 'moved' || task.Internal.VolumeNotice.NodeID !== last.NodeID)
    fail('left its volume without reporting where the data is');
  const node = view.get('node', last.NodeID ?? '');
  if (node !== undefined && couldHaveStayed(view, commit, task, template, node))
    fail(`left its volume on ${node.Description?.Hostname}, which is ${node.Status.State}`);
}

/** Whether the scheduler had no reason to place a task away from the node that has its volume. */
function couldHaveStayed(view: View, commit: Commit, task: Task, template: TaskTemplate, node: Node): boolean {
  if (commit.changes.some(({ id }) => id === node.ID)) return false;
  if (node.Status.State === 'down' && commit.storeTime >= (node.Internal.DownSince ?? 0) + WAIT_MS) return false;
  // The host has left the swarm and joined it again as another node.
  if (node.Status.State === 'down' && isSameHost(node, view.get('node', task.NodeID ?? ''))) return false;
  // Any task that was using the node's capacity when the scheduler decided justifies the move, except the slot's own.
  const own = new Set(tasksInSameSlot(view, task).map(({ ID }) => ID));
  const hasRecentChange = [...view.tasksOfNode(node.ID)].some(
    (other) =>
      !own.has(other.ID) &&
      (!isDesired(other) || isTerminal(other.Status.State)) &&
      other.Internal.Revision > commit.index - 10,
  );
  const usage = nodeUsage(view, node.ID, (other) => !own.has(other.ID));
  const asIfReady = { ...node, Status: { State: 'ready' as const } };
  return hasCapacityFor(asIfReady, usage, template) && !hasRecentChange;
}

function isSameHost(node: Node, other: Node | undefined): boolean {
  return other?.Description?.Hostname === node.Description?.Hostname && other?.Status.Addr === node.Status.Addr;
}

function hasVolume(view: View, task: Task): boolean {
  const service = view.get('service', task.ServiceID);
  if (service === undefined || serviceModeKind(service.Spec).startsWith('global')) return false;
  const { Mounts = [] } = templateOf(view, task)?.Spec.ContainerSpec ?? {};
  return Mounts.some(({ VolumeOptions }) => VolumeOptions?.DriverConfig?.Options?.type !== 'nfs');
}

/** Returns the only node that may currently accept a pending task because of its volume, if there is such a node. */
export function requiredDataNode(view: View, task: Task): NodeId | undefined {
  const service = view.get('service', task.ServiceID);
  const data = locateData(view, dataQueryOf(view, task));
  const location = data.kind === 'anywhere' ? findVolumeLocation(view, task.ServiceID, task.Slot) : data.records[0];
  if (service === undefined || location === undefined || !hasVolume(view, task)) return undefined;
  const affinity = volumeAffinityOf(service.Spec);
  if (affinity !== 'prefer') return affinity === 'require' ? location.NodeID : undefined;
  const node = view.get('node', location.NodeID);
  if (node === undefined || node.Spec.Availability !== 'active') return undefined;
  if (node.Status.State === 'ready') return isStoppingOn(view, node) ? node.ID : undefined;
  const waitUntil = Math.max(
    (node.Internal.DownSince ?? Infinity) + WAIT_MS,
    view.cluster()?.Internal.EvictionPause?.Until ?? 0,
  );
  return view.storeTime < waitUntil ? node.ID : undefined;
}

/** Reports whether a task on the node is being stopped. A task with a volume on that node may wait for it. */
export function isStoppingOn(view: View, node: Node): boolean {
  return [...view.tasksOfNode(node.ID)].some((task) => consumesResources(task) && !isDesired(task));
}
