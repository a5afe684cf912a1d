import { baseError, RucheError, sleep } from '../../../src/base/index.ts';
import {
  backupGroupOf,
  planBackup,
  type StepInput,
  type StepResult,
  snapshotGroupOf,
  type VolumeCheckIo,
  type VolumeIo,
  type VolumeOperationIo,
} from '../../../src/control/index.ts';
import type { Manager } from '../../../src/manager/index.ts';
import {
  type BackupSnapshot,
  CLUSTER_BACKUP,
  changesNode,
  type ExpectedVolume,
  keptVolumeName,
  type Node,
  type NodeId,
  nameOf,
  type Service,
  STACK_LABEL,
  sourceAs,
  stackId,
  TRASH_MS,
  volumesOfOperation,
} from '../../../src/model/index.ts';
import type { HostState } from '../../../src/rpc/index.ts';
import type { View } from '../../../src/store/index.ts';
import {
  ChainRunner,
  type CopyTransport,
  isInPool,
  requireRecordedData,
  reviewCopies,
  StandbyRunner,
  standbySteps,
} from '../../../src/volumes/index.ts';
import type { Micros } from '../virtual/index.ts';
import { UPGRADED_ENTRY } from '../workload/databases.ts';
import { ChainRepository, SIMULATED_HOUR_MS, simulatedChainIo } from './chains.ts';
import type { Host } from './host.ts';
import { volumeNamesOf } from './host-volumes.ts';
import type { JobEnvironment } from './leader-jobs.ts';
import type { Seams } from './seams.ts';
import { type CallVolumes, simulatedStandbyTransport } from './standby.ts';

const MAX_LATENCY_MS = 500;
/** The trash keeps a copy for 100 seconds instead of seven days, so that some expire within a run. */
export const SIMULATED_TRASH_MS = 100_000;

/** Runs some work on a node. The request or the response is lost if the node is unreachable at that time. */
type Call = <T>(nodeId: NodeId, signal: AbortSignal, work: (host: Host) => T | Promise<T>) => Promise<T>;

interface SimulatedSnapshot extends BackupSnapshot {
  readonly entries: readonly number[];
  /** The last entry that was acknowledged under the snapshot's volume ID before the backup started. */
  readonly expectedEntry: number | undefined;
}

export function generationKey(volume: Pick<ExpectedVolume, 'ID' | 'Generation'> | undefined): string {
  return `${volume?.ID}/${volume?.Generation}`;
}

export const copyKey = (nodeId: NodeId, recordId: string): string => `${nodeId} ${recordId}`;

/** The data of a simulated cluster, and the I/O of the real jobs that check, move, back up and restore it. */
export class ClusterData {
  /** The entries of each volume that clients have seen. Only a restore or a reset removes any. */
  readonly acknowledged = new Map<string, readonly number[]>();
  /** Every entry that a client has seen, including those that a user has discarded since. */
  readonly everAcknowledged = new Set<number>();
  /** The virtual time until which a user's command may discard the data of a volume, by its name. */
  readonly discardedUntil = new Map<string, Micros>();
  /** The last acknowledged entry of each generation of a record, by `generationKey`. Only an older disk removes one. */
  readonly lastEntries = new Map<string, number>();
  /** The entries that the last restore or import of each volume has removed. */
  readonly discarded = new Map<string, readonly number[]>();
  /** What each operation has last staged from a standby's copy, by operation and volume. */
  readonly clones = new Map<string, readonly number[]>();
  readonly snapshots: SimulatedSnapshot[] = [];
  readonly chains = new ChainRepository();
  /** The entries that have vanished from the host that wrote them, because its disk went back to an image. */
  readonly lostWithDisk = new Set<number>();
  /** Set once an older state of the cluster has been restored. The nodes can then have other data than the store says. */
  isStoreOlder = false;
  /** The standbys' copies that such a state lists although their nodes had released them, by `copyKey`. */
  readonly releasedCopies = new Set<string>();
  /** How long the trash keeps a copy. */
  trashMs = SIMULATED_TRASH_MS;
  /** The I/O of each manager that has started, for the requests of nodes. */
  readonly ioOfManager = new WeakMap<Manager, VolumeIo>();
  /** Returns the host of a node if its daemon runs and can be reached. */
  readonly reach: (nodeId: NodeId) => Host | undefined;
  readonly #probeHost: (node: Node) => HostState;

