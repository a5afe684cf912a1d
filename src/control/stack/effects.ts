/** What the changes of a deployment mean for tasks, for data, and for changes that others have made. */
import { formatList } from '../../base/index.ts';
import {
  dataMounts,
  dataNameOf,
  desiredReplicas,
  hasRequiredData,
  isAutoscaled,
  isJob,
  type Mount,
  matchesConstraints,
  parseConstraints,
  pinOf,
  type RevisionService,
  type Service,
  type ServiceSpec,
  type StackVolumeSite,
  type StoredStack,
  serviceModeKind,
  type Task,
  withAutoscaledReplicas,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { mayRunGlobal } from '../restart/index.ts';
import { isLive, slotKeyOf } from '../tasks/index.ts';
import { hasVolumeRecords, implicitMounts, locateReplica } from '../volumes/index.ts';
import { matches, type ServiceChange } from './compare.ts';
import { checkedSlots } from './existing-data.ts';
import { contentOf, latestRecord, nameOfSpec, servicesOfStack } from './find.ts';
import { writtenVolumes } from './handover.ts';
import { stackVolumeSites } from './volumes.ts';

/** The numbers of replicas that are added, that get a new task, and that are removed. A job only starts tasks. */
export interface TaskEffects {
  readonly started: number;
  readonly replaced: number;
  readonly stopped: number;
}

export function taskEffects(view: View, { action, startsTasks, live, desired }: ServiceChange): TaskEffects {
  if (action === 'none') return { started: 0, replaced: 0, stopped: 0 };
  const tasks = live === undefined ? [] : [...view.tasksOfService(live.ID)].filter(isLive);
  const replicas = [...new Map(tasks.map((task) => [slotKeyOf(task), task])).values()];
  if (desired === undefined) return { started: 0, replaced: 0, stopped: replicas.length };
  const target = replicasAfter(view, live, desired);
  if (isJob(desired.Spec)) {
    const stopped = live === undefined || isJob(live.Spec) ? 0 : replicas.length;
    return { started: startsTasks ? target : 0, replaced: 0, stopped };
  }
  if (action === 'replace') return { started: target, replaced: 0, stopped: replicas.length };
  const kept = Math.min(replicas.length, target);
  // A global task cannot move, so a node that is no longer eligible only loses its task.
  const misplaced = desired.Spec.Mode?.Global ? 0 : countMisplaced(view, replicas, desired.Spec);
  const replaced = startsTasks ? kept : Math.min(kept, misplaced);
  return { started: target - kept, replaced, stopped: replicas.length - kept };
}

/** Returns the number of replicas that a service has after its deployment. */
export function replicasAfter(view: View, live: Service | undefined, desired: RevisionService): number {
  const Spec = withAutoscaledReplicas(desired.Spec, desiredReplicas((live ?? desired).Spec));
  if (!serviceModeKind(Spec).startsWith('global')) return desiredReplicas(Spec);
  const service = { Spec } as Service; // Only the spec decides on which nodes a global service runs.
  return [...view.list('node')].filter((node) => mayRunGlobal(service, node)).length;
}

function countMisplaced(view: View, tasks: readonly Task[], spec: ServiceSpec): number {
  const constraints = parseConstraints(spec.TaskTemplate?.Placement?.Constraints ?? []);
  const nodes = tasks.flatMap(({ NodeID = '' }) => view.get('node', NodeID) ?? []);
  return nodes.filter((node) => !matchesConstraints(constraints, node)).length;
}

/** Describes the data that the services use now and will no longer see. A deployment deletes none of it. */
export function dataLeftBehind(view: View, stack: string, changes: readonly ServiceChange[]): string[] {
  const sites = stackVolumeSites(view, stack);
  const stillMounted = new Set(changes.flatMap(({ desired }) => writableMounts(desired?.Spec).map(sourceOf)));
  return changes.flatMap(({ name, live, desired }) => {
    if (live === undefined) return [];
    const next = desired?.Spec.TaskTemplate?.ContainerSpec?.Mounts ?? [];
    const unmounted = writableMounts(live.Spec).flatMap((mount) => {
      const copies = sites.filter(({ Name }) => Name === dataNameOf(mount));
      const data = sourceOf(mount) + onNodes(copies);
      const successor = next.find(({ Target }) => Target === mount.Target);
      if (successor !== undefined && sourceOf(successor) !== sourceOf(mount))
        return `${name}: ${mount.Target} changes from ${data} to ${sourceOf(successor)}, and the data is not copied`;
      const isAbandoned =
        (mount.Type === 'volume' || copies.length > 0) &&
        (!stillMounted.has(sourceOf(mount)) || (desired === undefined && isNamedAfterService(mount)));
      return isAbandoned ? `${name}: ${data} keeps its data, but the stack no longer uses it` : [];
    });
    return desired === undefined ? unmounted : [...unmounted, ...scaledDownData(live, desired.Spec, sites)];
  });
}

/** A service with fewer replicas no longer runs on every node that has one of its volumes. */
function scaledDownData(live: Service, spec: ServiceSpec, sites: readonly StackVolumeSite[]): string[] {
  const [before, after] = [desiredReplicas(live.Spec), desiredReplicas(spec)];
  if (isAutoscaled(spec)) return [];
  if (serviceModeKind(spec) !== 'replicated' || after >= before || writtenVolumes(spec).size === 0) return [];
  const own = sites.filter(({ Service, Slot }) => Service === spec.Name && Slot <= before);
  const copies = new Set(own.map(({ Name, NodeID }) => `${Name} ${NodeID}`));
  const volumes = writtenVolumes(spec).size;
  // The scheduler chooses which replicas stop, so only the number of copies is known.
  if (after === 0 || copies.size <= after * volumes) return [];
  return [`${spec.Name}: with fewer replicas, some of its volumes${onNodes(own)} are no longer used`];
}

function writableMounts(spec: ServiceSpec | undefined): Mount[] {
  const mounts = spec?.TaskTemplate?.ContainerSpec?.Mounts ?? [];
  return mounts.filter(({ Type, Source, ReadOnly }) => (Type === 'volume' || Type === 'bind') && Source && !ReadOnly);
}

function sourceOf({ Type, Source }: Mount): string {
  if (Type === 'bind') return `the host path ${Source}`;
  if (Type !== 'volume') return `a ${Type} mount`;
  return Source ? `the volume ${Source}` : 'an anonymous volume';
}

/** Another service gets another volume from the same template. */
function isNamedAfterService({ Source = '' }: Mount): boolean {
  return /\{\{[^{}]*\.Service\./.test(Source);
}

function onNodes(sites: ReadonlyArray<Pick<StackVolumeSite, 'Hostname'>>): string {
  const hostnames = [...new Set(sites.map(({ Hostname }) => Hostname))].sort();
  return hostnames.length === 0 ? '' : ` on ${formatList(hostnames)}`;
}

/** Describes the data of each service that a deployment changes: where it is, and whether it is backed up. */
export function describePlannedData(view: View, changes: readonly ServiceChange[]): string[] {
  return changes.flatMap(({ name, action, live, desired }) => {
    if (desired === undefined || action === 'none' || !hasVolumeRecords(view) || !hasRequiredData(desired.Spec))
      return [];
    const { Spec } = desired;
    const located = checkedSlots(Spec).map((slot) => locateReplica(view, { ID: live?.ID, Spec }, slot));
    const records = located.flatMap((data) => (data.kind === 'anywhere' ? [] : data.records));
    return dataMounts(Spec).map((mount) => {
      const copies = records.filter(({ Name }) => Name === dataNameOf(mount) || mount.Source?.includes('{{'));
      const place = located.length === 0 ? ' on each node' : onNodes(copies) || ' (new)';
      const isCovered = mount.Type === 'volume' || Spec.Labels?.['ruche.backup.command'] !== undefined;
      const isBackedUp =
        isCovered && Spec.Labels?.['ruche.backup.schedule'] !== undefined && view.count('backupRepository') > 0;
      const line = `${name}: ${mount.Target} is ${sourceOf(mount)}${place}, ${isBackedUp ? 'with' : 'without'} scheduled backups`;
      if (mount.Type === 'volume' && !implicitMounts(Spec).includes(mount)) return line;
      return `${line}; it ties the task to its node and makes updates stop-first, unless it is read-only or listed in the label ruche.volume.ignore`;
    });
  });
}

/** A service that something other than a deployment has created, changed or removed. */
export interface ManualChange {
  readonly name: string;
  readonly recorded: RevisionService | undefined;
  readonly live: Service | undefined;
}

/** Compares the live services with what the deployments have left. A failed one may have left parts of two revisions. */
export function manualChanges(view: View, stack: StoredStack): ManualChange[] {
  const { Number: latest, State } = latestRecord(stack);
  const hasFailed = State === 'failed' || State === 'rollback-failed';
  const numbers = [stack.Current, hasFailed ? latest : undefined].filter((number) => number !== undefined);
  const revisions = numbers.map(
    (number) => new Map(contentOf(view, stack, number).Services.map((each) => [nameOfSpec(each.Spec), each])),
  );
  if (revisions.length === 0) return [];
  const liveServices = servicesOfStack(view, stack.Spec.Name);
  const names = new Set([...revisions.flatMap((services) => [...services.keys()]), ...liveServices.keys()]);
  return [...names].flatMap((name) => {
    const live = liveServices.get(name);
    const versions = revisions.map((services) => services.get(name));
    // A first deployment that failed may not have reached this service.
    const mayBeAbsent = stack.Current === undefined || versions.includes(undefined);
    const isExpected = live === undefined ? mayBeAbsent : versions.some((each) => each && matches(live, each));
    return isExpected ? [] : { name, live, recorded: versions.find((each) => each !== undefined) };
  });
}

/** Returns a live service in the form of a revision's. */
export function asRevisionService({ Spec, Internal }: Service): RevisionService {
  const Pin = pinOf(Internal.Image);
  return { Spec, DependsOn: [], ...(Pin && { Pin }) };
}
