/** Chooses the backups that a drill restores, and the services that it starts on them. */
import { compareText } from '../../../base/index.ts';
import {
  advise,
  type BackupSnapshot,
  backupRecordId,
  type CloneStage,
  desiredReplicas,
  END_OF_TIME,
  hasBackupSchedule,
  hasFilesBeforeUpgrade,
  isInHistory,
  labelValue,
  loadCommandOf,
  type RevisionService,
  rebuildsVolumes,
  type ServiceSpec,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { findArchivedMounts } from '../../data/backups/index.ts';
import { backupUnusable, cloneImpossible } from './errors.ts';
import type { CloneNames, PlannedClone } from './plans.ts';
import { dataVolumesOf, Sealer } from './seal.ts';
import { checkData, hasDataOf, nameOfService, runningRelease, runsToEnd, withDependencies } from './selection.ts';

export const checkOf = (spec: ServiceSpec): string | undefined => labelValue(spec, 'ruche.backup.check');

export function hasBeenBackedUp(view: View, stack: string): boolean {
  const services = [...view.find('service', 'stack', stack)];
  return services.some(({ ID }) => view.get('backupRecord', backupRecordId(ID))?.Spec.SucceededAt !== undefined);
}

/**
 * Plans a drill with the running release, because a restore would use that too. If a backup has both files and a dump, a
 * second stage tries the dump.
 *
 * @param repository The snapshots of all clusters that use the repository.
 * @throws {RucheError} `backup-unusable` if a backup is damaged or missing, or `clone-impossible`
 */
export function planDrill(view: View, names: CloneNames, repository: readonly BackupSnapshot[]): PlannedClone {
  const release = runningRelease(view, names.Stack);
  const all = release.content.Services;
  const ofStack = repository.filter(
    ({ Stack, ClusterID }) => Stack === names.Stack && ClusterID === view.cluster()?.ID,
  );
  const backups = new Map(all.map((service) => [service.Spec, newestBackupOf(view, service.Spec, ofStack)]));
  const isTried = ({ Spec }: RevisionService) =>
    Boolean(backups.get(Spec)?.length) ||
    ((hasBackupSchedule(Spec) || checkOf(Spec) !== undefined) && !awaitsFirstTask(view, Spec));
  const roots = new Set(all.filter(isTried).map(nameOfService));
  const services = withDependencies(all, roots, (service) => runsToEnd(view, service));

  const files = new Map<string | undefined, BackupSnapshot>();
  const soleDumps: BackupSnapshot[] = [];
  const extraDumps: BackupSnapshot[] = [];
  for (const { Spec } of services) {
    const saved = backups.get(Spec) ?? [];
    for (const snapshot of saved) if (snapshot.Kind === 'files') files.set(snapshot.Volume, snapshot);
    const dump = saved.find(({ Kind }) => Kind === 'dump');
    if (dump !== undefined) (saved.length === 1 ? soleDumps : extraDumps).push(dump);
  }
  const Snapshots = [...files.values(), ...soleDumps];
  const damaged = [...Snapshots, ...extraDumps].find(({ Problem }) => Problem !== undefined);
  if (damaged?.Problem !== undefined) throw backupUnusable(damaged.Problem);
  if (Snapshots.length === 0) {
    for (const { Spec } of all) for (const { name } of dataVolumesOf(Spec)) rejectUpgraded(view, Spec, name, ofStack);
    const Service = all.find(({ Spec }) => dataVolumesOf(Spec).length > 0)?.Spec.Name;
    if (Service === undefined) throw cloneImpossible(`${names.Stack} has no volume with data`);
    const reason = advise`the repository has no backup of ${names.Stack}; run: ${{ Kind: 'back-up', Service }}`;
    throw hasBeenBackedUp(view, names.Stack) ? backupUnusable(reason) : cloneImpossible(reason);
  }
  const notes = checkData(services, Snapshots, (spec, { name, isWritable }) => {
    rejectUpgraded(view, spec, name, ofStack);
    if (isWritable && hasBackupSchedule(spec))
      throw backupUnusable(
        advise`the repository has no backup of volume ${name}; run: ${{ Kind: 'back-up', Service: spec.Name ?? '' }}`,
      );
  });

  const sealer = new Sealer(view, names.Name, names.Stack);
  const Services = services.map((service) => sealer.seal(release, service, true));
  const Stages: CloneStage[] = [{ Kind: 'data', Services, Snapshots }];
  const loadable = extraDumps.filter(({ Service }) =>
    services.some(({ Spec }) => Spec.Name === Service && loadCommandOf(Spec) !== undefined),
  );
  if (loadable.length > 0) Stages.push({ Kind: 'dumps', Services, Snapshots: loadable });
  const untried = extraDumps.filter((dump) => !loadable.includes(dump));
  const unchecked = services.every(({ Spec }) => checkOf(Spec) === undefined);
  const checkedJobs = all.filter((service) => checkOf(service.Spec) !== undefined && runsToEnd(view, service));
  return {
    plan: { Stages, ...sealer.objects },
    notes: [
      ...notes,
      ...describeReplaced(view, Snapshots),
      ...untried.map(({ Service }) => `The dump of ${Service} is not tried, because it has no command that loads it.`),
      ...checkedJobs.map(({ Spec }) => `The check of ${Spec.Name} is skipped, because a drill runs no jobs.`),
      ...(unchecked
        ? ['No service has the label ruche.backup.check, so this only shows that the services start.']
        : []),
    ],
  };
}

/** Reports whether a service without replicas has never had data, so that no backup can lack it. */
function awaitsFirstTask(view: View, spec: ServiceSpec): boolean {
  if (spec.Mode?.Replicated === undefined || desiredReplicas(spec) > 0) return false;
  const id = view.byName('service', spec.Name ?? '')[0]?.ID;
  return id === undefined || [...view.find('volumeRecord', 'service', id)].length === 0;
}

function describeReplaced(view: View, snapshots: readonly BackupSnapshot[]): string[] {
  const isReplaced = (snapshot: BackupSnapshot) => {
    const records = (snapshot.VolumeIDs ?? []).flatMap((id) => view.get('volumeRecord', id) ?? []);
    return !isInHistory(snapshot, records, END_OF_TIME);
  };
  if (!snapshots.some(isReplaced)) return [];
  return ['The newest backup has data that a restore, an import or a failover has replaced since.'];
}

/** Throws if a volume has no backup only because of an upgrade. That is no evidence against the backups. */
function rejectUpgraded(view: View, spec: ServiceSpec, volume: string, snapshots: readonly BackupSnapshot[]): void {
  const records = [...view.find('volumeRecord', 'volume', volume)];
  if (!records.some((record) => snapshots.some((snapshot) => hasFilesBeforeUpgrade(snapshot, record)))) return;
  throw cloneImpossible(
    advise`the backups of volume ${volume} are from before its upgrade, so the new version cannot open them; run: ${{ Kind: 'back-up', Service: spec.Name ?? '' }}`,
  );
}

/**
 * Returns the newest archive of each volume of a service, and its newest dump. A kind that its backups no longer
 * include is left out. Only the present volumes count, and not earlier ones with the same name. As in a recovery, it does
 * not matter whether a restore or a failover has discarded the writes in a backup.
 */
function newestBackupOf(view: View, spec: ServiceSpec, snapshots: readonly BackupSnapshot[]): BackupSnapshot[] {
  const newest = new Map<string | undefined, BackupSnapshot>();
  const mounts = view.byName('service', spec.Name ?? '').flatMap((service) => findArchivedMounts(view, service));
  const archived = new Set(dataVolumesOf(spec, mounts).map(({ name }) => name));
  for (const { name } of dataVolumesOf(spec)) {
    const records = [...view.find('volumeRecord', 'volume', name)];
    const isOfVolume = (snapshot: BackupSnapshot) =>
      hasDataOf(snapshot, spec, name) &&
      records.some(({ ID }) => snapshot.VolumeIDs?.includes(ID)) &&
      !records.some((record) => hasFilesBeforeUpgrade(snapshot, record)) &&
      // The files of one member would disagree with the others.
      (snapshot.Kind === 'dump' || !rebuildsVolumes(spec));
    const ofVolume = snapshots.filter(isOfVolume).sort((a, b) => compareText(a.Time, b.Time));
    const [files, dump] = ['files', 'dump'].map((kind) => ofVolume.findLast(({ Kind }) => Kind === kind));
    // A backup takes its dump after its archives. The states of a continuous backup since then do not replace it.
    const archive = ofVolume.findLast(({ Kind, Chain }) => Kind === 'files' && Chain === undefined);
    const hasNewerDump =
      dump !== undefined && (archive === undefined || Date.parse(dump.Time) >= Date.parse(archive.Time));
    if (files !== undefined && (!hasNewerDump || archived.has(name) || files.Chain)) newest.set(name, files);
    if (hasNewerDump) newest.set(undefined, dump);
  }
  return [...newest.values()];
}