  /** @param probeHost Returns what the host at a node's address says about that node's tasks. */
  constructor(reach: ClusterData['reach'], probeHost: (node: Node) => HostState) {
    this.reach = reach;
    this.#probeHost = probeHost;
  }

  /** Returns the archives and the states of chains, oldest first. */
  listBackups(): BackupSnapshot[] {
    const states = this.chains.list();
    return states.length === 0
      ? this.snapshots
      : [...this.snapshots, ...states].sort((a, b) => a.Time.localeCompare(b.Time));
  }

  leaderIo(
    { clock, random }: JobEnvironment,
    manager: () => Pick<Manager, 'view' | 'storeNow'>,
    { sourceCheck, standbyTransport, hostProbe, chainRepository }: Seams,
  ): VolumeIo {
    const view = () => manager().view();
    const connect = async (nodeId: NodeId, signal: AbortSignal) => {
      await sleep(clock, 1 + random.below(MAX_LATENCY_MS), signal);
      signal.throwIfAborted();
      const host = this.reach(nodeId);
      if (host === undefined)
        throw baseError('deadline-exceeded', { what: 'the connection', timeoutMs: MAX_LATENCY_MS });
      return host;
    };
    const call: Call = async (nodeId, signal, work) => {
      const result = await work(await connect(nodeId, signal));
      await connect(nodeId, signal);
      return result;
    };
    const transport = {
      check: (nodeId, volumes, signal) =>
        call(nodeId, signal, ({ data }) => Array.fromAsync(volumes, (volume) => data.check(volume, signal))),
      supersede: (nodeId, volumes, signal) =>
        call(nodeId, signal, async ({ data }) => {
          for (const volume of volumes) await data.marks.supersede(volume, signal);
        }),
    } satisfies VolumeCheckIo;
    const check: typeof transport.check = async (...request) => (await transport.check(...request)).map(sourceCheck);
    const read = async (nodeId: NodeId, name: string, signal: AbortSignal) => {
      const lastEntries = new Map(this.lastEntries);
      const entries = await call(nodeId, signal, ({ data }) => [...(data.volumes.get(name)?.entries ?? [])]);
      const records = await requireRecordedData({ clock, transport: { check } }, view(), nodeId, [name], signal);
      return {
        entries,
        expectedEntry: lastEntries.get(generationKey(records[0])),
        VolumeIDs: records.map(({ ID }) => ID),
      };
    };
    /** Stages the entries that `entriesOf` returns for each volume. */
    const stage = async (
      { ID, Spec }: StepInput,
      signal: AbortSignal,
      entriesOf: (name: string, at: number) => Promise<readonly number[]>,
    ) => {
      const Receipts = await Array.fromAsync(Spec.Volumes, async ({ Volume: { Name, IsPooled } }, at) => {
        const entries = await entriesOf(Name, at);
        const isClone = Spec.Source.Kind === 'local-snapshot' && Spec.Source.NodeID === Spec.Target.NodeID;
        return await call(Spec.Target.NodeID, signal, ({ data }) => {
          if (IsPooled && !isClone && data.pool.isFull) throw new Error('the volume pool is full');
          return data.stage(ID, Name, entries);
        });
      });
      return { Receipts };
    };
    const saved = (id: string | undefined) => this.snapshots[Number(id)]?.entries ?? [];
    const takeSnapshots: VolumeIo['takeSnapshots'] = async (nodeId, names, reason, signal) => {
      const pooled = names.filter((Name) => isInPool(view(), nodeId, { Name, Labels: {} }));
      const records = await requireRecordedData({ clock, transport: { check } }, view(), nodeId, pooled, signal);
      const group = snapshotGroupOf(view(), records);
      const taken = await call(nodeId, signal, ({ data }) => data.takeSnapshots(group, reason));
      return taken.filter(({ volume }) => names.includes(volume));
    };
    const sendHolders: VolumeIo['sendHolders'] = (nodeId, holders, signal) =>
      call(nodeId, signal, ({ data }) => data.pool.reconcileHolds(holders));
    const copyTransport: CopyTransport = {
      listCopyRecords: (nodeId, signal) => call(nodeId, signal, ({ data }) => data.copies.listRecordIds()),
      reviewCopies: (nodeId, review, signal) =>
        call(nodeId, signal, ({ data }) =>
          data.copies.review({ ...review, now: review.now * (TRASH_MS / this.trashMs) }, signal),
        ),
    };
    const stackVolumes: VolumeIo['stackVolumes'] = {
      list: (nodeId, _withSizes, signal) => call(nodeId, signal, ({ data }) => data.listVolumes()),
      forget: (nodeId, { Name }, _deletesData, signal) =>
        call(nodeId, signal, async (host) => {
          if (isInUse(host, Name)) throw new Error(`${Name} is in use`);
          if (host.data.volumes.has(Name)) await host.data.copies.removeVolume(Name, true, signal);
          await host.data.marks.forget(Name, signal);
        }),
      deletePreviewVolume: (nodeId, { Name }, signal) =>
        call(nodeId, signal, async (host) => {
          if (isInUse(host, Name)) throw new Error(`${Name} is in use`);
          await host.data.copies.deletePreviewVolume(Name, signal);
          await host.data.marks.forget(Name, signal);
        }),
    };
    const sourceOf = ({ Spec: { Source, Target } }: StepInput) => (Source.Kind === 'node' ? Source : Target).NodeID;

    const callVolumes: CallVolumes = (nodeId, signal, work) =>
      call(nodeId, signal, (host) => work(host.data, (name) => isInUse(host, name)));
    const chainIo = simulatedChainIo({ clock, random }, callVolumes, this.chains);
    const syncs = simulatedStandbyTransport({ clock, random }, callVolumes, (receipt, entries) =>
      this.clones.set(receipt, entries),
    );
    const standbyOptions = { clock, manager, transport: standbyTransport(syncs) };
    const standby = new StandbyRunner(standbyOptions);
    const probeHost = async (node: Node) => hostProbe(this.#probeHost(node));
    const operations: VolumeOperationIo = {
      ...standbySteps({ ...standbyOptions, runner: standby, probeHost }),
      copy: (move, signal) => call(sourceOf(move), signal, () => ({ TotalBytes: 1 })),
      finish: (move, signal) =>
        stage(move, signal, async (name) => {
          const NodeID = sourceOf(move);
          if (await call(NodeID, signal, (host) => isInUse(host, name))) throw new Error(`${name} is in use`);
          return (await read(NodeID, name, signal)).entries;
        }),
      unpack: (restore, signal) =>
        stage(restore, signal, async (_name, at) => {
          const snapshot = sourceAs('snapshot', restore).Snapshots[at];
          return snapshot?.Chain === undefined ? saved(snapshot?.ID) : this.chains.receive(snapshot.ID).entries;
        }),
      clone: (restore, signal) =>
        stage(restore, signal, async (name, at) => {
          const { NodeID, SnapshotIDs } = sourceAs('local-snapshot', restore);
          const entries = await call(NodeID, signal, ({ data }) => data.readCopy(SnapshotIDs[at] ?? ''));
          if (entries === undefined) throw new Error(`the snapshot of ${name} does not exist`);
          return entries;
        }),
      preserve: async (restore, signal) => {
        const names = volumesOfOperation(restore);
        const taken = await takeSnapshots(restore.Spec.Target.NodeID, names, 'before-restore', signal).catch(
          (error: unknown) => {
            // As in the real step, missing data does not prevent its own restore.
            if (error instanceof RucheError && error.code === 'volume-operation-refused') return [];
            throw error;
          },
        );
        return taken.length === names.length ? { UndoSnapshots: taken.map(({ id }) => id) } : {};
      },
      stageEmpty: (restore, signal) => stage(restore, signal, async () => []),
      setPasswords: async () => undefined,
      checkLogins: async () => undefined,
      rehearseUpgrade: (operation, signal) => stage(operation, signal, async () => []),
      upgrade: async (operation, signal) => {
        const { NodeID } = operation.Spec.Target;
        await stage(operation, signal, async (name) => {
          if (await call(NodeID, signal, (host) => isInUse(host, name))) throw new Error(`${name} is in use`);
          return [...(await read(NodeID, name, signal)).entries, UPGRADED_ENTRY];
        });
        return undefined;
      },
      swap: (operation, signal) =>
        call(operation.Spec.Target.NodeID, signal, (host) =>
          swapStaged(host, operation, signal, (name, entries, previous) => {
            const { Source, Stack } = operation.Spec;
            if (changesNode(Source) || Source.Kind === 'conversion' || Source.Kind === 'upgrade') return;
            if (Source.Kind === 'dump') return void this.discarded.delete(name);
            this.discarded.set(
              name,
              previous.filter((entry) => !entries.includes(entry)),
            );
            if (!isAutomatic(view(), Stack, operation.ID)) this.acknowledged.set(name, entries);
          }),
        ),
      load: (restore, signal) =>
        call(restore.Spec.Target.NodeID, signal, ({ data }): undefined => {
          if (random.below(3) === 0) throw new Error('the restore command has failed');
          const entries = saved(sourceAs('dump', restore).Snapshot.ID);
          for (const name of volumesOfOperation(restore)) data.open(name).entries.push(...entries);
        }),
      revert: (restore, signal) =>
        call(restore.Spec.Target.NodeID, signal, async (host): Promise<undefined> => {
          for (const name of volumesOfOperation(restore)) await revertSwap(host, restore, name, signal);
        }),
      discard: (operation, signal) =>
        call(operation.Spec.Target.NodeID, signal, ({ data }): undefined => {
          for (const name of volumesOfOperation(operation)) {
            const kept = keptVolumeName(name, operation.ID);
            data.staged.delete(`${operation.ID}/${name}`);
            if (data.volumes.get(kept)?.entries.length === 0) data.delete(kept);
          }
        }),
    };
    const backups: VolumeIo['backups'] = {
      maintain: async () => ({}),
      verify: async () => ({}),
      backUp: async (subject, _copiesFiles, signal) => {
        const startedAt = view().storeTime;
        if (subject === CLUSTER_BACKUP) return { startedAt, snapshots: [], errors: [] };
        const service = view().get('service', subject);
        if (service === undefined) throw new Error('the service was removed');
        const ClusterID = view().cluster()?.ID ?? '';
        const unused = { Time: new Date(startedAt).toISOString(), ClusterID, Hostname: '', Path: '', SizeBytes: 1 };
        const save = async (member: Service) => {
          const { targets, errors } = planBackup(view(), member, true);
          const origin = { Service: nameOf('service', member), Stack: member.Spec.Labels?.[STACK_LABEL] ?? '' };
          for (const { node, slot: Slot, volumes } of targets)
            for (const { Name: Volume } of volumes) {
              const content = await read(node.ID, Volume, signal);
              const ID = String(this.snapshots.length);
              this.snapshots.push({
                ID,
                Kind: 'files',
                NodeID: node.ID,
                Slot,
                Volume,
                ...origin,
                ...unused,
                ...content,
              });
            }
          return { subject: member.ID, snapshots: [], errors };
        };
        const others = backupGroupOf(view(), service).filter(({ ID }) => ID !== subject);
        const { errors } = await save(service);
        return { startedAt, snapshots: [], errors, peers: await Array.fromAsync(others, save) };
      },
    };
    return {
      ready: Promise.resolve(),
      checks: transport,
      operations,
      backups,
      chains: new ChainRunner({
        ...chainIo,
        restic: chainRepository(chainIo.restic),
        clock,
        manager,
        hourMs: SIMULATED_HOUR_MS,
      }),
      takeSnapshots,
      comparisons: {
        compareSnapshots: (nodeId, ids, signal) => call(nodeId, signal, ({ data }) => data.hasChangedSince(ids)),
        // Simulated entries have no times, so only an empty volume is known to be unchanged.
        hasWritesSince: (nodeId, { Name }, _sinceMs, signal) =>
          call(nodeId, signal, ({ data }) => data.open(Name).entries.length > 0),
      },
      sendHolders,
      reviewCopies: (nodeId, signal) => reviewCopies({ manager, transport: copyTransport }, nodeId, signal),
      standby,
      proveAncestry: (...request) => standby.proveAncestry(...request),
      retire: syncs.retire,
      stackVolumes,
      clones: {
        listBackups: async () => this.listBackups(),
        async *runCommand(nodeId, _request, signal) {
          yield await call(nodeId, signal, () => new TextEncoder().encode('checked\nruche-check-status=0\n'));
        },
        now: () => clock.now(),
      },
    };
  }
}

/** No user has given up any entries for the restore of an automatic rollback. */
function isAutomatic(view: View, stack: string | undefined, operationId: string): boolean {
  const deployment = view.get('stack', stackId(stack ?? ''))?.Deployment;
  return deployment?.Rollback !== undefined && deployment.Data?.OperationID === operationId;
}

export function isInUse({ engine }: Host, name: string): boolean {
  return engine.containers().some((container) => container.isRunning && volumeNamesOf(container).includes(name));
}

/** Like the real swap, it moves the replaced data to the trash, and it can be repeated. */
async function swapStaged(
  host: Host,
  { ID, Spec }: StepInput,
  signal: AbortSignal,
  onSwapped: (name: string, entries: readonly number[], previous: readonly number[]) => void,
): Promise<StepResult> {
  const { data } = host;
  const volumes = Spec.Volumes.map(({ Volume }) => Volume);
  const pending = volumes.filter(({ Name }) => data.staged.has(`${ID}/${Name}`));
  if (pending.some(({ Name }) => isInUse(host, Name))) return { refusal: 'a container still uses the volume' };

  if (pending.some(({ IsPooled }) => IsPooled)) data.pool.requireIo('write');
  const trashReplaced = data.copies.startReplacement(ID);
  const heldBy = Spec.Source.Kind === 'dump' ? ID : undefined;
  for (const { Name, IsPooled = false } of pending) {
    const entries = data.staged.get(`${ID}/${Name}`) ?? [];
    data.staged.delete(`${ID}/${Name}`);
    onSwapped(Name, entries, data.open(Name).entries);
    const keptName = keptVolumeName(Name, ID);
    await trashReplaced(Name, { keptName, heldBy, moveData: async () => data.moveData(Name, keptName) });
    data.open(Name).entries = [...entries];
    data.setPooled(Name, IsPooled);
    await data.marks.protect(Name, signal);
  }
  return { KeptVolumes: volumes.map(({ Name }) => keptVolumeName(Name, ID)).filter((name) => data.volumes.has(name)) };
}

async function revertSwap(host: Host, { ID, KeptVolumes }: StepInput, name: string, signal: AbortSignal) {
  const { data } = host;
  if (isInUse(host, name)) throw new Error('a container still uses the volume');
  const keptName = keptVolumeName(name, ID);
  if (!KeptVolumes.includes(keptName)) {
    data.destroy(name);
    return await data.marks.forget(name, signal);
  }
  const kept = data.volumes.get(keptName);
  if (kept === undefined) throw new Error(`volume ${keptName} does not exist`);
  if (kept.entries.length > 0) {
    data.destroyedEntries.push(...data.open(name).entries);
    data.moveData(keptName, name);
  }
  await data.marks.protect(name, signal);
  await data.copies.releaseReplaced(keptName);
}
