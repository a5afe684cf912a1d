/** Refuses an image that cannot open the data of its database, and plans the upgrades that a user has requested. */
import {
  advise,
  type DatabaseServer,
  type DataUpgrade,
  databaseMountOf,
  databaseOf,
  dataNameOf,
  describeVolumes,
  type Explanation,
  equalCanonical,
  findDataObstacle,
  findSkippedRelease,
  formatServer,
  hasOneReplica,
  isPlainVolume,
  isWithinPath,
  labelValue,
  type Mount,
  mountAbove,
  type NodeId,
  normalPath,
  type RecognizedDatabase,
  replicatesItself,
  type Service,
  type ServiceSpec,
  type VolumeReference,
  volumesOfSnapshot,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { isKnownToRun, isOutdated } from '../../../../replicas/tasks/index.ts';
import { type Finding, finding, warning } from '../../../../runtime/write-context.ts';
import { implicitMounts, locateReplica, mountsOf, targetOf } from '../../../../volumes/records/index.ts';
import type { ServiceChange } from '../../revisions/compare.ts';
import type { ProposedRevision } from '../proposed-revision.ts';

/** The official images of PostgreSQL had their data here before version 18. */
const OLD_POSTGRES_PATH = '/var/lib/postgresql/data';
const POSTGRES_HOME = '/var/lib/postgresql';
const VERSIONED_PATH = /^\/var\/lib\/postgresql\/\d+\/docker$/;

/** A mount in which a node must search for data directories. */
export interface DatabaseQuery {
  readonly service: string;
  readonly nodeId: NodeId;
  readonly volume: VolumeReference;
  readonly subpath: string;
  /** The mount's path in the new container. */
  readonly target: string;
  /** The directories to examine besides the usual ones, relative to the mount. */
  readonly paths: readonly string[];
}

/** A data directory in one of the mounts of a service. */
export interface FoundDatabase {
  readonly service: string;
  /** Its path in the new container. */
  readonly directory: string;
  /** The server that has written it. */
  readonly server: DatabaseServer;
}

export interface DatabaseInputs {
  /** The server in the new image of each service that `changedDatabases` has returned, by the service's name. */
  readonly servers: ReadonlyMap<string, RecognizedDatabase>;
  readonly found: readonly FoundDatabase[];
  /** The services whose data could not be read, each with the cause. `found` may lack any of their directories. */
  readonly unread: ReadonlyMap<string, string>;
}

/** A change that starts a task with the revision's spec. */
export type DatabaseChange = ServiceChange & { readonly desired: NonNullable<ServiceChange['desired']> };

/** Returns the changes after which a database may meet data that it has not opened before. */
export function changedDatabases(
  { restores = [] }: ProposedRevision,
  changes: readonly ServiceChange[],
): DatabaseChange[] {
  const restored = restores.flatMap(volumesOfSnapshot);
  return changes.flatMap((change) => {
    const { live, desired, startsTasks } = change;
    if (desired === undefined || !startsTasks) return [];
    const [before, after] = [databaseOf(live?.Spec ?? {}), databaseOf(desired.Spec)];
    if ((after ?? before) === undefined) return [];
    const [oldMount, newMount] = [databaseMountOf(live?.Spec ?? {}), databaseMountOf(desired.Spec)];
    if (equalCanonical(before, after) && equalCanonical(oldMount, newMount)) return [];
    const mount = newMount ?? oldMount;
    return mount !== undefined && restored.includes(dataNameOf(mount)) ? [] : { ...change, desired };
  });
}

/** Returns the mounts in which a server has its data, or would overlook it. */
function candidateMounts(
  { live, desired: { Spec: spec } }: DatabaseChange,
  { directory }: RecognizedDatabase,
): Mount[] {
  const own = mountAbove(mountsOf(spec), directory);
  const former = databaseMountOf(live?.Spec ?? {});
  // A file that names a volume for the data directory has chosen it, even if it also mounts the former one.
  const isChosen = own !== undefined && !implicitMounts(spec).includes(own);
  const isMoved = (mount: Mount) => former !== undefined && dataNameOf(mount) === dataNameOf(former);
  const isOverlooked = (mount: Mount) => {
    if (VERSIONED_PATH.test(directory) && targetOf(mount) === OLD_POSTGRES_PATH) return true;
    return !isChosen && (isMoved(mount) || isWithinPath(directory, targetOf(mount)));
  };
  return mountsOf(spec).filter((mount) => mount.Source && (mount === own || isOverlooked(mount)));
}

/** Returns the path of a directory inside a mount, such as `/` or `/pgdata`. */
const pathIn = (mount: Mount, directory: string) => normalPath(directory.slice(targetOf(mount).length));

/** Returns the path at which the running version has its data, in the container of the next one. */
function liveDirectoryIn(mount: Mount, live: Service | undefined): string | undefined {
  const before = databaseOf(live?.Spec ?? {});
  const old = databaseMountOf(live?.Spec ?? {});
  if (before === undefined || old === undefined || dataNameOf(old) !== dataNameOf(mount)) return undefined;
  if (old.VolumeOptions?.Subpath !== mount.VolumeOptions?.Subpath) return undefined;
  return normalPath(targetOf(mount) + pathIn(old, before.directory));
}

export function databaseQueries(
  { view, viewBeforeMoves = view }: ProposedRevision,
  change: DatabaseChange,
  server: RecognizedDatabase,
): DatabaseQuery[] {
  const { name, live, desired } = change;
  const data = locateReplica(viewBeforeMoves, { ID: live?.ID, Spec: desired.Spec }, 1);
  const records = data.kind === 'anywhere' ? [] : data.records;
  return candidateMounts(change, server).flatMap((mount) => {
    const record = records.find(({ Name }) => Name === dataNameOf(mount).replaceAll(/\{\{ ?\.Task\.Slot ?\}\}/g, '1'));
    if (record === undefined || record.IsShared) return [];
    const target = targetOf(mount);
    const directories = [server.directory, liveDirectoryIn(mount, live) ?? target];
    const paths = directories.filter((each) => isWithinPath(each, target)).map((each) => `.${pathIn(mount, each)}`);
    const volume = { Name: record.Name, Labels: mount.VolumeOptions?.Labels ?? {} };
    return { service: name, nodeId: record.NodeID, volume, subpath: mount.VolumeOptions?.Subpath ?? '', target, paths };
  });
}

function isRunning(view: View, live: Service | undefined): live is Service {
  const tasks = live === undefined ? [] : [...view.tasksOfService(live.ID)];
  return live !== undefined && tasks.some((task) => isKnownToRun(view, task) && !isOutdated(view, live, task));
}

/**
 * Returns the data that the running server has opened. This covers storage that no node can read, and MariaDB, which
 * does not record each release that has changed its files.
 */
function openedData(view: View, change: DatabaseChange, server: RecognizedDatabase): FoundDatabase[] {
  const { name, live } = change;
  const running = databaseOf(live?.Spec ?? {});
  if (running?.version === undefined || !isRunning(view, live)) return [];
  const directories = candidateMounts(change, server).flatMap((mount) => liveDirectoryIn(mount, live) ?? []);
  return directories.map((directory) => ({ service: name, directory, server: running }));
}

interface Subject extends DatabaseChange {
  readonly proposed: ProposedRevision;
  readonly server: RecognizedDatabase;
  readonly isRequested: boolean;
}

type Outcome = { readonly upgrade?: DataUpgrade; readonly findings: readonly Finding[] };

/**
 * Compares each changed database with its data, once the caller has examined that.
 *
 * @param requested The names of the services for which the user has given `--upgrade-data`.
 */
export function planDatabases(
  proposed: ProposedRevision,
  changes: readonly ServiceChange[],
  inputs: DatabaseInputs | undefined,
  requested: readonly string[] = [],
): { readonly upgrades: readonly DataUpgrade[]; readonly findings: readonly Finding[] } {
  if (inputs === undefined) return { upgrades: [], findings: [] };
  const { servers, found, unread } = inputs;
  const outcomes = changedDatabases(proposed, changes).flatMap((change) => {
    const server = servers.get(change.name);
    if (server === undefined) return [];
    const cause = unread.get(change.name);
    const own = found.filter(({ service }) => service === change.name);
    const subject = { ...change, proposed, server, isRequested: requested.includes(change.name) };
    const outcome = compareWithData(subject, own, openedData(proposed.view, change, server));
    return cause === undefined ? outcome : { findings: [...outcome.findings, describeUnread(subject, cause)] };
  });
  const upgrades = outcomes.flatMap(({ upgrade }) => upgrade ?? []);
  const findings = outcomes.flatMap((outcome) => outcome.findings);
  const unused = requested.filter((name) => !findings.some(({ subject }) => subject === name));
  return { upgrades, findings: [...findings, ...unused.map((name) => explainUnused(proposed, name))] };
}

/** A server can damage the data of another release, so a deployment waits until it is known. Nothing unknown blocks a rollback. */
function describeUnread({ name, server, proposed }: Subject, cause: string): Finding {
  const doubt = `it is unknown whether ${formatServer(server)} can open its data, because ${cause}`;
  if (proposed.origin === 'rollback') return warning('data-at-risk', name, `${name}: ${doubt}`);
  return refuse(name, `${doubt}; wait for that node, or leave its image and its volume as they are`);
}

function explainUnused({ content, kept }: ProposedRevision, name: string): Finding {
  const spec = content.Services.find(({ Spec }) => Spec.Name === name)?.Spec;
  if (spec === undefined || kept?.has(name))
    return refuse(name, '--upgrade-data names it, but it is not being deployed');
  if (replicatesItself(spec)) return refuse(name, REPLICATED);
  const server = databaseOf(spec);
  if (server?.name !== 'PostgreSQL')
    return refuse(name, '--upgrade-data works only for a recognized PostgreSQL server');
  if (server.version === undefined)
    return refuse(name, 'the version of its image is unknown, so its data cannot be upgraded');
  return finding(
    'note',
    'data',
    name,
    `${name}: has no data of a version before ${formatServer(server)}, so nothing is upgraded`,
  );
}

const REPLICATED =
  '--upgrade-data does not work for a service that replicates itself; dump it, and restore the dump into a volume with another name, as the guide to the PostgreSQL recipe describes';

function refuse(name: string, reason: Explanation): Finding {
  return finding('refusal', 'data-at-risk', name, advise`${name}: ${reason}`);
}

function compareWithData(subject: Subject, files: readonly FoundDatabase[], opened: readonly FoundDatabase[]): Outcome {
  const { name, server, desired } = subject;
  const refused = (reason: Explanation) => ({ findings: [refuse(name, reason)] });
  const all = [...files, ...opened];
  const inPlace = all.filter(({ directory }) => directory === server.directory);
  const [running] = opened.filter(({ directory }) => directory !== server.directory);
  if (inPlace.length > 0 && running !== undefined)
    return refused(
      `the running server has its data in ${running.directory}, and the new one would open other data in ${server.directory}; remove that, or stop the service first if you want to switch to it`,
    );
  const candidates = inPlace.length > 0 ? inPlace : all.filter((each) => each.server.name === server.name);
  const data = running ?? candidates.find((each) => findDataObstacle(server, each.server)) ?? candidates[0];
  const misplaced =
    inPlace.length === 0 ? (describeOldPath(subject, data) ?? describeOtherMount(subject, data)) : undefined;
  if (misplaced !== undefined) return refused(misplaced);
  if (data === undefined) {
    const left = subject.isRequested ? describeLeftData(subject) : undefined;
    return left === undefined ? { findings: [] } : refused(left);
  }

  const obstacle = findDataObstacle(server, data.server);
  const problem = `${formatServer(server)} cannot open the data of ${formatServer(data.server)}`;
  const mayOpen = obstacle !== 'downgrade' && labelValue(desired.Spec, 'ruche.database') === 'self-upgrading';
  if (obstacle === 'needs-upgrade' && subject.isRequested) return planUpgrade(subject, data);
  if (mayOpen) return { findings: [] };
  switch (obstacle) {
    case undefined:
      return inPlace.length > 0 ? { findings: [] } : refused(describeOverlooked(server, data));
    case 'needs-upgrade':
      return refused(advise`${problem}; ${adviseUpgrade(subject)}`);
    case 'skips-release':
      return refused(
        `${problem}; deploy ${formatServer(findSkippedRelease(server, data.server) ?? data.server)} first`,
      );
    default:
      return refused(advise`${problem}; ${adviseReturn(subject)}`);
  }
}

function describeOverlooked({ name, directory }: RecognizedDatabase, data: FoundDatabase): string {
  const setting =
    name === 'PostgreSQL' ? `the variable PGDATA=${data.directory}` : `the option --datadir=${data.directory}`;
  return `${name} would start empty in ${directory}, because its data is in ${data.directory}; add ${setting}`;
}

/** Describes what to change if the data is in another mount than the server's directory, such as one that a `VOLUME` hides. */
function describeOtherMount({ server, desired }: Subject, data: FoundDatabase | undefined): string | undefined {
  const mounts = mountsOf(desired.Spec);
  const mount = data && mountAbove(mounts, data.directory);
  const own = mountAbove(mounts, server.directory);
  if (data === undefined || mount === undefined || mount === own) return undefined;
  const volume = describeVolumes([dataNameOf(mount)]);
  const target = own === undefined ? server.directory : targetOf(own);
  return `${server.name} would start empty in ${server.directory}, because its data is in ${volume} at ${targetOf(mount)}; mount that at ${target} instead`;
}

/** Describes what to change if an upgrade finds no data, because the service gets another volume. */
function describeLeftData({ server, live, desired }: Subject): string | undefined {
  const running = databaseOf(live?.Spec ?? {});
  if (running === undefined || findDataObstacle(server, running) !== 'needs-upgrade') return undefined;
  const [former, next] = [databaseMountOf(live?.Spec ?? {}), databaseMountOf(desired.Spec)];
  if (former === undefined || (next !== undefined && dataNameOf(next) === dataNameOf(former))) return undefined;
  const volume = describeVolumes([dataNameOf(former)]);
  const target = next === undefined ? server.directory : targetOf(next);
  return `--upgrade-data copies no data to another volume, so ${formatServer(server)} would start empty; mount ${volume} at ${target} instead`;
}

/** Describes what to change if a service has the mount of PostgreSQL 17, and the data directory of a later version. */
function describeOldPath(subject: Subject, data: FoundDatabase | undefined): Explanation | undefined {
  const { server, live, desired } = subject;
  if (!VERSIONED_PATH.test(server.directory)) return undefined;
  const isAtOldPath = (mount: Mount) => targetOf(mount) === OLD_POSTGRES_PATH;
  const mount = mountsOf(desired.Spec).find(isAtOldPath);
  // The image of the running version has declared that volume, and the new one does not.
  const implicit = implicitMounts(live?.Spec ?? {}).find(isAtOldPath);
  const isImplicitUnused =
    implicit !== undefined &&
    !mountsOf(desired.Spec).some(({ Source }) => Source === implicit.Source && Source !== mount?.Source);
  if (mount === undefined && !isImplicitUnused) return undefined;

  const isWritten = mount !== undefined && !implicitMounts(desired.Spec).includes(mount);
  const change = isWritten
    ? `mount ${describeVolumes([dataNameOf(mount)])} at ${POSTGRES_HOME} instead`
    : `add the variable PGDATA=${OLD_POSTGRES_PATH}, and ${OLD_POSTGRES_PATH} under volumes`;
  const problem = `${formatServer(server)} keeps its data in ${server.directory}, so it would not use the mount at ${OLD_POSTGRES_PATH}`;
  const writer = data?.server ?? (isImplicitUnused ? databaseOf(live?.Spec ?? {}) : undefined);
  if (writer === undefined) return `${problem}; ${change}`;
  if (findDataObstacle(server, writer) === undefined)
    return `${problem}; add the variable PGDATA=${data?.directory ?? OLD_POSTGRES_PATH}`;
  return advise`${problem}, which has the data of ${formatServer(writer)}; ${change}, and run: ${upgradeOf(subject)}`;
}

function upgradeOf({ name, proposed }: Subject) {
  return { Kind: 'upgrade-data', Service: name.slice(`${proposed.stack}_`.length) } as const;
}

function adviseUpgrade(subject: Subject): Explanation {
  if (subject.proposed.origin === 'rollback') return advise`deploy that version instead, with: ${upgradeOf(subject)}`;
  const optOut = 'if the image upgrades the data itself, set the label ruche.database to "self-upgrading"';
  const obstacle = findUpgradeObstacle(subject);
  if (obstacle !== undefined) return `${obstacle}; ${optOut}`;
  return advise`${optOut}, and otherwise run: ${upgradeOf(subject)}`;
}

function adviseReturn({ proposed: { origin, stack, copyOf } }: Subject): Explanation {
  if (origin !== 'rollback')
    return 'keep the image that has written it, or use a volume with another name, and load a dump into it manually';
  const rollback = {
    Kind: 'roll-back-stack',
    Stack: stack,
    ...(copyOf !== undefined && { Revision: copyOf }),
    WithData: true,
  } as const;
  return advise`to return to the earlier data too, which discards the writes since then, run: ${rollback}`;
}

/** Returns why the data of a service cannot be upgraded in a deployment, and what to do instead. */
function findUpgradeObstacle({ proposed, live, desired, action }: Subject): string | undefined {
  if (replicatesItself(desired.Spec)) return REPLICATED;
  const mount = databaseMountOf(desired.Spec);
  const manually = 'load a dump into a volume with another name';
  if (mount === undefined || !isPlainVolume(desired.Spec, mount) || mount.VolumeOptions?.Subpath)
    return `an upgrade needs the data in a whole named volume without driver options, so ${manually}`;
  const isSingle = (spec: ServiceSpec) => spec.Mode?.Replicated !== undefined && hasOneReplica(spec);
  if (!isSingle(desired.Spec) || !isSingle(live?.Spec ?? desired.Spec) || dataNameOf(mount).includes('{{'))
    return `an upgrade needs exactly one replica and a volume with a fixed name, so ${manually}`;
  const hasVolume = mountsOf(live?.Spec ?? {}).some(({ Source }) => Source === mount.Source);
  if (action !== 'update' || !hasVolume || !isRunning(proposed.view, live))
    return 'an upgrade needs the old version running with its data, so deploy that first';
  return undefined;
}

function planUpgrade(subject: Subject, data: FoundDatabase): Outcome {
  const { name, server, desired } = subject;
  const obstacle = findUpgradeObstacle(subject);
  const mount = databaseMountOf(desired.Spec);
  if (obstacle !== undefined || mount === undefined)
    return { findings: [refuse(name, obstacle ?? 'it has no volume')] };
  const [From, To] = [formatServer(data.server), formatServer(server)];
  const upgrade = { Service: name, Volume: dataNameOf(mount), Path: pathIn(mount, data.directory), From, To };
  const question = `${name}: its data is copied from ${From} to ${To}. It and the services that depend on it stop for that, and the old data goes to the trash. After the switch, a rollback needs --data, which discards the writes since`;
  return { upgrade, findings: [finding('question', 'data-at-risk', name, question)] };
}
