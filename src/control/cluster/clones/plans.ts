/** Decides the stages of a clone for an exec and for a rehearsal. `drill-plan.ts` has those of a drill. */
import { formatList } from '../../../base/index.ts';
import {
  type BackupSnapshot,
  type ClonePlan,
  type CloneService,
  type CloneStage,
  databaseOf,
  type Explanation,
  hasBackupSchedule,
  hasSnapshots,
  isScheduled,
  loadCommandOf,
  OFF,
  protectionLabels,
  type RevisionService,
  type ServiceSpec,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { type DeploymentPlan, entryPointsOf, isCompared, routesOfSpecs } from '../../stacks/deployment/index.ts';
import { cloneImpossible } from './errors.ts';
import { dataVolumesOf, type Release, Sealer } from './seal.ts';
import { checkData, nameOfService, runningRelease, runsToEnd, withDependencies } from './selection.ts';

/** The names of a clone's stack and of the original. */
export interface CloneNames {
  readonly Name: string;
  readonly Stack: string;
}

export interface PlannedClone {
  readonly plan: ClonePlan;
  readonly notes: readonly string[];
}

/** The snapshots for some services, and why a service has none. */
export interface CloneData {
  readonly snapshots: readonly BackupSnapshot[];
  readonly obstacles: ReadonlyMap<string, Explanation>;
}

/**
 * Returns a service with its dependencies, and without any jobs.
 *
 * @throws {RucheError} `clone-impossible`
 */
export function servicesForExec({ view, content }: Release, name: string): RevisionService[] {
  const service = content.Services.find((each) => nameOfService(each) === name);
  if (service === undefined) throw cloneImpossible(`the stack had no service ${name} at that time`);
  if (runsToEnd(view, service))
    throw cloneImpossible(`${name} is a job, and a clone runs none; name a service that keeps running`);
  return withDependencies(content.Services, new Set([name]), (each) => runsToEnd(view, each));
}

/** @throws {RucheError} `clone-impossible` */
export function planExec(
  view: View,
  names: CloneNames,
  release: Release,
  target: string,
  data: CloneData,
): PlannedClone {
  const services = servicesForExec(release, target).map((service) => withLoadCommand(view, service));
  const sealer = new Sealer(view, names.Name, names.Stack);
  const Services = services.map((service) => sealer.seal(release, service, false));
  const notes = checkData(services, data.snapshots, (spec, { name, isWritable }) => {
    const isOptional = (spec.Name !== target && isDisposable(spec)) || (!isWritable && !hasRecord(view, name));
    if (!isOptional) throw cloneImpossible(describeGap(view, names, spec, name, data));
  });
  if (data.snapshots.length === 0)
    throw cloneImpossible(`${target} has no snapshot or backup, and it depends on no service with one`);
  return { plan: { Stages: [{ Kind: 'data', Services, Snapshots: data.snapshots }], ...sealer.objects }, notes };
}

/** The command that loads a dump may be newer than the revision of the dump's time. */
function withLoadCommand(view: View, service: RevisionService): RevisionService {
  const command = loadCommandOf(view.byName('service', nameOfService(service))[0]?.Spec ?? {});
  if (command === undefined || loadCommandOf(service.Spec) !== undefined) return service;
  const Labels = { ...service.Spec.Labels, 'ruche.backup.restore-command': command };
  return { ...service, Spec: { ...service.Spec, Labels } };
}

const hasRecord = (view: View, name: string) => [...view.find('volumeRecord', 'volume', name)].length > 0;

/** Reports whether the file declares that the data of a service needs no copy, as for a cache. */
function isDisposable(spec: ServiceSpec): boolean {
  const isDeclined = Object.values(protectionLabels).some((label) => spec.Labels?.[label] === OFF);
  return isDeclined && !hasSnapshots(spec) && !hasBackupSchedule(spec);
}

function describeGap(
  view: View,
  { Stack }: CloneNames,
  spec: ServiceSpec,
  volume: string,
  { obstacles }: CloneData,
): Explanation {
  const name = spec.Name ?? '';
  // The spec can be from a revision before the protection was turned on.
  const live = Array.from(view.find('service', 'stack', Stack), ({ Spec }) => Spec);
  const users = live.filter((each) => dataVolumesOf(each).some((use) => use.name === volume));
  if ([spec, ...users].some((each) => hasSnapshots(each) || hasBackupSchedule(each)))
    return obstacles.get(name) ?? `volume ${volume} of ${name} has no snapshot or backup from that time`;
  return `volume ${volume} of ${name} has no snapshot or backup from that time; add "snapshots: 24h" under x-ruche, or let a dependency start empty with the label ${protectionLabels.snapshots}=${OFF}`;
}

/** The services that a rehearsal runs, in the versions before and after the release. */
export interface Rehearsal {
  readonly running: Release;
  readonly proposed: Release;
  readonly tested: ReadonlySet<string>;
  readonly before: readonly RevisionService[];
  readonly after: readonly RevisionService[];
}

/**
 * Returns what to rehearse of a release: its jobs and its changed services with data, with their dependencies.
 *
 * @param isForced If the release has neither, this rehearses its other changed services.
 * @returns `undefined` if there is nothing to rehearse. A first deployment has nothing to protect.
 */
export function findRehearsal(
  { view, proposed, submission }: DeploymentPlan,
  isForced: boolean,
): Rehearsal | undefined {
  const running = runningRelease(view, proposed.stack);
  const starting = submission.changes.flatMap(({ startsTasks, desired }) => (startsTasks && desired) || []);
  const hasData = ({ Spec }: RevisionService) => dataVolumesOf(Spec).some(({ isWritable }) => isWritable);
  const risky = starting.filter((service) => endsInRelease(running, service) || hasData(service));
  const roots = new Set((risky.length === 0 && isForced ? starting : risky).map(nameOfService));
  if (roots.size === 0 || (running.content.Services.length === 0 && !isForced)) return undefined;

  const isIdleJob = (service: RevisionService) => !roots.has(nameOfService(service)) && runsToEnd(view, service);
  const after = withDependencies(proposed.content.Services, withDatabases(proposed, roots), isIdleJob);
  const isLeftOut = (service: RevisionService) => isIdleJob(service) || isScheduled(service.Spec);
  const before = withDependencies(running.content.Services, new Set(after.map(nameOfService)), isLeftOut);
  const tested = new Set(starting.map(nameOfService));
  return { running, proposed, tested, before, after };
}

/**
 * Adds the databases of a release to some services, unless each of those has one among its dependencies. Many files
 * omit `depends_on`, and a migration without its database would prove nothing.
 */
function withDatabases({ content: { Services } }: Release, roots: ReadonlySet<string>): ReadonlySet<string> {
  const isDatabase = ({ Spec }: RevisionService) => databaseOf(Spec) !== undefined;
  const hasDatabase = (root: string) => withDependencies(Services, new Set([root]), () => false).some(isDatabase);
  if ([...roots].every(hasDatabase)) return roots;
  return roots.union(new Set(Services.filter(isDatabase).map(nameOfService)));
}

/** Reports whether a rehearsal needs existing data for which the file has neither snapshots nor backups. */
export function needsUnprotectedData(view: View, { after }: Rehearsal): boolean {
  const unprotected = after.filter(
    ({ Spec }) => !hasSnapshots(Spec) && !hasBackupSchedule(Spec) && !isDisposable(Spec),
  );
  const volumes = unprotected.flatMap(({ Spec }) => dataVolumesOf(Spec));
  return volumes.some(({ name, isWritable }) => isWritable && hasRecord(view, name));
}

/** A new version of a one-shot service has no result yet, so it is classified by its running version. */
function endsInRelease({ view, content }: Release, service: RevisionService): boolean {
  const live = content.Services.find((each) => nameOfService(each) === nameOfService(service));
  return runsToEnd(view, service) || (live !== undefined && runsToEnd(view, live));
}

/** @throws {RucheError} `clone-impossible` */
export function planRehearsal(view: View, names: CloneNames, rehearsal: Rehearsal, data: CloneData): PlannedClone {
  const { running, proposed, tested, before, after } = rehearsal;
  const sealer = new Sealer(view, names.Name, names.Stack);
  const underTest = after.filter((service) => tested.has(nameOfService(service)));
  const compared = new Set(underTest.filter(({ Spec }) => isCompared(Spec)).map(nameOfService));
  const seal = (release: Release, service: RevisionService): CloneService => {
    const isUnderTest = release === proposed && tested.has(nameOfService(service));
    const sealed = sealer.seal(release, service, isUnderTest);
    if (endsInRelease(running, service)) return { ...sealed, IsJob: true };
    const neighbors = routesOfSpecs(release.content.Services.map(({ Spec }) => Spec));
    const EntryPoints = compared.has(nameOfService(service)) ? entryPointsOf(service.Spec, neighbors) : [];
    return EntryPoints.length > 0 ? { ...sealed, EntryPoints } : sealed;
  };
  const servers = withDependencies(before, new Set(before.map(nameOfService)), (each) => runsToEnd(view, each));
  const Stages: CloneStage[] = [
    { Kind: 'data', Services: servers.map((service) => seal(running, service)), Snapshots: data.snapshots },
    { Kind: 'release', Services: after.map((service) => seal(proposed, service)), Snapshots: [] },
    { Kind: 'control', Services: before.map((service) => seal(running, service)), Snapshots: [] },
  ];
  // A volume without a record is new in this release.
  const notes = checkData([...before, ...after], data.snapshots, (spec, { name }) => {
    if (!isDisposable(spec) && hasRecord(view, name)) throw cloneImpossible(describeGap(view, names, spec, name, data));
  });
  const untested = [...tested.difference(new Set(underTest.map(nameOfService)))];
  if (untested.length > 0)
    notes.push(`The release also changes ${formatList(untested)}, which the rehearsal neither runs nor checks.`);
  return { plan: { Stages, ...sealer.objects }, notes };
}
