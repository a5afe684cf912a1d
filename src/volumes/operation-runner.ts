import { assert, withTimeout } from '../base/index.ts';
import { loadStart, operationProgress, repositoryAccess, type VolumeOperationIo } from '../control/index.ts';
import { sourceAs } from '../model/index.ts';
import type { RunnerOptions } from './backups/backup-runner.ts';
import { withProgress } from './backups/progress.ts';
import { moveRunner } from './move-runner.ts';
import { counted, resultOf, withStallTimeout } from './streams.ts';

/** It covers the node's sync of the unpacked files. */
const STALL_MS = 15 * 60_000;
/** A swap only renames directories. */
const SWAP_TIMEOUT_MS = 60_000;
const DISCARD_TIMEOUT_MS = 30 * 60_000;

/** Returns the I/O of moves, restores and imports on the leader. */
export function operationRunner(options: Omit<RunnerOptions, 'exportImage' | 'exportCluster'>): VolumeOperationIo {
  const { clock, manager, transport, restic } = options;

  function reporting<T>(id: string, TotalBytes: number, work: (onBytes: (bytes: number) => void) => Promise<T>) {
    const local = manager();
    const progress = (ProgressBytes: number) => operationProgress(local.view(), id, { ProgressBytes, TotalBytes });
    return withProgress(clock, local, progress, work);
  }

  return {
    ...moveRunner(options),
    unpack({ ID: operationId, Spec }, signal) {
      const { Snapshots } = sourceAs('snapshot', { Spec });
      const { NodeID } = Spec.Target;
      const access = repositoryAccess(manager().view());
      // The node receives each snapshot twice: to unpack it, and to verify the result.
      const totalBytes = 2 * Snapshots.reduce((sum, { SizeBytes }) => sum + SizeBytes, 0);
      return reporting(operationId, totalBytes, async (onBytes) => {
        const Receipts: string[] = [];
        for (const [at, { Volume: volume }] of Spec.Volumes.entries()) {
          const snapshot = Snapshots[at];
          assert(snapshot !== undefined, 'each volume has a snapshot');
          const staging = { operationId, volume };
          const archive = (inner: AbortSignal) => counted(restic.read(access, snapshot, inner), onBytes);
          await withStallTimeout(clock, { timeoutMs: STALL_MS, signal }, (inner, onProgress) =>
            transport.stage(NodeID, staging, snapshot.SizeBytes, counted(archive(inner), onProgress), inner),
          );
          // tar reads the holes of a sparse file without taking any input, so only the job's deadline applies here.
          const ended = new AbortController();
          const inner = AbortSignal.any([signal, ended.signal]);
          Receipts.push(await transport.verify(NodeID, staging, archive(inner), inner).finally(() => ended.abort()));
        }
        return { Receipts };
      });
    },
    async stageEmpty({ ID: operationId, Spec }, signal) {
      const { Snapshot } = sourceAs('dump', { Spec });
      const access = repositoryAccess(manager().view());
      // No task stops for a dump that cannot be read.
      await reporting(operationId, Snapshot.SizeBytes, (onBytes) =>
        withStallTimeout(clock, { timeoutMs: STALL_MS, signal }, (inner, onProgress) =>
          resultOf(counted(counted(restic.read(access, Snapshot, inner), onBytes), onProgress)),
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
        ...(isConversion && { isConversion }),
      };
      const response = await withTimeout(clock, deadline, (inner) => transport.swap(Target.NodeID, request, inner));
      return 'refusal' in response ? response : { KeptVolumes: response.keptVolumes };
    },
    async load({ ID: operationId, Spec, ContainerID: containerId }, signal) {
      const { Snapshot, Command: command } = sourceAs('dump', { Spec });
      await manager().update((view) => loadStart(view, operationId), signal);
      const request = { operationId, containerId, command, volumes: Spec.Volumes.map(({ Volume }) => Volume) };
      // A database takes no input while it builds an index, so only the job's deadline applies.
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
