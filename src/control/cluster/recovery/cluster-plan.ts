import { formatTimestamp } from '../../../base/index.ts';
import {
  advise,
  type BackupSnapshot,
  type ClusterRestore,
  COMMAND,
  commandOf,
  isClusterEncrypted,
  isHostPath,
  isJob,
  isNodeLocal,
  isScheduled,
  type Mount,
  nameOf,
  proxySettings,
  type Service,
  SSH_HOST_LABEL,
  SSH_LABEL,
  STACK_LABEL,
  type StoredStack,
  serviceModeKind,
  shortImageId,
  taskNetworks,
  UNENCRYPTED_BACKUP_WARNING,
  type VolumeRecord,
  withSkippedRun,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { impossible } from '../../data/operations/index.ts';
import { completionsOf, isCompletedOneShot } from '../../replicas/state/index.ts';
import { isLive } from '../../replicas/tasks/index.ts';
import { type Warning, warning } from '../../runtime/write-context.ts';
import { latestRecord } from '../../stacks/deployment/index.ts';
import { isOfGlobalService, servicesOfRecord } from '../../volumes/records/index.ts';
import { currentImages, imagesToReplicate } from '../image-catalog/index.ts';
import { type PlannedRecovery, planRecoveries, snapshotsOfRecord } from './data-plan.ts';
import { withKnownRevisions } from './known-revisions.ts';

export interface ClusterRestorePlan {
  readonly spec: ClusterRestore['Spec'];
  readonly recoveries: readonly PlannedRecovery[];
  readonly warnings: readonly Warning[];
}

/**
 * Returns the newest snapshot of a cluster's state.
 *
 * @param snapshots They are sorted, oldest first.
 * @param clusterId An ID or its prefix. It is needed if several clusters use the repository.
 * @throws {RucheError} `volume-operation-impossible`
 */
export function chooseState(snapshots: readonly BackupSnapshot[], clusterId = ''): BackupSnapshot {
  const states = snapshots.filter(({ Kind, ClusterID }) => Kind === 'cluster' && ClusterID.startsWith(clusterId));
  const newest = [...new Map(states.map((state) => [state.ClusterID, state])).values()];
  const [state, other] = newest;
  if (state === undefined)
    throw impossible(
      'the repository has no matching backup of a cluster state; check the location, --cluster and --before',
    );
  if (other === undefined) return state;
  const clusters = newest.map(({ ClusterID, Time }) => `${ClusterID} (saved at ${formatTimestamp(Time)})`);
  throw impossible(`several clusters use the repository, so choose one with --cluster: ${clusters.join(', ')}`);
}

/**
 * Decides what is restored together with a backup of the state.
 *
 * @param view The content of that backup.
 * @param available The snapshots of its cluster, oldest first.
 * @throws {RucheError} `volume-operation-impossible`
 */
export function planClusterRestore(
  view: View,
  request: Pick<ClusterRestore['Spec'], 'Location' | 'SavedAt' | 'IsRehearsal'>,
  available: readonly BackupSnapshot[],
): ClusterRestorePlan {
  const { snapshots, warnings: ofRevisions } = withKnownRevisions(view, request.SavedAt, available);
  const { recoveries, warnings: ofRecoveries } = planRecoveries(
    view,
    [...view.list('volumeRecord')],
    snapshots,
    (record) => isOnlyGlobalCopy(view, record) || isSavedGlobalCopy(record, snapshots),
  );
  // The restore ends all deployments, so none of them writes to the data in the meantime.
  const deploying = [...view.list('stack')].filter(isBeingDeployed).map(({ Spec }) => Spec.Name);
  const dataWarnings = ofRecoveries.filter(
    ({ code, subject }) => code !== 'job-not-repeated' || !deploying.includes(subject),
  );
  const current = currentImages(view);
  const archives = new Map(snapshots.map((snapshot) => [snapshot.Image, snapshot]));
  const Images = [...imagesToReplicate(view)].flatMap((ID) => {
    const archive = archives.get(ID);
    if (archive === undefined) return [];
    const Snapshot = { ID: archive.ID, Time: archive.Time, Path: archive.Path, SizeBytes: archive.SizeBytes };
    return { ID, Name: current.get(ID) ?? shortImageId(ID), IsCurrent: current.has(ID), Snapshot };
  });
  const FormerNodes = [...view.list('node')].flatMap((node) => {
    const { [SSH_LABEL]: _address, [SSH_HOST_LABEL]: _host, ...Labels } = node.Spec.Labels ?? {};
    return Object.keys(Labels).length === 0 ? [] : { Hostname: nameOf('node', node), Labels };
  });
  const unsavedImages = [...current].filter(([id]) => !archives.has(id));
  const warnings = [
    ...ofRevisions,
    ...dataWarnings,
    ...completedGlobalJobs(view).map(globalJobWarning),
    ...unsavedImages.map(([, name]) =>
      warning('backup-missing', name, `the image ${name} has no backup, so build or upload it again`),
    ),
    ...globalCopyWarnings(view, recoveries),
    ...unusedSnapshotWarnings(view, recoveries, snapshots),
    ...stateWarnings(view, request.IsRehearsal),
  ];
  const times = recoveries.flatMap(({ Volumes }) => Volumes.flatMap(({ Snapshot }) => Snapshot?.Time ?? []));
  // biome-ignore lint/complexity/useMathMinMax: These times are not of the type number.
  const SavedAt = times.reduce((newest, time) => (time > newest ? time : newest), request.SavedAt);
  const Warnings = warnings.map(({ message }) => message);
  return { spec: { ...request, SavedAt, FormerNodes, Images, Warnings }, recoveries, warnings };
}

/**
 * A global service that runs on one node is a common way to deploy a database, so its data counts like that of a replica. Only the hold
 * on a stack can keep such a service from starting on a new node.
 */
export function isOnlyGlobalCopy(view: View, record: VolumeRecord): boolean {
  if (!isOfGlobalService(record) || isHostPath(record.Name)) return false;
  return servicesOfRecord(view, record).every(({ ID, Spec }) => {
    const runsElsewhere = [...view.tasksOfService(ID)].some((task) => isLive(task) && task.NodeID !== record.NodeID);
    return Spec.Labels?.[STACK_LABEL] !== undefined && !runsElsewhere;
  });
}

/** Each node has its own data of a global service. No other copy survives the loss of the cluster, so each backup is restored. */
function isSavedGlobalCopy(record: VolumeRecord, snapshots: readonly BackupSnapshot[]): boolean {
  return isOfGlobalService(record) && snapshotsOfRecord(record, snapshots).length > 0;
}

/** The number of new machines is not known yet, so the plan can only say what happens if there are fewer. */
function globalCopyWarnings(view: View, recoveries: readonly PlannedRecovery[]): Warning[] {
  const volumes = recoveries.flatMap(({ Volumes }) => Volumes);
  const copies = volumes.flatMap(({ RecordID }) => view.get('volumeRecord', RecordID) ?? []).filter(isOfGlobalService);
  const several = [...Map.groupBy(copies, ({ Name }) => Name)].filter(([, records]) => records.length > 1);
  return several.map(([Name, { length }]) =>
    warning(
      'data-not-restored',
      Name,
      advise`a global service had volume ${Name} on ${length} nodes, and each new node gets one of those copies; any others stay in the backups: ${{ Kind: 'search-snapshots', Name }}`,
    ),
  );
}

/** Names the services whose backups belong to no volume record, such as those of the docker CLI with data in a host path. */
function unusedSnapshotWarnings(
  view: View,
  recoveries: readonly PlannedRecovery[],
  snapshots: readonly BackupSnapshot[],
): Warning[] {
  const restored = recoveries.flatMap(({ Volumes }) => Volumes.filter(({ Snapshot }) => Snapshot));
  const claims = restored.flatMap(({ RecordID }) => view.get('volumeRecord', RecordID)?.Claims ?? []);
  const saved = new Set(snapshots.flatMap(({ ServiceID }) => ServiceID ?? []));
  return [...saved.difference(new Set(claims.map(({ ServiceID }) => ServiceID)))]
    .flatMap((id) => view.get('service', id)?.Spec.Name ?? [])
    .map((name) =>
      warning(
        'data-not-restored',
        name,
        advise`the backups of ${name} are not restored automatically; see: ${{ Kind: 'search-snapshots', Name: name }}`,
      ),
    );
}

function* stateWarnings(view: View, isRehearsal: boolean): Generator<Warning> {
  for (const service of view.list('service')) {
    const { Name = '', TaskTemplate } = service.Spec;
    if (isRehearsal && writesSharedStorage(service))
      yield warning(
        'service-omitted',
        Name,
        `the rehearsal leaves out ${Name}, because it would write to the network or plugin volumes of the original`,
      );
    else if (isRehearsal && usesNodeNetwork(view, service))
      yield warning(
        'service-omitted',
        Name,
        `the rehearsal leaves out ${Name}, because it could reach the outside through the network of its node`,
      );
    const pin = TaskTemplate?.Placement?.Constraints?.find((text) => /^\s*node\.(id|hostname|ip)\s*==/i.test(text));
    if (pin !== undefined)
      yield warning(
        'placement',
        Name,
        advise`${Name} has the constraint ${pin}; if no new machine matches it, remove it with: ${{ Kind: 'remove-constraint', Service: Name, Constraint: pin }}`,
      );
  }
  for (const { Spec } of [...view.list('stack')].filter(isBeingDeployed))
    yield warning(
      'deployment-ended',
      Spec.Name,
      `the stack ${Spec.Name} was being deployed, so its services may have different revisions; deploy it again, or roll it back`,
    );
  const floatingAddress = proxySettings(view.cluster()?.Spec)?.FloatingAddress;
  if (floatingAddress !== undefined && !isRehearsal)
    yield warning(
      'setting',
      'cluster',
      `the new machines take the floating address ${floatingAddress}; in a cloud, set their ingressTakeoverCommand, and in another subnet, run: ${COMMAND.ingressEnable} --floating-address ADDRESS`,
    );
  const zone = proxySettings(view.cluster()?.Spec)?.ZoneName;
  if (zone !== undefined && !isRehearsal)
    yield warning(
      'setting',
      'cluster',
      advise`${zone} is delegated to the old machines; to choose new name servers and get their records, run: ${{ Kind: 'enable-ingress' }}`,
    );
  if (!isClusterEncrypted(view.cluster()?.Spec)) yield warning('setting', 'cluster', UNENCRYPTED_BACKUP_WARNING);
  if (view.cluster()?.Internal.UnlockKey !== undefined)
    yield warning(
      'setting',
      'cluster',
      advise`autolock is enabled; before a manager restarts, save the output of: ${{ Kind: 'print-unlock-key' }}`,
    );
}

/** Returns the global jobs and one-shot services that have done their work. The tasks that show this go with their nodes. */
export function completedGlobalJobs(view: View): Service[] {
  return [...view.list('service')]
    .filter(({ Spec }) => serviceModeKind(Spec).startsWith('global') && !isScheduled(Spec))
    .filter((service) =>
      isJob(service.Spec) ? completionsOf(view, service).length > 0 : isCompletedOneShot(view, service),
    );
}

/** Marks a global job so that it does not run on the new nodes. */
export function withoutNewRuns(job: Service): Service {
  return withSkippedRun(job, isJob(job.Spec) ? 'iteration' : 'no-tasks');
}

function globalJobWarning(job: Service): Warning {
  const name = nameOf('service', job);
  const advice = `if they need it, run: ${commandOf({ Kind: 'restart', Service: name })}`;
  return warning(
    'job-not-repeated',
    name,
    `the global job ${name} had completed, and does not run on new machines; ${advice}`,
  );
}

export function isBeingDeployed(stack: StoredStack): boolean {
  return ['rollout', 'removal'].includes(stack.Deployment.Phase) && latestRecord(stack).Origin !== 'removal';
}

export function writesSharedStorage({ Spec }: Service): boolean {
  const isShared = ({ VolumeOptions }: Mount) => {
    const { Name, Options = {} } = VolumeOptions?.DriverConfig ?? {};
    return Options.type !== 'tmpfs' && !isNodeLocal(Name || 'local', Options);
  };
  return (Spec.TaskTemplate?.ContainerSpec?.Mounts ?? []).some((mount) => !mount.ReadOnly && isShared(mount));
}

/** Reports whether a service is on the host's network or on a LAN, where no rule of the node can block its connections. */
export function usesNodeNetwork(view: View, { Spec }: Service): boolean {
  return taskNetworks(Spec).some(({ Target = '' }) => {
    const driver = view.get('network', Target)?.Spec.Driver;
    return Target === 'host' || driver === 'macvlan' || driver === 'ipvlan';
  });
}
