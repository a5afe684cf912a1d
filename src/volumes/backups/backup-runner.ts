import { type Clock, messageOf, RucheError, Semaphore, sleep, withTimeout } from '../../base/index.ts';
import {
  type BackupIo,
  type BackupResult,
  type BackupTarget,
  backupGroupOf,
  backupProgress,
  backupStateOf,
  currentImages,
  findMissingBackups,
  imagesToReplicate,
  type MaintenanceIo,
  type MaintenanceResult,
  missingSnapshotsUpdate,
  planBackup,
  type RepositoryAccess,
  repositoryAccess,
  requireRepository,
  storedError,
  withDump,
} from '../../control/index.ts';
import {
  CLUSTER_BACKUP,
  CLUSTER_RESTORE_ID,
  clockOffsetMs,
  dataNameOf,
  type LastDump,
  MIN_COMPARED_VOLUME_BYTES,
  type NodeId,
  nameOf,
  networkVolumeMounts,
  type ReportedSnapshot,
  type SavedSnapshot,
  type Service,
  STACK_LABEL,
  shortImageId,
  timestamp,
  type VerificationRequest,
  type VolumeRecord,
  type VolumeReference,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { awaitStop, planStoppedDump } from '../databases/stopped-dump.ts';
import { failed } from '../errors.ts';
import type { ManagerPort } from '../manager-port.ts';
import { requireRecordedData } from '../recorded-data.ts';
import { counted, withStallTimeout } from '../streams.ts';
import { canReadWithoutSnapshot, isInPool, takeSnapshots } from '../take-snapshots.ts';
import type { VolumeTransport } from '../transport/transport.ts';
import { withProgress } from './progress.ts';
import type { RepositoryLock } from './repository-lock.ts';
import type { Restic } from './restic.ts';
import type { SnapshotOrigin } from './snapshot-tags.ts';

/** Limits the memory that backups use. Each restic process needs 100 to 200 MB. */
const MAX_CONCURRENT_BACKUPS = 3;
/** A backup that has paused tasks is aborted after this time without progress, so that the tasks can resume. */
const PAUSED_STALL_MS = 2 * 60_000;
/** Any other backup is aborted after this time without progress. A dump may wait for a table lock before it writes. */
const STALL_MS = 30 * 60_000;
/** Limits the list of damaged snapshots in the store. If there are more, the repair has to be repeated. */
const MAX_DAMAGED_SNAPSHOTS = 500;
/** Limits the transactions that correct the records of missing backups. Each changes almost 200 records. */
const MAX_CORRECTION_ROUNDS = 100;
/** Only a dump below this size is compared with its volume, because measuring the volumes of a node can be slow. */
const MAX_COMPARED_DUMP_BYTES = 64 * 1_024;
const MEASURE_TIMEOUT_MS = 60_000;
/** How long scheduled work waits for a lock in the repository. The lock of a dead process expires after 30 minutes. */
const LOCK_WAIT_MS = 35 * 60_000;
const LOCK_POLL_MS = 30_000;

export interface RunnerOptions {
  readonly clock: Clock;
  readonly manager: () => ManagerPort;
  readonly lock: RepositoryLock;
  readonly transport: VolumeTransport;
  readonly restic: Restic;
  readonly exportCluster: (passphrase: string | undefined, signal: AbortSignal) => Promise<AsyncIterable<Uint8Array>>;
  /** Streams an image without a registry as an archive for `docker load`. */
  readonly exportImage: (id: string, signal: AbortSignal) => AsyncIterable<Uint8Array>;
}

/** One backup in progress. Each service of a group has its own, with the same time. */
interface Run {
  readonly access: RepositoryAccess;
  readonly origin: Pick<SnapshotOrigin, 'ClusterID' | 'Time' | 'Stack' | 'Service' | 'ServiceID'>;
  readonly startedAt: number;
  readonly snapshots: SavedSnapshot[];
  readonly errors: string[];
  /** All services of a group share this. See `BackupResult`. */
  readonly dumps: Map<string, LastDump>;
  readonly onBytes: (bytes: number) => void;
  readonly signal: AbortSignal;
  /** The backup includes a dump. Unchanged files are saved again then, because a restore would otherwise prefer the dump. */
  readonly hasDump?: boolean;
}

type Origin = Omit<SnapshotOrigin, keyof Run['origin']>;

/** A replica to save, with the run of its service. */
interface Part extends BackupTarget {
  readonly service: Service;
  readonly run: Run;
  /** The records of its volumes. Its node has confirmed that it has their data. */
  readonly records: readonly VolumeRecord[];
}

/** A volume to save once, although several replicas may write to it. */
interface Archive {
  readonly volume: VolumeReference;
  /** The first of the users. The snapshot gets its tags. */
  readonly part: Part;
  readonly users: readonly Part[];
}

/** Opens the content of a snapshot. */
type Source = (signal: AbortSignal) => AsyncIterable<Uint8Array>;
/** Opens the archive of a volume. Its result is the start of a path that it lacks. */
type ArchiveSource = (signal: AbortSignal) => AsyncGenerator<Uint8Array, string | undefined>;

/** Runs backups on the leader, and checks and prunes the repository. Maintenance never overlaps with a backup. */
export class BackupRunner implements BackupIo, MaintenanceIo {
  readonly #options: RunnerOptions;
  readonly #permits = new Semaphore(MAX_CONCURRENT_BACKUPS);
  /** One semaphore for each stack. A stack runs one backup at a time, so that its operators cannot take all permits. */
  readonly #stacks = new Map<string, Semaphore>();

  constructor(options: RunnerOptions) {
    this.#options = options;
  }

  backUp(subject: string, copiesFiles: boolean, signal: AbortSignal): Promise<BackupResult> {
    const attempt = () => this.#backUpInTurn(subject, copiesFiles, signal);
    // A user who is waiting for the backup is told about a lock at once.
    const isRequested = backupStateOf(this.#options.manager().view(), subject)?.pendingRequest !== undefined;
    return isRequested ? attempt() : this.#retryWhileLocked(attempt, signal);
  }

  /** Runs a backup as soon as the concurrency limits allow it and no maintenance is running. */
  async #backUpInTurn(subject: string, copiesFiles: boolean, signal: AbortSignal): Promise<BackupResult> {
    const work = () => this.#options.lock.shared(() => this.#backUp(subject, copiesFiles, signal));
    const stack = this.#options.manager().view().get('service', subject)?.Spec.Labels?.[STACK_LABEL];
    if (stack === undefined) return await this.#permits.run(work, signal);
    const turn = this.#stacks.get(stack) ?? new Semaphore(1);
    this.#stacks.set(stack, turn);
    return await turn.run(() => this.#permits.run(work, signal), signal);
  }

  maintain(signal: AbortSignal): Promise<MaintenanceResult> {
    const attempt = () => this.#options.lock.exclusive(signal, (access) => this.#checkAndExpire(access, signal));
    return this.#retryWhileLocked(attempt, signal);
  }

  async #checkAndExpire(access: RepositoryAccess, signal: AbortSignal): Promise<MaintenanceResult> {
    const { manager, restic } = this.#options;
    const { Spec, Internal } = requireRepository(manager().view());
    const missingBackups = await this.#correctRecords(access, signal);
    const Reason = await restic.check(access, Internal.Damage ? 'all' : (Internal.Checks ?? 0), signal);
    // Nothing expires in a damaged repository, because the old snapshots may be the only ones that can be read.
    if (Reason !== undefined) return { missingBackups, damage: { Reason, Snapshots: [] } };

    const view = manager().view();
    const recorded = [...view.list('backupRecord')].flatMap((record) => record.Spec.Snapshots);
    const restore = view.get('clusterRestore', CLUSTER_RESTORE_ID);
    const options = {
      restoredAt: restore && Date.parse(restore.CreatedAt),
      shrunkIds: recorded.filter(({ FormerSizeBytes }) => FormerSizeBytes !== undefined).map(({ ID }) => ID),
      serviceIds: new Set(Array.from(view.list('service'), ({ ID }) => ID)),
      clusterId: view.cluster()?.ID ?? '',
      retention: Spec.Retention,
      usedImages: imagesToReplicate(view),
      now: manager().storeNow() + clockOffsetMs(view),
    };
    return { missingBackups, unprunedSnapshots: await restic.expire(access, options, signal) };
  }

  /** Marks the backups whose snapshots are gone as failed, and returns their names. No backup may be running. */
  async #correctRecords(access: RepositoryAccess, signal: AbortSignal): Promise<string[]> {
    const { manager, restic } = this.#options;
    const snapshots = await restic.listOrigins(access, manager().view().cluster()?.ID ?? '', signal);
    const content = { Location: access.Location, snapshots };
    const missing = findMissingBackups(manager().view(), content);
    for (let round = 0; missingSnapshotsUpdate(manager().view(), content).changes.length > 0; round++) {
      if (round === MAX_CORRECTION_ROUNDS) throw failed('the records of the missing backups could not be updated');
      await manager().update((view) => missingSnapshotsUpdate(view, content), signal);
    }
    return missing;
  }

  verify({ Repair }: VerificationRequest, signal: AbortSignal): Promise<MaintenanceResult> {
    const { restic } = this.#options;
    return this.#options.lock.exclusive(signal, async (access) => {
      if (Repair !== undefined) await restic.repair(access, Repair.Snapshots, signal);
      // After a repair, the job marks the deleted snapshots as damaged.
      const missingBackups = Repair === undefined ? await this.#correctRecords(access, signal) : [];
      const Reason = await restic.check(access, 'all', signal);
      if (Reason === undefined) return { missingBackups };
      try {
        const damaged = await Array.fromAsync(restic.findDamaged(access, 'all', signal));
        return { missingBackups, damage: { Reason, Snapshots: damaged.slice(0, MAX_DAMAGED_SNAPSHOTS) } };
      } catch (error) {
        // The check has proven the damage. With a damaged index or a truncated file, no snapshot can be examined until a repair has rebuilt it.
        signal.throwIfAborted();
        return { missingBackups, damage: { Reason: `${Reason}; ${storedError(error)}`, Snapshots: [] } };
      }
    });
  }

  /** Repeats an attempt while the repository is locked, so that a prune from another machine does not fail it. */
  async #retryWhileLocked<T>(attempt: () => Promise<T>, signal: AbortSignal): Promise<T> {
    const { clock } = this.#options;
    const deadline = clock.now() + LOCK_WAIT_MS;
    for (;;) {
      try {
        return await attempt();
      } catch (error) {
        const isLocked = error instanceof RucheError && error.code === 'restic-locked';
        if (!isLocked || clock.now() >= deadline) throw error;
      }
      await sleep(clock, LOCK_POLL_MS, signal);
      signal.throwIfAborted();
    }
  }

  async #backUp(subject: string, copiesFiles: boolean, signal: AbortSignal): Promise<BackupResult> {
    const { clock } = this.#options;
    const manager = this.#options.manager();
    const startedAt = manager.storeNow();
    const access = repositoryAccess(manager.view());
    // Check the repository first, so that no task is paused for a backup that cannot succeed.
    await this.#options.lock.requireUnlocked(access, signal);
    const view = manager.view();
    const origin = { ClusterID: view.cluster()?.ID ?? '', Time: timestamp(manager.storeNow() + clockOffsetMs(view)) };
    const progress = (bytes: number) => backupProgress(manager.view(), subject, bytes, manager.storeNow());
    return await withProgress(clock, manager, progress, async (onBytes) => {
      const run: Run = { access, origin, startedAt, snapshots: [], errors: [], dumps: new Map(), onBytes, signal };
      if (subject === CLUSTER_BACKUP) {
        const errors = await this.#backUpCluster(run);
        return { startedAt, snapshots: run.snapshots, errors };
      }
      const service = view.get('service', subject);
      if (service === undefined) throw failed('the service was removed');
      return await this.#backUpGroup(service, copiesFiles, run);
    });
  }

  /**
   * Saves the cluster state and its images, and returns the errors. The state is encrypted with the repository's
   * password, so that one secret is enough to restore everything.
   */
  async #backUpCluster(run: Run): Promise<string[]> {
    const { exportCluster, manager } = this.#options;
    const errors = await this.#backUpImages(run);
    const NeededImages = Array.from(currentImages(manager().view()).keys(), shortImageId);
    async function* source(signal: AbortSignal) {
      yield* await exportCluster(run.access.Credentials.Password, signal);
    }
    // The cluster's ID takes the place of a node's, so that retention counts the snapshots of all leaders together.
    run.snapshots.push(
      await this.#save(run, { Kind: 'cluster', NodeID: run.origin.ClusterID, Hostname: '', NeededImages }, [], source),
    );
    return errors;
  }

  /** Saves the images of the services that neither a registry nor the repository has. Returns the errors. */
  async #backUpImages(run: Run): Promise<string[]> {
    const { manager, restic, exportImage } = this.#options;
    const { ClusterID } = run.origin;
    if (currentImages(manager().view()).size === 0) return [];
    const handled = new Set((await restic.listOrigins(run.access, ClusterID, run.signal)).map(({ Image }) => Image));
    const errors: string[] = [];
    // A deployment can add an image meanwhile, which the state that is saved next would need.
    for (;;) {
      const next = [...currentImages(manager().view())].find(([id]) => !handled.has(id));
      if (next === undefined) return errors;
      const [Image, name] = next;
      handled.add(Image);
      try {
        await this.#store(run, { Kind: 'image', NodeID: ClusterID, Hostname: '', Image }, (signal) =>
          exportImage(Image, signal),
        );
      } catch (error) {
        run.signal.throwIfAborted();
        errors.push(`the image ${name} was not saved: ${messageOf(error)}`);
      }
    }
  }

  /** Saves each replica of a service and of its peers. If one replica fails, the others are still saved. */
  async #backUpGroup(service: Service, copiesFiles: boolean, common: Run): Promise<BackupResult> {
    const { clock, manager } = this.#options;
    const isDumpRequested = backupStateOf(manager().view(), service.ID)?.pendingRequest?.WithDump === true;
    if (isDumpRequested) await awaitStop(clock, () => manager().view(), service.ID, common.signal);
    const view = manager().view();
    const own = runOf(service, common);
    const members = backupGroupOf(view, service).map((member) => {
      const run = member.ID === service.ID ? own : runOf(member, common);
      const mustDump = isDumpRequested && run === own;
      const { targets, errors } = planBackup(view, mustDump ? withDump(member) : member, copiesFiles, mustDump);
      run.errors.push(...errors);
      return { subject: member.ID, run, targets: targets.map((target) => ({ ...target, service: member, run })) };
    });
    const targets = members.flatMap((member) => member.targets);
    const files = targets.filter(({ dump }) => dump === undefined);
    const dumps = targets.filter(({ dump }) => dump !== undefined);
    // The replicas of a single service are saved in turn, so that they are not all paused at once.
    const batches = Map.groupBy(files, (target) => (members.length > 1 ? target.node.ID : target));
    for (const batch of batches.values()) await this.#backUpTogether(batch, { ...common, hasDump: dumps.length > 0 });
    // The dumps come last, so that an interrupted backup leaves no dump that is newer than the files.
    for (const dump of dumps) await this.#backUpTogether([dump], common);

    const peers = members
      .filter(({ run }) => run !== own)
      .map(({ subject, run: { snapshots, errors } }) => ({ subject, snapshots, errors }));
    return { startedAt: own.startedAt, snapshots: own.snapshots, errors: own.errors, dumps: own.dumps, peers };
  }

  /** Saves one replica, or the files of several replicas on one node. It adds the errors to their runs. */
  async #backUpTogether(targets: ReadonlyArray<Omit<Part, 'records'>>, common: Run): Promise<void> {
    const view = this.#options.manager().view();
    const parts: Part[] = [];
    for (const target of targets)
      await collectingErrors([target], async () => {
        const names = target.volumes.map(({ Name }) => Name);
        const records = await requireRecordedData(this.#options, view, target.node.ID, names, common.signal);
        parts.push({ ...target, records });
      });
    const [first] = parts;
    if (first === undefined) return;

    const nodeId = first.node.ID;
    await collectingErrors(parts, async () => {
      if (first.dump !== undefined) return await this.#backUpDump(first, first.dump);
      try {
        await this.#backUpFiles(nodeId, parts, (volume) => isInPool(view, nodeId, volume), common);
      } catch (error) {
        if (!canReadWithoutSnapshot(error)) throw error;
        // Nothing has been saved yet, because the snapshots come first. The status reports their failure.
        await this.#backUpFiles(nodeId, parts, () => false, common);
      }
    });
  }

  async #backUpDump(part: Part, dump: NonNullable<Part['dump']>): Promise<void> {
    const { service, node, volumes, owners, records, run } = part;
    const { containerId, command, opened } = dump;
    const { transport, manager } = this.#options;
    const Time = timestamp(manager().storeNow() + clockOffsetMs(manager().view()));
    const followsFiles = run.snapshots.some(({ Kind, NodeID }) => Kind === 'files' && NodeID === node.ID);
    const NetworkVolumes = networkVolumeMounts(service.Spec).map(dataNameOf).sort();
    const origin = { ...originOf(part, owners ?? records), Kind: 'dump', followsFiles, NetworkVolumes } as const;
    let StoppedAt: number | undefined;
    const source: Source = async function* (signal) {
      if (containerId !== undefined) return yield* transport.dump(node.ID, { containerId, command }, signal);
      const plan = () => planStoppedDump(manager().view(), service, part, command);
      const sources = opened.map(({ Name }) => Name);
      StoppedAt = yield* transport.dumpStopped(node.ID, sources, plan, signal);
    };
    const names = volumes.map(({ Name }) => Name);
    const saved = await this.#save({ ...run, origin: { ...run.origin, Time } }, origin, names, source);
    // A database is usually still empty in the backup that follows its first deployment.
    const isCompared = saved.SizeBytes < MAX_COMPARED_DUMP_BYTES && !isFirstScheduled(manager().view(), service);
    const VolumeBytes = isCompared ? await this.#measureVolume(part) : undefined;
    run.snapshots.push({ ...saved, ...(VolumeBytes !== undefined && { VolumeBytes }) });
    const last = { ServiceID: service.ID, SnapshotID: saved.ID, ...(StoppedAt !== undefined && { StoppedAt }) };
    for (const { ID } of opened) run.dumps.set(ID, last);
  }

  /** Returns the size of the smallest volume of a replica that could be a database, or `undefined` if that is unknown. */
  async #measureVolume({ node, volumes, run }: Part): Promise<number | undefined> {
    const { clock, transport } = this.#options;
    if (volumes.length === 0) return undefined;
    const smallestOf = (sizes: readonly number[]) =>
      sizes.filter((bytes) => bytes >= MIN_COMPARED_VOLUME_BYTES).sort((a, b) => a - b)[0];
    const isMounted = (name: string | undefined) => volumes.some(({ Name }) => Name === name);
    const archives = run.snapshots.filter(
      ({ Kind, NodeID, Volumes }) => Kind === 'files' && NodeID === node.ID && isMounted(Volumes[0]),
    );
    if (archives.length > 0) return smallestOf(archives.map(({ SizeBytes }) => SizeBytes));
    try {
      const deadline = { timeoutMs: MEASURE_TIMEOUT_MS, what: 'measuring the volumes', signal: run.signal };
      const listed = await withTimeout(clock, deadline, (signal) => transport.list(node.ID, true, signal));
      return smallestOf(listed.filter(({ Name }) => isMounted(Name)).map(({ SizeBytes = 0 }) => SizeBytes));
    } catch {
      // The dump is stored, and a node with too many files to measure must not make every backup fail.
      run.signal.throwIfAborted();
      return undefined;
    }
  }

  /**
   * Saves all volumes of some replicas on one node as of one instant. Pooled volumes are read from snapshots. A replica
   * that has other volumes too is paused before the snapshots, and stays paused while those volumes are read.
   */
  async #backUpFiles(
    nodeId: NodeId,
    parts: readonly Part[],
    isPooled: (volume: VolumeReference) => boolean,
    common: Run,
  ): Promise<void> {
    const { clock, transport, manager } = this.#options;
    const view = manager().view();
    const archives = archivesOf(parts);
    const pooled = archives.map(({ volume }) => volume).filter(isPooled);
    const plain = archives.filter(({ volume }) => !isPooled(volume));
    using held = new DisposableStack();
    const takeAndHold = async (signal: AbortSignal) => {
      const taken = await takeSnapshots(this.#options, view, { nodeId, volumes: pooled, reason: 'automatic' }, signal);
      const ids = taken.map(({ id }) => id);
      held.use(await transport.holdSnapshots(nodeId, ids, common.signal));
      return taken;
    };
    // The tasks resume at the latest when this function returns or throws, because that aborts its signal.
    const takeAndSavePlain = () =>
      withStallTimeout(
        clock,
        { timeoutMs: PAUSED_STALL_MS, signal: common.signal },
        async (signal, onProgress, stopWatching) => {
          const paused = parts.flatMap(({ volumes }) => (volumes.every(isPooled) ? [] : volumes));
          const resume = await transport.pause(nodeId, paused, signal);
          const taken = await takeAndHold(signal);
          const onBytes = (bytes: number) => {
            onProgress();
            common.onBytes(bytes);
          };
          for (const entry of plain) {
            const { part, volume } = entry;
            async function* source(inner: AbortSignal) {
              const snapshot = { hasUntracked: entry.users.some(({ untracked }) => untracked?.includes(volume.Name)) };
              const omittedPath = yield* transport.read(nodeId, volume, inner, { snapshot, omitsLongPaths: true });
              // The task need not wait while restic uploads the rest.
              if (entry === plain.at(-1)) {
                await resume();
                stopWatching();
              }
              return omittedPath;
            }
            const run = { ...part.run, onBytes, signal };
            const saved = await this.#saveFiles({ ...entry, part: { ...part, run } }, source);
            for (const user of entry.users) user.run.snapshots.push(saved);
          }
          return taken;
        },
      );

    const local = plain.length === 0 ? await takeAndHold(common.signal) : await takeAndSavePlain();
    if (plain.length === 0 && !common.hasDump && (await this.#reuseUnchanged(parts, local, common))) return;
    for (const archive of archives) {
      const id = local.find(({ volume }) => volume === archive.volume.Name)?.id;
      if (id === undefined || !isPooled(archive.volume)) continue;
      await collectingErrors(archive.users, async () => {
        const request = { id, listsProjectFiles: true, omitsLongPaths: true };
        const saved = await this.#saveFiles(archive, (signal) => transport.readSnapshot(nodeId, request, signal));
        for (const { run } of archive.users) run.snapshots.push({ ...saved, LocalID: id });
      });
    }
  }

  async #saveFiles({ volume, part, users }: Archive, source: ArchiveSource): Promise<SavedSnapshot> {
    const Volume = volume.Name;
    const records = part.records.filter(({ Name }) => Name === Volume);
    const Hostnames = records.flatMap((record) => record.Hostnames ?? []);
    const SharedWith = users.slice(1).map(({ service }) => nameOf('service', service));
    const origin = { ...originOf(part, records), Hostnames, Kind: 'files', Volume, SharedWith } as const;
    let OmittedPath: string | undefined;
    const saved = await this.#save(part.run, origin, [Volume], async function* (signal) {
      OmittedPath = yield* source(signal);
    });
    return OmittedPath === undefined ? saved : { ...saved, OmittedPath };
  }

  /**
   * Reports the newest backup of some replicas again and returns true, if it was made from exactly these local snapshots.
   * The data is unchanged then, and need not be uploaded again. Either all volumes are reused or none, because a restore
   * recognizes the archives of one backup by their common time.
   */
  async #reuseUnchanged(parts: readonly Part[], local: readonly ReportedSnapshot[], common: Run): Promise<boolean> {
    const { manager, restic } = this.#options;
    const view = manager().view();
    const reusable: Array<{ readonly run: Run; readonly saved: SavedSnapshot }> = [];
    for (const part of parts) {
      const earlier = backupStateOf(view, part.run.origin.ServiceID ?? '')?.record?.Snapshots ?? [];
      for (const { id } of snapshotsOf(part, local)) {
        const saved = earlier.find(({ LocalID }) => LocalID === id);
        if (saved === undefined) return false;
        reusable.push({ run: part.run, saved });
      }
    }
    if (requireRepository(view).Internal.Damage !== undefined) return false;

    const stored = (await restic.listOrigins(common.access, common.origin.ClusterID, common.signal)).filter(
      ({ ServiceID, Slot }) => parts.some(({ run, slot }) => run.origin.ServiceID === ServiceID && slot === Slot),
    );
    const newestTime = stored
      .map(({ Time }) => Time)
      .sort()
      .at(-1);
    const newest = stored.filter(({ Time }) => Time === newestTime);
    if (!reusable.every(({ saved }) => newest.some(({ ID }) => ID.startsWith(saved.ID)))) return false;
    for (const { run, saved } of reusable) run.snapshots.push({ ...saved, At: run.startedAt });
    return true;
  }

  async #store(run: Run, origin: Origin, source: Source): Promise<Pick<SavedSnapshot, 'ID' | 'SizeBytes'>> {
    const { clock, restic } = this.#options;
    let SizeBytes = 0;
    const ID = await withStallTimeout(clock, { timeoutMs: STALL_MS, signal: run.signal }, (signal, onProgress) => {
      const content = counted(source(signal), (bytes) => {
        SizeBytes += bytes;
        onProgress();
        run.onBytes(bytes);
      });
      return restic.store(run.access, { ...run.origin, ...origin }, content, signal);
    });
    return { ID, SizeBytes };
  }

  async #save(
    run: Run,
    origin: Origin & Pick<SavedSnapshot, 'Kind'>,
    Volumes: readonly string[],
    source: Source,
  ): Promise<SavedSnapshot> {
    const { ID, SizeBytes } = await this.#store(run, origin, source);
    const NodeID = origin.NodeID as NodeId; // It is the cluster's ID for the cluster state, which has no volumes.
    const { Kind, VolumeIDs = [] } = origin;
    return {
      ID,
      Kind,
      NodeID,
      Volumes,
      ...(VolumeIDs.length > 0 && { VolumeIDs }),
      SizeBytes,
      At: run.startedAt,
    };
  }
}

