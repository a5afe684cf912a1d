import type { Instant } from '../../../base/index.ts';
import {
  compareStates,
  equalCanonical,
  imageReferenceOf,
  isJob,
  isSameImage,
  localVolumeMounts,
  type RevisionService,
  runningSince,
  type Service,
  type StackVolumeSite,
  stackId,
  type Task,
  type VolumeLocation,
  volumeLocationId,
} from '../../../model/index.ts';
import type { Change, View } from '../../../store/index.ts';
import { initialMeta } from '../../runtime/write-context.ts';
import { findVolumeSite, hasVolumeRecords, hostnameOfData } from '../../volumes/records/index.ts';
import { hasPin } from './compare.ts';
import { nameOfSpec, servicesOfStack } from './find.ts';
import { writtenVolumes } from './handover.ts';

/** The locations of a service are restored in the transaction that creates it, which limits their number. */
const MAX_REMEMBERED_SLOT = 100;

/** A stack forgets the oldest sites beyond this number, so that it stays small enough to be written at every step. */
const MAX_SITES = 1_000;

/** Lists where a stack has data, with the replica that uses it. Data without a user has an empty service name. */
export function stackVolumeSites(view: View, stack: string): readonly StackVolumeSite[] {
  if (!hasVolumeRecords(view)) return rememberVolumes(view, stack, view.get('stack', stackId(stack))?.Volumes ?? []);
  const names = new Map(Array.from(servicesOfStack(view, stack), ([name, { ID }]) => [ID, name]));
  const claimed = [...names.keys()].flatMap((id) => [...view.find('volumeRecord', 'service', id)]);
  const records = [...new Set([...claimed, ...view.find('volumeRecord', 'stack', stack)])];
  return records
    .filter(({ State }) => State !== 'new')
    .flatMap((record) => {
      const { Name, NodeID, Claims, Released } = record;
      const site = { Name, NodeID, Hostname: hostnameOfData(view, record) };
      const own = Claims.filter(({ ServiceID }) => names.has(ServiceID));
      if (own.length === 0) return [{ ...site, Service: '', Slot: Released?.Slot ?? 0 }];
      return own.map(({ ServiceID, Slot = 0 }) => ({ ...site, Service: names.get(ServiceID) ?? '', Slot }));
    });
}

/** Until the cluster has volume records, adds the nodes on which a stack has used local volumes. Returns `known` itself if nothing is new. */
export function rememberVolumes(
  view: View,
  stack: string,
  known: readonly StackVolumeSite[],
): readonly StackVolumeSite[] {
  if (hasVolumeRecords(view)) return known;
  const sites = new Map(known.map((site) => [`${site.Slot} ${site.Name}`, site]));
  for (const [Service, { ID, Spec }] of servicesOfStack(view, stack)) {
    if (localVolumeMounts(Spec.TaskTemplate).length === 0) continue;
    for (const Slot of view.slotsOfService(ID)) {
      const site = Slot <= MAX_REMEMBERED_SLOT ? findVolumeSite(view, ID, Slot) : undefined;
      if (site === undefined) continue;
      const { NodeID, Hostname } = site;
      for (const Name of site.Volumes) {
        // The newest entries are last, where the limit spares them.
        const key = `${Slot} ${Name}`;
        if (sites.get(key)?.NodeID !== NodeID) sites.delete(key);
        sites.set(key, { Name, Service, Slot, NodeID, Hostname });
      }
    }
  }
  const updated = [...sites.values()].slice(-MAX_SITES);
  return equalCanonical(updated, known) ? known : updated;
}

/** Until the cluster has volume records, returns the writes that tie the replicas of a new service to the nodes with their volumes. */
export function restoredLocations(
  view: View,
  service: Service,
  sites: readonly StackVolumeSite[],
  now: Instant,
): readonly Change[] {
  if (hasVolumeRecords(view)) return [];
  // The label lets the user say that the data has moved.
  if (service.Spec.Labels?.['ruche.volume.nodes'] !== undefined) return [];
  const sources = localVolumeMounts(service.Spec.TaskTemplate).map(({ Source = '' }) => Source);
  // The stored names have their templates expanded, so only the name of the service can identify such a volume.
  const hasTemplates = sources.some((source) => source.includes('{{'));
  const own = sites.filter(
    ({ Name, Service }) => sources.includes(Name) || (hasTemplates && Service === nameOfSpec(service.Spec)),
  );
  return [...Map.groupBy(own, ({ Slot }) => Slot)].flatMap(([Slot, group]): Change[] => {
    const newest = group.at(-1);
    if (newest === undefined) return [];
    const object: VolumeLocation = {
      ID: volumeLocationId(service.ID, Slot),
      ...initialMeta(view, now),
      ServiceID: service.ID,
      Slot,
      NodeID: newest.NodeID,
      Hostname: newest.Hostname,
      Volumes: group.filter(({ NodeID }) => NodeID === newest.NodeID).map(({ Name }) => Name),
      TaskVersion: 0,
      Internal: { Revision: 0 },
    };
    return [{ kind: 'put', table: 'volumeLocation', object }];
  });
}

/**
 * Reports whether returning a service to `older` could give an old program data that a newer one has converted: the
 * images differ, both versions write to the same local volume, and a container of the live image has started.
 */
export function mayHaveConvertedData(view: View, live: Service, older: RevisionService | undefined): boolean {
  if (older === undefined || isJob(older.Spec)) return false;
  const reference = imageReferenceOf(live.Spec);
  if (reference === imageReferenceOf(older.Spec) && hasPin(live, older)) return false;
  if (writtenVolumes(older.Spec).isDisjointFrom(writtenVolumes(live.Spec))) return false;
  return [...view.tasksOfService(live.ID)].some((task) => {
    const template = view.template(live.ID, task.Internal.SpecVersion);
    const hasLiveImage =
      template?.Spec.ContainerSpec?.Image === reference && isSameImage(template.Image, live.Internal.Image);
    return hasLiveImage && mayHaveStarted(task);
  });
}

/** A database can convert its files and still never become healthy, so the running state is not the criterion. */
function mayHaveStarted(task: Task): boolean {
  const { State, ContainerStatus, Probes } = task.Status;
  if (State === 'rejected') return false;
  if (Probes !== undefined) return true;
  if (State === 'shutdown') return runningSince(task) !== undefined || Boolean(ContainerStatus?.ExitCode);
  // The report of a start takes a moment to arrive.
  if (State === 'ready') return task.DesiredState === 'running';
  return compareStates(State, 'starting') >= 0;
}
