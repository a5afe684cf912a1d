/**
 * Does the leader's I/O for volume operations. A restore first stages its data in temporary volumes on the target,
 * which returns a receipt that identifies that data. The swap then puts it in the place of the old data.
 */
import { assert, type Random, RucheError, withTimeout } from '../base/index.ts';
import {
  loadStart,
  operationProgress,
  repositoryAccess,
  requireLoadableDump,
  requireOpenableData,
  type VolumeOperationIo,
} from '../control/index.ts';
import { type NodeId, sourceAs } from '../model/index.ts';
import type { RunnerOptions } from './backups/backup-runner.ts';
import { withProgress } from './backups/progress.ts';
import { ChainReader, type OpenChain } from './chains/reader.ts';
import { requireRestoredLogins, setRestoredPasswords } from './databases/restored-logins.ts';
import { upgradeRunner } from './databases/upgrade-runner.ts';
import { moveRunner } from './move-runner.ts';
import type { standbySteps } from './standby/steps.ts';
import { counted, resultOf, withStallTimeout } from './streams.ts';
import { takeSnapshots } from './take-snapshots.ts';
import type { Staging } from './transport/operations.ts';

/** A restore is aborted after this long without progress. The time includes the node's flush of the unpacked files. */
const STALL_MS = 15 * 60_000;
/** The time limit of a swap. It is short, because a swap only renames directories. */
const SWAP_TIMEOUT_MS = 60_000;
const DISCARD_TIMEOUT_MS = 30 * 60_000;

