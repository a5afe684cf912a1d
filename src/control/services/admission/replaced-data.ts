/** Keeps a path from losing its data because its mount gets another source, as when a volume is renamed. */

import { formatList } from '../../../base/index.ts';
import {
  COMMAND,
  commandOf,
  databaseMountOf,
  databaseOf,
  dataNameOf,
  findDataObstacle,
  formatServer,
  isIgnoredMount,
  type Mount,
  networkVolumeMounts,
  potentialDataMounts,
  projectDirectories,
  type Remedy,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  VOLUME_NAME,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import {
  hasRun,
  hostnameOfData,
  implicitMounts,
  isLeftBehind,
  mayHaveData,
  mountsOf,
  servicesOfRecord,
  targetOf,
} from '../../volumes/records/index.ts';
import { isReturn } from './origin.ts';
import { earlierSpec, type ProposedWrite, type Violation } from './rule.ts';

/** The mounts of one piece of data, before and after a write. */
interface Replacement {
  readonly live: ServiceSpec;
  readonly spec: ServiceSpec;
  readonly mount: Mount;
  readonly successor: Mount;
}

/** Finds the paths with data that would start empty, or on older data. Removing a mount is no such case, because nothing starts on it. */
export function replacedData(write: ProposedWrite): Violation[] {
  const { view, origin, live, spec, plan } = write;
  const earlier = earlierSpec(write);
  if (earlier === undefined || plan?.allowsEmptyVolumes) return [];
  const networkMounts = networkVolumeMounts(earlier);
  // The volumes of a removed service may have been deleted since, which only the record of a local one shows.
  const isInUse = (mount: Mount) =>
    copiesOf(view, mount).length > 0 || (live === undefined ? networkMounts.includes(mount) : hasWritten(view, live));
  return [...potentialDataMounts(earlier), ...networkMounts].flatMap((mount) => {
    const path = targetOf(mount);
    const atPath = mountsOf(spec).find((other) => targetOf(other) === path);
    const successor = atPath ?? (mount === databaseMountOf(earlier) ? declaredDatabaseMount(spec) : undefined);
    if (successor === undefined || hasSameData(mount, successor) || !isInUse(mount)) return [];
    const isOtherSource = sourceOf(successor) !== sourceOf(mount);
    const isFilled = isOtherSource && isPrepared(view, successor) && !plan?.emptyPaths.has(dataNameOf(successor));
    if (isFilled || isIgnoredMount(spec, successor)) return [];

    const change = describeReplacement(view, { live: earlier, spec, mount, successor });
    const optOut = plan
      ? 'To start without that data, deploy with --allow-empty-volumes'
      : `Deploy the project with "${COMMAND.deploy}". To run without that data, first remove the mount in an update of its own`;
    const keep = (next: ServiceSpec) => withMount(next, mount);
    // The volume of a project's directory comes with labels and files of its own revision.
    const isOfProject = isProjectDirectory(earlier, mount) || isProjectDirectory(spec, successor);
    return {
      code: 'data-at-risk',
      problem: isReturn(origin) ? change : `${change}\n    ${optOut}`,
      accept: `data:${spec.Name}`,
      ...(atPath !== undefined && !isOfProject && { keep }),
      keptNote: `${path} keeps ${sourceOf(mount)}, which has its newest data`,
    };
  });
}

/** A new major version of a database may have its data at another path. If the file mounts nothing there, `planDatabases` refuses. */
function declaredDatabaseMount(spec: ServiceSpec): Mount | undefined {
  const mount = databaseMountOf(spec);
  return mount !== undefined && implicitMounts(spec).includes(mount) ? undefined : mount;
}

export function hasSameData(a: Mount, b: Mount): boolean {
  return sourceOf(a) === sourceOf(b) && (a.VolumeOptions?.Subpath ?? '') === (b.VolumeOptions?.Subpath ?? '');
}

/** Returns a phrase such as `the volume shop_data`. */
export function sourceOf(mount: Mount): string {
  const { Type, Source } = mount;
  if (Type === 'bind') return `the host path ${dataNameOf(mount)}`;
  if (Type !== 'volume') return `a ${Type} mount`;
  return Source ? `the volume ${Source}` : 'an anonymous volume';
}

/** Says what a path has after its mount has changed, and how the user can take the data along. */
export function describeReplacement(view: View, replacement: Replacement): string {
  const { mount, successor } = replacement;
  const data = withNodes(view, mount);
  if (sourceOf(successor) === sourceOf(mount))
    return `${mount.Target} changes to another directory of ${data}, and the data is not copied`;
  return `${mount.Target} changes from ${data} to ${describeSuccessor(view, replacement)}`;
}

function describeSuccessor(view: View, replacement: Replacement): string {
  const { live, spec, mount, successor } = replacement;
  if (isPrepared(view, successor)) return `the data that is already in ${withNodes(view, successor)}`;
  const hasOlderData = copiesOf(view, successor).length > 0;
  const outcome = hasOlderData
    ? `the older data in ${withNodes(view, successor)}`
    : `${sourceOf(successor)}, and the data is not copied`;
  const [before, after] = [databaseOf(live), databaseOf(spec)];
  if (before && after && mount === databaseMountOf(live) && findDataObstacle(after, before)) {
    const Service = spec.Name ?? '';
    const stop = commandOf({ Kind: 'scale-to-zero', Service });
    const dump = commandOf({ Kind: 'dump-database', Service });
    return `${outcome}; ${formatServer(after)} cannot open those files, so first run "${stop}" and "${dump}", and then restore that dump`;
  }
  const moved = mountsOf(spec).find((other) => hasSameData(mount, other));
  if (moved !== undefined)
    return `${outcome}; its data is in ${sourceOf(mount)} at ${targetOf(moved)}; mount that at ${targetOf(successor)} instead`;
  const commands = copyCommands(view, replacement, !hasOlderData);
  const purpose = hasOlderData ? 'only to replace that with the current data' : 'to take it along';
  return commands === undefined ? outcome : `${outcome}; ${purpose}, first run: ${commands}`;
}

/**
 * Returns the commands that copy one volume into another, if both are whole volumes on one node. They stop the writers first,
 * and the deployment starts them again.
 */
function copyCommands(view: View, { spec, mount, successor }: Replacement, isNew: boolean): string | undefined {
  const [copy, ...otherCopies] = copiesOf(view, mount);
  if (copy === undefined || otherCopies.length > 0) return undefined;
  if (!isWholeVolume(mount) || !isWholeVolume(successor)) return undefined;
  const writers = servicesOfRecord(view, copy).flatMap(({ Spec }) => Spec.Name ?? []);
  const [From, Volume] = [dataNameOf(mount), dataNameOf(successor)];
  const Stack = spec.Labels?.[STACK_LABEL];
  const isOwned = isNew && Stack !== undefined && successor.VolumeOptions?.Labels?.[STACK_LABEL] === Stack;
  const steps: Remedy[] = [
    { Kind: 'export-volume', Volume: From },
    { Kind: 'import-volume', Volume, From, Node: hostnameOfData(view, copy), ...(isOwned && { Stack }) },
  ];
  if (writers.length > 0) steps.unshift({ Kind: 'stop-services', Services: writers.sort() });
  return steps.map(commandOf).join(' && ');
}

function isWholeVolume({ Type, Source = '', VolumeOptions: { Subpath, DriverConfig } = {} }: Mount): boolean {
  const isLocal = !DriverConfig?.Options && (DriverConfig?.Name ?? 'local') === 'local';
  return Type === 'volume' && VOLUME_NAME.test(Source) && !Subpath && isLocal;
}

function copiesOf(view: View, mount: Mount): VolumeRecord[] {
  const records = [...view.find('volumeRecord', 'volume', dataNameOf(mount))];
  return records.filter((record) => mayHaveData(view, record) && !isLeftBehind(record));
}

/** Network volumes, names with a template and the volumes of an adopted stack have no record under that name. */
function hasWritten(view: View, { ID }: Service): boolean {
  return (
    [...view.find('volumeRecord', 'service', ID)].some((record) => mayHaveData(view, record)) ||
    [...view.tasksOfService(ID)].some(hasRun)
  );
}

/** An import or a restore clears `Released`. Otherwise, the data may be what an empty database has left in an earlier attempt. */
function isPrepared(view: View, mount: Mount): boolean {
  return copiesOf(view, mount).some(({ Claims, Released }) => Claims.length > 0 || Released === undefined);
}

function withNodes(view: View, mount: Mount): string {
  const hostnames = [...new Set(copiesOf(view, mount).map((copy) => hostnameOfData(view, copy)))].sort();
  return hostnames.length === 0 ? sourceOf(mount) : `${sourceOf(mount)} on ${formatList(hostnames)}`;
}

function isProjectDirectory({ TaskTemplate }: ServiceSpec, { Source }: Mount): boolean {
  return projectDirectories(TaskTemplate).some(({ Volume }) => Volume === Source);
}

function withMount(spec: ServiceSpec, mount: Mount): ServiceSpec {
  const Mounts = mountsOf(spec).map((other) => (targetOf(other) === targetOf(mount) ? mount : other));
  const ContainerSpec = { ...spec.TaskTemplate?.ContainerSpec, Mounts };
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } };
}
