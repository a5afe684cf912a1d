/** Finds where a stack has data, and whether a new image may have converted that data. */
import {
  compareStates,
  desiredReplicas,
  type ImagePin,
  imageReferenceOf,
  isJob,
  isSameImage,
  pinDigest,
  pinOf,
  type RevisionService,
  runningSince,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  type StackVolumeLocation,
  serviceModeKind,
  type Task,
  type VolumeRecord,
  volumeAffinityOf,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { hostnameOfData } from '../../../volumes/records/index.ts';
import { servicesOfStack } from './lookup.ts';
import { writtenVolumes } from './volume-handover.ts';

/** Lists where a stack has data, with the replica that uses it. Data without a user has an empty service name. */
export function stackVolumeLocations(view: View, stack: string): readonly StackVolumeLocation[] {
  const names = new Map(Array.from(servicesOfStack(view, stack), ([name, { ID }]) => [ID, name]));
  const claimed = [...names.keys()].flatMap((id) => [...view.find('volumeRecord', 'service', id)]);
  const records = [...new Set([...claimed, ...view.find('volumeRecord', 'stack', stack)])];
  return records
    .filter(({ State }) => State !== 'new')
    .flatMap((record) => {
      const { Name, NodeID, Claims, Released } = record;
      const location = { Name, NodeID, Hostname: hostnameOfData(view, record) };
      const own = Claims.filter(({ ServiceID }) => names.has(ServiceID));
      if (own.length === 0) return [{ ...location, Service: '', Slot: Released?.Slot ?? 0 }];
      return own.map(({ ServiceID, Slot = 0 }) => ({ ...location, Service: names.get(ServiceID) ?? '', Slot }));
    });
}

/** Returns the records of the data that a stack's services write to. An external volume counts, although it names no stack. */
export function recordsWrittenBy(view: View, stack: string): VolumeRecord[] {
  const services = [...view.find('service', 'stack', stack)];
  return [...new Set(services.flatMap(({ ID }) => [...view.find('volumeRecord', 'service', ID)]))];
}

/**
 * Returns the names of the volumes that services outside a stack mount, even if they only read them or have no task now.
 * The removal of the stack leaves these in place. It scans the services.
 */
export function volumesUsedOutside(view: View, stack: string): Set<string> {
  const others = [...view.list('service')].filter(({ Spec }) => Spec.Labels?.[STACK_LABEL] !== stack);
  const names = others.flatMap(({ ID, Spec }) => {
    const mounts = (Spec.TaskTemplate?.ContainerSpec?.Mounts ?? []).filter(({ Type }) => Type === 'volume');
    // Only a record has the name that a template expands to.
    const claimed = Array.from(view.find('volumeRecord', 'service', ID), ({ Name }) => Name);
    return [...mounts.flatMap(({ Source }) => Source ?? []), ...claimed];
  });
  return new Set(names);
}

/** Reports whether two versions of a service have different images, and write to the same local volume. */
export function mayConvertData(
  newer: { readonly Spec: ServiceSpec; readonly Pin?: ImagePin | undefined },
  older: RevisionService | undefined,
): boolean {
  if (older === undefined || isJob(older.Spec)) return false;
  const hasSamePin =
    older.Pin === undefined || (newer.Pin !== undefined && pinDigest(newer.Pin) === pinDigest(older.Pin));
  if (hasSamePin && imageReferenceOf(newer.Spec) === imageReferenceOf(older.Spec)) return false;
  return !writtenVolumes(older.Spec).isDisjointFrom(writtenVolumes(newer.Spec));
}

/**
 * Reports whether rolling a service back to `older` could give an old program data that a newer one has converted. That
 * is so if the images differ, both write to the same volume, and a container of the live image has started.
 */
export function mayHaveConvertedData(view: View, live: Service, older: RevisionService | undefined): boolean {
  if (!mayConvertData({ Spec: live.Spec, Pin: pinOf(live.Internal.Image) }, older)) return false;
  const reference = imageReferenceOf(live.Spec);
  return [...view.tasksOfService(live.ID)].some((task) => {
    const template = view.template(live.ID, task.Internal.SpecVersion);
    const hasLiveImage =
      template?.Spec.ContainerSpec?.Image === reference && isSameImage(template.Image, live.Internal.Image);
    return hasLiveImage && mayHaveStarted(task);
  });
}

/**
 * Reports whether a task's container may have started. The state `running` would be too strict, because a database can
 * convert its files and still never become healthy.
 */
export function mayHaveStarted(task: Task): boolean {
  const { State, ContainerStatus, Probes } = task.Status;
  if (State === 'rejected') return false;
  if (Probes !== undefined) return true;
  if (State === 'shutdown') return runningSince(task) !== undefined || Boolean(ContainerStatus?.ExitCode);
  // A prepared task that has been told to run may have started already, because its report takes a moment to arrive.
  if (State === 'ready') return task.DesiredState === 'running';
  return compareStates(State, 'starting') >= 0;
}

/**
 * A plan checks the data of this many replicas of a service. The scheduler still checks each replica when it places its
 * task.
 */
const MAX_CHECKED_SLOTS = 100;

/** Returns the slots whose required data a plan examines. */
export function checkedSlots(spec: ServiceSpec): number[] {
  if (volumeAffinityOf(spec) !== 'require' || serviceModeKind(spec).startsWith('global')) return [];
  if (isJob(spec)) return [0];
  const length = Math.min(Math.max(1, desiredReplicas(spec)), MAX_CHECKED_SLOTS);
  return Array.from({ length }, (_, at) => at + 1);
}
