/** Guards the data of a service against an update that has no plan, such as one from the docker CLI. */
import {
  COMMAND,
  canBackUp,
  DATABASE_CHECK_LABEL,
  DATABASE_DIRECTORY_LABEL,
  DATABASE_SERVER_LABEL,
  databaseMountOf,
  databaseOf,
  describeSharedDatabase,
  hasOneReplica,
  imageReferenceOf,
  isIgnoredMount,
  OFF,
  potentialDataMounts,
  projectDirectories,
  protectionLabels,
  type Service,
  type ServiceSpec,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { mountsOf, sharesDataWhenScaled, targetOf, withSharedData } from '../../volumes/records/index.ts';

/** A deployment derives these from `x-ruche`. Without them, the snapshots of a stack would show different instants. */
const GROUP_LABELS = ['ruche.placement.with', 'ruche.placement.node'];

/**
 * Returns `next` with the labels that protect the data of `current`, unless it sets them to `off`. `docker stack
 * deploy` replaces all labels, and knows nothing of `x-ruche`. Returns `next` itself if none is missing.
 */
export function keepProtection(next: ServiceSpec, current: ServiceSpec): ServiceSpec {
  const { standby, snapshots, backup } = protectionLabels;
  const hasVolumes = potentialDataMounts(next).some(({ Type }) => Type === 'volume');
  const endsGroup = next.Labels?.[snapshots] === OFF;
  const isDropped = (label: string) => next.Labels?.[label] === undefined && (current.Labels?.[label] ?? OFF) !== OFF;
  const ofVolumes = hasVolumes && !endsGroup ? [standby, snapshots].filter(isDropped) : [];
  const ofBackups = canBackUp(next) ? [backup].filter(isDropped) : [];
  const kept = [...ofVolumes, ...ofBackups, ...(ofVolumes.length > 0 ? GROUP_LABELS.filter(isDropped) : [])];
  if (kept.length === 0) return next;
  const labels = Object.entries(current.Labels ?? {}).filter(([label]) => kept.includes(label));
  return { ...next, Labels: { ...next.Labels, ...Object.fromEntries(labels) } };
}

/**
 * Returns the labels of the database that a deployment has recognized in `live`, for a spec whose image has not been read.
 * That is probably still the image of a database. Another image may have any version, though.
 */
export function earlierDatabaseLabels(
  spec: ServiceSpec,
  live: ServiceSpec | undefined,
): Readonly<Record<string, string>> | undefined {
  if (live?.Labels?.[DATABASE_DIRECTORY_LABEL] === undefined) return undefined;
  const recorded = [DATABASE_DIRECTORY_LABEL, DATABASE_SERVER_LABEL, DATABASE_CHECK_LABEL];
  const labels = Object.fromEntries(Object.entries(live.Labels).filter(([label]) => recorded.includes(label)));
  const { name } = databaseOf(live) ?? {};
  const isSameImage = imageReferenceOf(spec) === imageReferenceOf(live);
  return isSameImage || name === undefined ? labels : { ...labels, [DATABASE_SERVER_LABEL]: name };
}

/**
 * Returns `next` with the labels of the database in `current`, which its dumps, its restores and the checks of its node
 * need. Returns `next` itself if none is missing.
 */
export function keepDatabase(next: ServiceSpec, current: ServiceSpec): ServiceSpec {
  const labels = Object.entries(earlierDatabaseLabels(next, current) ?? {});
  const dropped = labels.filter(([label]) => next.Labels?.[label] === undefined);
  return dropped.length === 0 ? next : { ...next, Labels: { ...next.Labels, ...Object.fromEntries(dropped) } };
}

/**
 * A deployment keeps a directory such as `./uploads` in a volume. The docker CLI sends the same line as a path on its own
 * machine, which does not have that data.
 *
 * @throws {RucheError} `volume-refused` if an update mounts a host path in place of such a volume.
 */
export function refuseReplacedDirectory(current: ServiceSpec, next: ServiceSpec): void {
  const binds = mountsOf(next).filter((mount) => mount.Type === 'bind' && !isIgnoredMount(next, mount));
  for (const { Kind, Path, Volume } of projectDirectories(current.TaskTemplate)) {
    const targets = mountsOf(current)
      .filter(({ Source }) => Source === Volume)
      .map(targetOf);
    const bind = binds.find((mount) => targets.includes(targetOf(mount)));
    if (Kind !== 'data' || bind === undefined) continue;
    const problem = `the data of ${Path} is in the volume ${Volume}, and not in the host path ${bind.Source}`;
    const optOut = `to run without that data, list ${bind.Target} in the label ruche.volume.ignore`;
    const reason = `${next.Name}: ${problem}; deploy the project with "${COMMAND.deploy}", or, ${optOut}`;
    throw controlError('volume-refused', { reason });
  }
}

/** Names the protection that a service keeps although the requested spec lacks it. */
export function keptProtectionWarnings(requested: ServiceSpec, stored: ServiceSpec): string[] {
  return Object.values(protectionLabels)
    .filter((label) => requested.Labels?.[label] === undefined && stored.Labels?.[label] !== undefined)
    .map((label) => `the service keeps its label ${label}: to end that protection, set the label to ${OFF}`);
}

/**
 * Returns the next spec of a service. If it adds replicas to a deployed service with data, they share that data.
 *
 * @throws {RucheError} `volume-refused` if they are servers of a database.
 */
export function shareWithAddedReplicas(view: View, service: Service, next: ServiceSpec): ServiceSpec {
  if (!hasOneReplica(service.Spec) || hasOneReplica(next)) return next;
  const asOneReplica = { ...service, Spec: { ...next, Mode: service.Spec.Mode ?? {} } };
  const spec = sharesDataWhenScaled(view, asOneReplica) ? withSharedData(next) : next;
  const corruption = describeSharedDatabase(spec);
  if (corruption !== undefined) throw controlError('volume-refused', { reason: `${spec.Name}: ${corruption}` });
  return spec;
}

/** @throws {RucheError} `volume-refused` if an update makes the old and the new server of a database overlap. */
export function refuseDatabaseOverlap(current: ServiceSpec, next: ServiceSpec): void {
  const mount = databaseMountOf(next);
  const keys = ['UpdateConfig', 'RollbackConfig'] as const;
  const isNewOverlap = keys.some((key) => next[key]?.Order === 'start-first' && current[key]?.Order !== 'start-first');
  if (!isNewOverlap || !mount?.Source || mount.ReadOnly) return;
  const reason = `${next.Name}: with the order start-first, two database servers would open ${mount.Target} at once, which corrupts the data; if it is no database, set the label ruche.database to "off"`;
  throw controlError('volume-refused', { reason });
}
