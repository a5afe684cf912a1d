/**
 * Describes for a plan what a deployment does to tasks and to data, and what was changed outside deployments. A volume
 * record is the entry in the cluster's store that tracks which node has the current data of a volume.
 *
 * A group is a set of services that must run on one node, with their volumes there.
 */

import { compareText, formatList, trueFirst } from '../../../../../base/index.ts';
import {
  archivedMounts,
  type DataUpgrade,
  dataMounts,
  dataNameOf,
  desiredReplicas,
  equalCanonical,
  hasBackupSchedule,
  hasDump,
  hasRequiredData,
  hasSnapshots,
  hasStandby,
  isAutoscaled,
  isJob,
  isOverlappingData,
  isWithinPath,
  type Mount,
  matchesConstraints,
  parseConstraints,
  projectDirectories,
  type RevisionService,
  type Service,
  type ServiceSpec,
  type StackVolumeLocation,
  type StoredStack,
  serviceModeKind,
  snapshotMounts,
  type Task,
  type VolumeRecord,
  withAutoscaledReplicas,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { staysCompleted } from '../../../../replicas/state/index.ts';
import { isLive, mayRunGlobal, slotKeyOf } from '../../../../replicas/tasks/index.ts';
import { StagedView } from '../../../../runtime/staged-view.ts';
import { describeReplacement, hasSameData, sourceOf } from '../../../../services/admission/index.ts';
import { implicitMounts, locateReplica, mountsOf, targetOf } from '../../../../volumes/records/index.ts';
import { matches, type ServiceChange } from '../../revisions/compare.ts';
import { declaredServices } from '../../revisions/declared-specs.ts';
import { contentOf, latestRecord, nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import { checkedSlots, stackVolumeLocations } from '../../revisions/stack-volumes.ts';
import { predecessorsOf, writtenVolumes } from '../../revisions/volume-handover.ts';

/** The numbers of replicas that are added, that get a new task, and that are removed. A job only starts tasks. */
export interface TaskEffects {
  readonly started: number;
  readonly replaced: number;
  readonly stopped: number;
}

export function taskEffects(view: View, { action, startsTasks, live, desired, move }: ServiceChange): TaskEffects {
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
  // Count the tasks that must move to another node. A global task cannot move: a node that is no longer eligible only
  // loses its task.
  const misplaced = desired.Spec.Mode?.Global ? 0 : countMisplaced(view, replicas, desired.Spec);
  const replaced = startsTasks ? kept : Math.min(kept, misplaced + (move?.tasks ?? 0));
  const hasCompleted = !startsTasks && live !== undefined && staysCompleted(view, live, desired);
  const present = hasCompleted ? Math.min(target, Math.max(kept, desiredReplicas(live.Spec))) : kept;
  return { started: target - present, replaced, stopped: replicas.length - kept };
}

/**
 * Reports whether a service's tasks are replaced only to move them to the node of their group. The old task then stops
 * first, whatever the update policy says.
 */
export function onlyMoves({ move, startsTasks }: ServiceChange): boolean {
  return move !== undefined && !startsTasks;
}

/** Returns the number of replicas that a service has after its deployment. */
export function replicasAfter(view: View, live: Service | undefined, desired: RevisionService): number {
  const Spec = withAutoscaledReplicas(desired.Spec, desiredReplicas((live ?? desired).Spec));
  if (!serviceModeKind(Spec).startsWith('global')) return desiredReplicas(Spec);
  return [...view.list('node')].filter((node) => mayRunGlobal({ Spec }, node)).length;
}

function countMisplaced(view: View, tasks: readonly Task[], spec: ServiceSpec): number {
  const constraints = parseConstraints(spec.TaskTemplate?.Placement?.Constraints ?? []);
  const nodes = tasks.flatMap(({ NodeID = '' }) => view.get('node', NodeID) ?? []);
  return nodes.filter((node) => !matchesConstraints(constraints, node)).length;
}

/**
 * Describes the data that the services use now and will no longer see. A deployment deletes none of it.
 *
 * @param view The store with the records that the deployment creates for existing volumes.
 */
export function dataLeftBehind(
  view: View,
  stack: string,
  changes: readonly ServiceChange[],
  upgrades: readonly DataUpgrade[],
): string[] {
  const locations = stackVolumeLocations(view, stack);
  const stillMounted = new Set(changes.flatMap(({ desired }) => writableMounts(desired?.Spec).map(sourceOf)));
  const unmounted = changes.flatMap((change) => {
    const { name, live, desired } = change;
    if (live === undefined) return [];
    const next = desired?.Spec.TaskTemplate?.ContainerSpec?.Mounts ?? [];
    // An upgrade takes the data along to its new path.
    const isUpgraded = (mount: Mount) =>
      upgrades.some(({ Service, Volume }) => Service === name && Volume === dataNameOf(mount));
    const mounts = writableMounts(live.Spec).filter((mount) => !isUpgraded(mount));
    return mounts.flatMap((mount) => {
      const copies = locations.filter(({ Name }) => Name === dataNameOf(mount));
      const data = sourceOf(mount) + onNodes(copies);
      const successor = next.find((other) => targetOf(other) === targetOf(mount));
      if (desired !== undefined && successor !== undefined && !hasSameData(successor, mount))
        return `${name}: ${describeReplacement(view, { live: live.Spec, spec: desired.Spec, mount, successor })}`;
      const isNewTarget = (other: Mount) => !mountsOf(live.Spec).some((old) => targetOf(old) === targetOf(other));
      const moved = next.find((other) => hasSameData(other, mount) && isNewTarget(other));
      if (successor === undefined && moved !== undefined && copies.length > 0)
        return `${name}: ${data} moves from ${mount.Target} to ${moved.Target}, so the service must be set up for that path; ${mount.Target} no longer has the data`;
      const isAbandoned =
        (mount.Type === 'volume' || copies.length > 0) &&
        (!stillMounted.has(sourceOf(mount)) || (desired === undefined && isNamedAfterService(mount)));
      return isAbandoned ? `${name}: ${data} keeps its data, but the stack no longer uses it` : [];
    });
  });
  return [...unmounted, ...changes.flatMap((change) => scaledDownData(change, changes, locations))];
}

/**
 * Warns if a service will have fewer replicas than there are copies of its data, including copies that it takes over
 * from other services.
 */
function scaledDownData(
  change: ServiceChange,
  changes: readonly ServiceChange[],
  locations: readonly StackVolumeLocation[],
): string[] {
  const spec = change.desired?.Spec;
  if (spec === undefined || serviceModeKind(spec) !== 'replicated' || isAutoscaled(spec)) return [];
  const after = desiredReplicas(spec);
  if (after === 0 || writtenVolumes(spec).size === 0) return [];
  return [change, ...predecessorsOf(change, changes)].flatMap(({ name, action, live }) => {
    if (live === undefined) return [];
    const before = desiredReplicas(live.Spec);
    if (name === change.name && action !== 'replace' && before > 0 && after >= before) return [];
    const own = locations.filter(({ Service }) => Service === name);
    const copies = new Set(own.map(({ Name, NodeID }) => `${Name} ${NodeID}`));
    // The scheduler chooses which replicas stop, so only the number of copies is known.
    if (copies.size <= after * writtenVolumes(live.Spec).size) return [];
    const names = formatList([...new Set(own.map(({ Name }) => Name))].sort());
    return `${spec.Name}: with fewer replicas, some of its volumes${onNodes(own)} are no longer used (${names})`;
  });
}

/**
 * Describes the data that stays mounted, but is hidden.
 *
 * @param view The store with the records that the deployment creates for existing volumes.
 */
export function dataAtRisk(view: View, changes: readonly ServiceChange[]): string[] {
  return changes.flatMap((change) => hiddenData(view, change));
}

/**
 * Warns of files that a new mount will hide. A new image can declare a `VOLUME` at a path that has been part of another
 * volume.
 */
function hiddenData(view: View, change: ServiceChange): string[] {
  const { name, live, desired } = change;
  return implicitMounts(desired?.Spec).flatMap((mount) => {
    const path = targetOf(mount);
    const [record] = view.find('volumeRecord', 'volume', dataNameOf(mount));
    const before = writableMounts(live?.Spec);
    if (record !== undefined || before.some((other) => targetOf(other) === path)) return [];
    const parent = before.find((other) => isWithinPath(path, targetOf(other)));
    if (parent === undefined) return [];
    return `${name}: ${path} becomes a volume of its own, which hides the files that ${sourceOf(parent)} has there; to keep using them, mount that directory at exactly this path`;
  });
}

/** Returns the existing data that the replicas of a service will get. */
export function plannedRecords(view: View, { action, live, desired }: ServiceChange): VolumeRecord[] {
  if (desired === undefined) return [];
  const service = { ID: action === 'replace' ? undefined : live?.ID, Spec: desired.Spec };
  const located = checkedSlots(desired.Spec).map((slot) => locateReplica(view, service, slot));
  return located.flatMap((data) => (data.kind === 'anywhere' ? [] : data.records));
}

function writableMounts(spec: ServiceSpec | undefined): Mount[] {
  const mounts = spec?.TaskTemplate?.ContainerSpec?.Mounts ?? [];
  return mounts.filter(({ Type, Source, ReadOnly }) => (Type === 'volume' || Type === 'bind') && Source && !ReadOnly);
}

/**
 * Reports whether a volume's name is a template such as `{{.Service.Name}}`, which gives each service its own volume.
 */
function isNamedAfterService({ Source = '' }: Mount): boolean {
  return /\{\{[^{}]*\.Service\./.test(Source);
}

function onNodes(locations: ReadonlyArray<Pick<StackVolumeLocation, 'Hostname'>>): string {
  const hostnames = [...new Set(locations.map(({ Hostname }) => Hostname))].sort();
  return hostnames.length === 0 ? '' : ` on ${formatList(hostnames)}`;
}

/** Says where the data of each service is, and whether it is backed up, unless the deployment leaves both as they are. */
export function describePlannedData(view: View, changes: readonly ServiceChange[]): string[] {
  const afterRemovals = new StagedView(view);
  for (const { action, live } of changes)
    if (live !== undefined && (action === 'remove' || action === 'replace'))
      afterRemovals.add({ preconditions: [], changes: [{ kind: 'remove', table: 'service', id: live.ID }] });
  return changes.flatMap((change) => {
    const { action, live, desired } = change;
    if (desired === undefined || action === 'none' || !hasRequiredData(desired.Spec)) return [];
    const records = plannedRecords(afterRemovals, change);
    const others = changes.flatMap((other) => (other === change ? [] : (other.desired?.Spec ?? [])));
    const lines = describeData(view, desired.Spec, records, others);
    const hasSameCopies =
      live !== undefined && hasRequiredData(live.Spec) && equalCanonical(live.Spec.Mode, desired.Spec.Mode);
    const known = hasSameCopies ? describeData(view, live.Spec, records, others) : [];
    return lines.filter((line) => !known.includes(line));
  });
}

/**
 * Reports whether another service speaks for the data of a mount. A job often shares a volume with the service whose
 * backups save it, and a line for each would contradict the other.
 */
function isDescribedByOther(spec: ServiceSpec, mount: Mount, others: readonly ServiceSpec[]): boolean {
  if (isNamedAfterService(mount)) return false;
  const isSameData = (other: Mount) => dataNameOf(other) === dataNameOf(mount);
  const sharers = [spec, ...others].filter((each) => hasRequiredData(each) && dataMounts(each).some(isSameData));
  const [first] = sharers.toSorted(
    (a, b) =>
      trueFirst(hasBackupSchedule(a), hasBackupSchedule(b)) ||
      trueFirst(!isJob(a), !isJob(b)) ||
      compareText(nameOfSpec(a), nameOfSpec(b)),
  );
  return first !== spec;
}

/** Returns one line for each kind of protection that the mounts of a service have. */
function describeData(
  view: View,
  spec: ServiceSpec,
  records: ReturnType<typeof plannedRecords>,
  others: readonly ServiceSpec[],
): string[] {
  const hasSchedule = hasBackupSchedule(spec);
  const isScheduled = hasSchedule && view.count('backupRepository') > 0;
  const cause = hasSchedule && !isScheduled ? ' until the cluster has a backup repository' : '';
  const describeMount = (mount: Mount) => {
    const copies = records.filter(
      ({ Name }) => isOverlappingData(Name, dataNameOf(mount)) || mount.Source?.includes('{{'),
    );
    const place = checkedSlots(spec).length === 0 ? ' on each node' : onNodes(copies) || ' (new)';
    return `${mount.Target} is ${sourceOf(mount)}${place}`;
  };
  const isDeclaredVolume = (mount: Mount) =>
    mount.Type === 'volume' &&
    !projectDirectories(spec.TaskTemplate).some(({ Volume }) => Volume === mount.Source) &&
    !implicitMounts(spec).includes(mount);
  const archived = archivedMounts(spec, others);
  const describeBackups = (mount: Mount) => {
    if (isScheduled && archived.includes(mount)) return 'with scheduled backups';
    return isScheduled && hasDump(spec)
      ? 'with scheduled backups of only its dump'
      : `without scheduled backups${cause}`;
  };
  const pooled = snapshotMounts(spec);
  const describeProtection = (mount: Mount) => {
    if (!pooled.includes(mount)) return describeBackups(mount);
    const copies = [hasStandby(spec) && 'a standby', hasSnapshots(spec) && 'snapshots'].filter(
      (copy) => copy !== false,
    );
    return copies.length === 0 ? describeBackups(mount) : `with ${copies.join(' and ')}, and ${describeBackups(mount)}`;
  };
  const own = dataMounts(spec).filter((mount) => !isDescribedByOther(spec, mount, others));
  return Array.from(Map.groupBy(own, describeProtection), ([protection, mounts]) => {
    const line = `${spec.Name}: ${mounts.map(describeMount).join(', ')}, ${protection}`;
    if (mounts.every(isDeclaredVolume)) return line;
    return `${line}; a mount ties the task to its node and makes updates stop-first, unless it is read-only or listed in the label ruche.volume.ignore`;
  });
}

/** A service that something other than a deployment has created, changed or removed. */
export interface ManualChange {
  readonly name: string;
  readonly recorded: RevisionService | undefined;
  readonly live: Service | undefined;
}

/**
 * Compares the live services with what the deployments have left. A failed or unfinished one may have left
 * parts of two revisions.
 */
export function manualChanges(view: View, stack: StoredStack): ManualChange[] {
  const { Number: latest, State } = latestRecord(stack);
  const isComplete = State === 'succeeded' || State === 'rolled-back';
  const numbers = [stack.Current, isComplete ? undefined : latest].filter((number) => number !== undefined);
  const revisions = numbers.map((number) => expectedServices(view, stack, number));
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

/** A change of variables only passes manual changes on. What a rollback keeps was its own decision, and is none. */
function expectedServices(view: View, stack: StoredStack, number: number): Map<string, RevisionService> {
  const content = contentOf(view, stack, number);
  const isRollback = stack.History.some((record) => record.Number === number && record.Origin === 'rollback');
  if (!isRollback) return declaredServices(content);
  return new Map(content.Services.map((service) => [nameOfSpec(service.Spec), service]));
}
