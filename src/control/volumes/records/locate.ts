import {
  dataMounts,
  isTerminal,
  localVolumeMounts,
  type Node,
  type NodeId,
  runningSince,
  type Service,
  type ServiceId,
  type ServiceSpec,
  type Task,
  type VolumeLocation,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isAssigned, isLive, newestOf, slotKey, slotRefOf } from '../../replicas/tasks/index.ts';
import { effectiveSpec, mountsOfTask } from './mounts.ts';
import { locationOfRecords, recordsOfSlot } from './records.ts';

/** Returns where a slot has its data, or `undefined` if it has not run with any. */
export function findVolumeLocation(view: View, serviceId: ServiceId, slot: number): VolumeLocation | undefined {
  return locationOfRecords(recordsOfSlot(view, slotKey(serviceId, { kind: 'slot', slot })));
}

export type SlotLocation = VolumeLocation & { readonly Slot: number };

/** Returns the locations of all slots of a service that have data, including slots without tasks, lowest slot first. */
export function findVolumeLocations(view: View, serviceId: ServiceId): SlotLocation[] {
  const claims = [...view.find('volumeRecord', 'service', serviceId)].flatMap(({ Claims }) => Claims);
  const own = claims.filter(({ ServiceID }) => ServiceID === serviceId);
  const slots = [...new Set(own.flatMap(({ Slot }) => Slot ?? []))].sort((a, b) => a - b);
  return slots.flatMap((Slot) => {
    const location = findVolumeLocation(view, serviceId, Slot);
    return location === undefined ? [] : [{ ...location, Slot }];
  });
}

/**
 * Returns where a slot is about to run with local volumes. A start-first update does not stop a task that is still
 * starting, so that task may run and write data before its replacement does.
 */
export function findStartingLocation(view: View, serviceId: ServiceId, slot: number): VolumeLocation | undefined {
  const starting = [...view.tasksOfSlot(serviceId, slot)].filter(
    (task) => isLive(task) && isAssigned(task) && !isTerminal(task.Status.State) && mountsLocalVolumes(view, task),
  );
  const newest = newestOf(starting);
  return newest && locationOf(view, newest);
}

/**
 * Returns the location that the label `ruche.volume.nodes` declares for a task's slot. It applies until the slot has
 * run. The node ID is empty if no node has the hostname.
 */
export function findDeclaredLocation(view: View, task: Task): VolumeLocation | undefined {
  const hostnames = view.get('service', task.ServiceID)?.Spec.Labels?.['ruche.volume.nodes'];
  const Hostname = hostnames?.split(',')[task.Internal.HasSlot ? task.Slot : task.Slot - 1]?.trim();
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  if (!Hostname || template === undefined) return undefined;
  const nodes = view.byName('node', Hostname);
  const node = nodes.find(({ Status }) => Status.State === 'ready') ?? nodes[0];
  return { NodeID: node?.ID ?? ('' as NodeId), Hostname, Volumes: volumeNames(view, task, node) };
}

/**
 * Returns `spec` with the service's label `ruche.volume.nodes` if a replica that it names has not run yet. `docker
 * stack deploy` replaces all labels, and that replica would then start on any node with an empty volume. Otherwise,
 * returns `spec` itself.
 */
export function keepDeclaredLocations(view: View, service: Service, spec: ServiceSpec): ServiceSpec {
  const hostnames = service.Spec.Labels?.['ruche.volume.nodes'];
  if (hostnames === undefined || spec.Labels?.['ruche.volume.nodes'] !== undefined) return spec;
  if (spec.Mode?.Replicated === undefined || localVolumeMounts(spec.TaskTemplate).length === 0) return spec;
  const isNeeded = hostnames
    .split(',')
    .some((name, at) => name.trim() !== '' && findVolumeLocation(view, service.ID, at + 1) === undefined);
  return isNeeded ? { ...spec, Labels: { ...spec.Labels, 'ruche.volume.nodes': hostnames } } : spec;
}

function locationOf(view: View, task: Task): VolumeLocation | undefined {
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  if (task.NodeID === undefined || template === undefined) return undefined;
  const node = view.get('node', task.NodeID);
  return {
    NodeID: task.NodeID,
    Hostname: node?.Description?.Hostname ?? task.NodeID,
    Volumes: volumeNames(view, task, node),
  };
}

/**
 * Reports whether a task ran with local volumes. A task that never reached the running state received no traffic, so
 * it does not tie its slot to a node on which it may be unable to start.
 */
export function hasUsedLocalVolumes(view: View, task: Task): boolean {
  return hasRun(task) && mountsLocalVolumes(view, task);
}

function mountsLocalVolumes(view: View, task: Task): boolean {
  if (slotRefOf(task).kind !== 'slot') return false;
  return dataMounts(effectiveSpec(view, task)).length > 0;
}

/** Reports whether a task has ever run. A short job may complete before its agent reports it as running. */
export function hasRun(task: Task): boolean {
  return runningSince(task) !== undefined || task.Status.State === 'complete';
}

function volumeNames(view: View, task: Task, node: Node | undefined): readonly string[] {
  return mountsOfTask(view, task, node)
    .filter(({ isWritable }) => isWritable)
    .map(({ name }) => name);
}