/** Returns the I/O of moves, restores and imports on the leader. */
export function operationRunner(
  options: Pick<RunnerOptions, 'clock' | 'manager' | 'transport' | 'restic'> & { readonly random: Random },
): Omit<VolumeOperationIo, keyof ReturnType<typeof standbySteps>> {
  const { clock, manager, transport, restic } = options;

  function reporting<T>(id: string, TotalBytes: number, work: (onBytes: (bytes: number) => void) => Promise<T>) {
    const local = manager();
    const progress = (ProgressBytes: number) => operationProgress(local.view(), id, { ProgressBytes, TotalBytes });
    return withProgress(clock, local, progress, work);
  }

  /** A node receives each archive twice, to unpack it and to verify the result, so each reading is half of the progress. */
  function reportingStaging<T>(id: string, sizeBytes: number, work: (onBytes: (bytes: number) => void) => Promise<T>) {
    return reporting(id, sizeBytes, (onBytes) => work((bytes) => onBytes(Math.floor(bytes / 2))));
  }

  /** Has a node unpack an archive, and compare the files with a second reading of it. Returns the receipt. */
  async function stageArchive(
    nodeId: NodeId,
    staging: Staging,
    sizeBytes: number,
    archive: (signal: AbortSignal) => AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<string> {
    await withStallTimeout(clock, { timeoutMs: STALL_MS, signal }, (inner, onProgress) =>
      transport.stage(nodeId, staging, sizeBytes, counted(archive(inner), onProgress), inner),
    );
    // tar reads the holes of a sparse file without taking any input, so a stall cannot be detected. Only the job's
    // deadline applies here.
    const ended = new AbortController();
    const inner = AbortSignal.any([signal, ended.signal]);
    return await transport.verify(nodeId, staging, archive(inner), inner).finally(() => ended.abort());
  }

  /** Has a node receive the streams of a continuous backup. btrfs checks them as they arrive, so they are read once. */
  function stageChain(nodeId: NodeId, staging: Staging, { request, streams }: OpenChain, signal: AbortSignal) {
    return withStallTimeout(clock, { timeoutMs: STALL_MS, signal }, (inner, onProgress, stopWatching) => {
      async function* input() {
        yield* counted(streams, onProgress);
        // The node may still have to copy the files out of its pool.
        stopWatching();
      }
      return transport.stageChain(nodeId, { ...request, ...staging }, input(), inner);
    });
  }

  return {
    ...moveRunner(options),
    ...upgradeRunner(options),
    async setPasswords(operation, signal) {
      await setRestoredPasswords({ clock, view: manager().view(), nodes: transport }, operation, signal);
      return undefined;
    },
    async checkLogins({ Spec }, signal) {
      await requireRestoredLogins({ clock, view: manager().view(), nodes: transport }, Spec, signal);
      return undefined;
    },
    unpack({ ID: operationId, Spec }, signal) {
      const { Snapshots } = sourceAs('snapshot', { Spec });
      const { NodeID } = Spec.Target;
      const access = repositoryAccess(manager().view());
      const totalBytes = Snapshots.reduce((sum, { SizeBytes }) => sum + SizeBytes, 0);
      return reportingStaging(operationId, totalBytes, async (onBytes) => {
        const Receipts: string[] = [];
        using chains = new ChainReader(options, access, signal);
        for (const [at, { Volume: volume }] of Spec.Volumes.entries()) {
          const snapshot = Snapshots[at];
          assert(snapshot !== undefined, 'each volume has a snapshot');
          const staging = { operationId, volume };
          if (snapshot.Chain !== undefined) {
            const { request, streams } = await chains.open(snapshot);
            const reported = counted(streams, (bytes) => onBytes(2 * bytes));
            Receipts.push(await stageChain(NodeID, staging, { request, streams: reported }, signal));
            continue;
          }
          const archive = (inner: AbortSignal) => counted(restic.read(access, snapshot, inner), onBytes);
          Receipts.push(await stageArchive(NodeID, staging, snapshot.SizeBytes, archive, signal));
        }
        await requireOpenableData(
          { clock, view: manager().view(), nodes: transport },
          { ID: operationId, Spec },
          signal,
        );
        return { Receipts };
      });
    },
    async clone({ ID: operationId, Spec }, signal) {
      const { NodeID: from, SnapshotIDs } = sourceAs('local-snapshot', { Spec });
      const { NodeID: to } = Spec.Target;
      using _held = await transport.holdSnapshots(from, SnapshotIDs, signal);
      const Receipts = await Array.fromAsync(Spec.Volumes, async ({ Volume: volume }, at) => {
        const id = SnapshotIDs[at];
        assert(id !== undefined, 'each volume has a snapshot');
        const staging = { operationId, volume };
        if (from === to && volume.IsPooled) return await transport.cloneSnapshot(to, id, staging, signal);
        const sizeBytes = await transport.measureSnapshot(from, id, signal);
        const archive = (inner: AbortSignal) => transport.readSnapshot(from, { id, listsProjectFiles: true }, inner);
        return await reportingStaging(operationId, sizeBytes, (onBytes) =>
          stageArchive(to, staging, sizeBytes, (inner) => counted(archive(inner), onBytes), signal),
        );
      });
      await requireOpenableData({ clock, view: manager().view(), nodes: transport }, { ID: operationId, Spec }, signal);
      return { Receipts };
    },
    async preserve({ Spec: { Target, Volumes } }, signal) {
      const volumes = Volumes.map(({ Volume }) => Volume);
      const request = { nodeId: Target.NodeID, volumes, reason: 'before-restore' } as const;
      try {
        const taken = await takeSnapshots(options, manager().view(), request, signal);
        return taken.length === volumes.length ? { UndoSnapshots: taken.map(({ id }) => id) } : {};
      } catch (error) {
        // Continue without a snapshot of the replaced data, because broken data must not prevent its own restore. The
        // swap moves that data to the trash, from which the restore can still be undone.
        if (error instanceof RucheError && ['volume-node-failed', 'volume-operation-refused'].includes(error.code))
          return {};
        throw error;
      }
    },
    async stageEmpty({ ID: operationId, Spec }, signal) {
      const { Snapshot, ServiceID } = sourceAs('dump', { Spec });
      const access = repositoryAccess(manager().view());
      const loader = manager().view().get('service', ServiceID);
      const dump = (inner: AbortSignal) => requireLoadableDump(loader, restic.read(access, Snapshot, inner));
      // Read the whole dump once first, so that no task is stopped for a dump that cannot be read or loaded.
      await reporting(operationId, Snapshot.SizeBytes, (onBytes) =>
        withStallTimeout(clock, { timeoutMs: STALL_MS, signal }, (inner, onProgress) =>
          resultOf(counted(counted(dump(inner), onBytes), onProgress)),
        ),
      );
      const Receipts = await Array.fromAsync(Spec.Volumes, ({ Volume: volume }) =>
        transport.stageEmpty(Spec.Target.NodeID, { operationId, volume }, Snapshot.SizeBytes, signal),
      );
      return { Receipts };
    },
    async swap({ ID: operationId, Spec: { Source, Target, Volumes }, Receipts }, signal) {
      const volumes = Volumes.map(({ Volume: volume }, at) => ({ volume, receipt: Receipts[at] ?? '' }));
      const deadline = { timeoutMs: SWAP_TIMEOUT_MS, what: `replacing the data on ${Target.Hostname}`, signal };
      const isConversion = Source.Kind === 'conversion';
      const request = {
        operationId,
        volumes,
        startsEmpty: Source.Kind === 'dump',
        isRevertible: Source.Kind === 'dump',
        ...(isConversion && { isConversion }),
      };
      const response = await withTimeout(clock, deadline, (inner) => transport.swap(Target.NodeID, request, inner));
      return 'refusal' in response ? response : { KeptVolumes: response.keptVolumes };
    },
    async load({ ID: operationId, Spec, ContainerID: containerId }, signal) {
      const { Snapshot, Command: command, IsInPlace } = sourceAs('dump', { Spec });
      await manager().update((view) => loadStart(view, operationId), signal);
      const volumes = Spec.Volumes.map(({ Volume }) => Volume);
      const request = {
        operationId,
        containerId,
        command,
        volumes,
        ...(IsInPlace && { sizeBytes: Snapshot.SizeBytes }),
      };
      // A database takes no input while it builds an index, so a stall cannot be detected. Only the job's deadline
      // applies here.
      const ended = new AbortController();
      const inner = AbortSignal.any([signal, ended.signal]);
      const dump = restic.read(repositoryAccess(manager().view()), Snapshot, inner);
      await reporting(operationId, Snapshot.SizeBytes, (onBytes) =>
        transport.load(Spec.Target.NodeID, request, counted(dump, onBytes), inner).finally(() => ended.abort()),
      );
    },
    async revert({ ID: operationId, Spec: { Target, Volumes }, KeptVolumes: keptVolumes }, signal) {
      const request = { operationId, volumes: Volumes.map(({ Volume }) => Volume), keptVolumes };
      const deadline = { timeoutMs: STALL_MS, what: `putting the previous data back on ${Target.Hostname}`, signal };
      await withTimeout(clock, deadline, (inner) => transport.revert(Target.NodeID, request, inner));
    },
    async discard({ ID: operationId, Spec: { Target, Volumes } }, signal) {
      const deadline = { timeoutMs: DISCARD_TIMEOUT_MS, what: `deleting the copy on ${Target.Hostname}`, signal };
      for (const { Volume: volume } of Volumes)
        await withTimeout(clock, deadline, (inner) => transport.discard(Target.NodeID, { operationId, volume }, inner));
    },
  };
}
