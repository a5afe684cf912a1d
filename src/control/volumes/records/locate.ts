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
  type VolumeSite,
  volumeLocationId,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isAssigned, isLive, isNewer, newestOf, slotKey, slotRefOf } from '../../replicas/tasks/index.ts';
import { hasVolumeRecords, recordsOfSlot, siteOfRecords } from './records.ts';
import { effectiveSpec, volumeUses } from './uses.ts';

/** Returns where a slot has its data, or `undefined` if it has not run with any. */
export function findVolumeSite(view: View, serviceId: ServiceId, slot: number): VolumeSite | undefined {
  if (!hasVolumeRecords(view)) return findLocation(view, serviceId, slot);
  const records = recordsOfSlot(view, slotKey(serviceId, { kind: 'slot', slot }));
  return siteOfRecords(records) ?? view.get('volumeLocation', volumeLocationId(serviceId, slot));
}

export type SlotSite = VolumeSite & { readonly Slot: number };

/** Returns the sites of all slots of a service that have data, including slots without tasks, lowest slot first. */
export function findVolumeSites(view: View, serviceId: ServiceId): SlotSite[] {
  const claims = [...view.find('volumeRecord', 'service', serviceId)].flatMap(({ Claims }) => Claims);
  const own = [...claims, ...view.find('volumeLocation', 'service', serviceId)].filter(
    ({ ServiceID }) => ServiceID === serviceId,
  );
  const slots = [...new Set(own.flatMap(({ Slot }) => Slot ?? []))].sort((a, b) => a - b);
  return slots.flatMap((Slot) => {
    const site = findVolumeSite(view, serviceId, Slot);
    return site === undefined ? [] : [{ ...site, Slot }];
  });
}

type Location = VolumeSite & Pick<VolumeLocation, 'TaskVersion'>;

/** Returns where a slot last ran according to version 0.3. Its tasks are consulted too, because the stored location lags behind them. */
export function findLocation(view: View, serviceId: ServiceId, slot: number): Location | undefined {
  const stored = view.get('volumeLocation', volumeLocationId(serviceId, slot));
  const last = newestOf([...view.tasksOfSlot(serviceId, slot)].filter((task) => hasUsedLocalVolumes(view, task)));
  if (last === undefined || (stored !== undefined && stored.TaskVersion >= last.Version.Index)) return stored;
  return siteOf(view, last) ?? stored;
}

/**
 * Returns where a slot is about to run with local volumes. A start-first update does not stop a task that is still
 * starting, so that task may run and write data before its replacement does.
 */
export function findStartingSite(view: View, serviceId: ServiceId, slot: number): VolumeSite | undefined {
  const starting = [...view.tasksOfSlot(serviceId, slot)].filter(
    (task) => isLive(task) && isAssigned(task) && !isTerminal(task.Status.State) && mountsLocalVolumes(view, task),
  );
  const newest = newestOf(starting);
  return newest && siteOf(view, newest);
}

/**
 * Returns the site that the label `ruche.volume.nodes` declares for a task's slot. It applies until the slot has run. The node ID is
 * empty if no node has the hostname.
 */
export function findDeclaredSite(view: View, task: Task): VolumeSite | undefined {
  const hostnames = view.get('service', task.ServiceID)?.Spec.Labels?.['ruche.volume.nodes'];
  const Hostname = hostnames?.split(',')[task.Internal.HasSlot ? task.Slot : task.Slot - 1]?.trim();
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  if (!Hostname || template === undefined) return undefined;
  const nodes = view.byName('node', Hostname);
  const node = nodes.find(({ Status }) => Status.State === 'ready') ?? nodes[0];
  return { NodeID: node?.ID ?? ('' as NodeId), Hostname, Volumes: volumeNames(view, task, node) };
}

/**
 * Returns `spec` with the service's label `ruche.volume.nodes` if a replica that it names has not run yet. `docker stack deploy`
 * replaces all labels, and that replica would then start on any node with an empty volume. Otherwise, returns `spec` itself.
 */
export function keepDeclaredSites(view: View, service: Service, spec: ServiceSpec): ServiceSpec {
  const hostnames = service.Spec.Labels?.['ruche.volume.nodes'];
  if (hostnames === undefined || spec.Labels?.['ruche.volume.nodes'] !== undefined) return spec;
  if (spec.Mode?.Replicated === undefined || localVolumeMounts(spec.TaskTemplate).length === 0) return spec;
  const isNeeded = hostnames
    .split(',')
    .some((name, at) => name.trim() !== '' && findVolumeSite(view, service.ID, at + 1) === undefined);
  return isNeeded ? { ...spec, Labels: { ...spec.Labels, 'ruche.volume.nodes': hostnames } } : spec;
}

function siteOf(view: View, task: Task): Location | undefined {
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  if (task.NodeID === undefined || template === undefined) return undefined;
  const node = view.get('node', task.NodeID);
  return {
    NodeID: task.NodeID,
    Hostname: node?.Description?.Hostname ?? task.NodeID,
    Volumes: volumeNames(view, task, node),
    TaskVersion: task.Version.Index,
  };
}

/**
 * Reports whether a task ran with local volumes. A task that never reached the running state received no traffic, so
 * it does not tie its slot to a node on which it may be unable to start.
 */
export function hasUsedLocalVolumes(view: View, task: Task): boolean {
  return hasRun(task) && mountsLocalVolumes(view, task);
}

export function mountsLocalVolumes(view: View, task: Task): boolean {
  if (slotRefOf(task).kind !== 'slot') return false;
  return dataMounts(effectiveSpec(view, task)).length > 0;
}

/** A short job may complete before its agent reports it as running. */
export function hasRun(task: Task): boolean {
  return runningSince(task) !== undefined || task.Status.State === 'complete';
}

/** Reports whether a task's slot may have data on a node, from an earlier task or according to its service. */
export function hasSlotHistory(view: View, task: Task): boolean {
  const stored = view.get('volumeLocation', volumeLocationId(task.ServiceID, task.Slot));
  if (stored !== undefined && (task.Version.Index === 0 || task.Version.Index > stored.TaskVersion)) return true;
  for (const other of view.tasksOfSlot(task.ServiceID, task.Slot)) if (isNewer(task, other)) return true;
  return findDeclaredSite(view, task) !== undefined;
}

function volumeNames(view: View, task: Task, node: Node | undefined): readonly string[] {
  return volumeUses(view, task, node)
    .filter(({ isWritable }) => isWritable)
    .map(({ name }) => name);
}