function isFirstScheduled(view: View, { ID }: Service): boolean {
  const { record } = backupStateOf(view, ID) ?? {};
  return record?.Attempt === undefined && record?.Request === undefined;
}

function runOf(service: Service, common: Run): Run {
  const Stack = service.Spec.Labels?.[STACK_LABEL];
  const names = { Service: nameOf('service', service), ServiceID: service.ID, ...(Stack !== undefined && { Stack }) };
  return { ...common, origin: { ...common.origin, ...names }, snapshots: [], errors: [] };
}

/** Does some work, and adds its error to the run of each replica that depends on it. It throws only after an abort. */
async function collectingErrors(parts: ReadonlyArray<Pick<Part, 'run'>>, work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (error) {
    for (const run of new Set(parts.map((part) => part.run))) {
      run.signal.throwIfAborted();
      run.errors.push(messageOf(error));
    }
  }
}

function archivesOf(parts: readonly Part[]): Archive[] {
  const archives = new Map<string, Archive>();
  for (const part of parts)
    for (const volume of part.volumes) {
      const archive = archives.get(volume.Name) ?? { volume, part, users: [] };
      archives.set(volume.Name, { ...archive, users: [...archive.users, part] });
    }
  return [...archives.values()];
}

function snapshotsOf({ volumes }: Part, local: readonly ReportedSnapshot[]): ReportedSnapshot[] {
  return local.filter(({ volume }) => volumes.some(({ Name }) => Name === volume));
}

function originOf({ node, slot }: Part, records: readonly VolumeRecord[]): Omit<Origin, 'Kind'> {
  return {
    NodeID: node.ID,
    Hostname: nameOf('node', node),
    Slot: slot,
    VolumeIDs: records.map(({ ID }) => ID).sort(),
    IsAfterReset: records.some(({ Replaces }) => Replaces !== undefined),
  };
}
