import { assert, withTimeout } from '../../base/index.ts';
import { loadStart, type RestoreIo, repositoryAccess, restoreProgress } from '../../control/index.ts';
import { counted, resultOf, withStallTimeout } from '../streams.ts';
import type { RunnerOptions } from './backup-runner.ts';
import { withProgress } from './progress.ts';

/** It covers the node's sync of the unpacked files. */
const STALL_MS = 15 * 60_000;
/** A swap only renames directories. */
const SWAP_TIMEOUT_MS = 2 * 60_000;

/** Returns the I/O of restores on the leader. */
export function restoreRunner({ clock, manager, transport, restic }: RunnerOptions): RestoreIo {
  return {
    stage({ ID: operationId, Spec: { NodeID, Volumes, Dump } }, signal) {
      const local = manager();
      const access = repositoryAccess(local.view());
      const progress = (bytes: number) => restoreProgress(local.view(), operationId, bytes);
      return withProgress(clock, local, progress, async (onBytes) => {
        if (Dump !== undefined) {
          // No task stops for a dump that cannot be read.
          await withStallTimeout(clock, { timeoutMs: STALL_MS, signal }, (inner, onProgress) =>
            resultOf(counted(counted(restic.read(access, Dump.Snapshot, inner), onBytes), onProgress)),
          );
          return await Array.fromAsync(Volumes, ({ Volume: volume }) =>
            transport.stageEmpty(NodeID, { operationId, volume }, Dump.Snapshot.SizeBytes, signal),
          );
        }
        const receipts: string[] = [];
        for (const { Volume: volume, Snapshot } of Volumes) {
          assert(Snapshot !== undefined, 'the leader does not stage an import');
          const staging = { operationId, volume };
          const archive = (inner: AbortSignal) => counted(restic.read(access, Snapshot, inner), onBytes);
          await withStallTimeout(clock, { timeoutMs: STALL_MS, signal }, (inner, onProgress) =>
            transport.stage(NodeID, staging, Snapshot.SizeBytes, counted(archive(inner), onProgress), inner),
          );
          // tar reads the holes of a sparse file without taking any input, so only the job's deadline applies here.
          const ended = new AbortController();
          const inner = AbortSignal.any([signal, ended.signal]);
          receipts.push(await transport.verify(NodeID, staging, archive(inner), inner).finally(() => ended.abort()));
        }
        return receipts;
      });
    },
    swap({ ID: operationId, Spec: { NodeID, Hostname, Volumes, Dump } }, receipts, signal) {
      const volumes = Volumes.map(({ Volume: volume }, at) => ({ volume, receipt: receipts[at] ?? '' }));
      const deadline = { timeoutMs: SWAP_TIMEOUT_MS, what: `replacing the data on ${Hostname}`, signal };
      const request = { operationId, volumes, startsEmpty: Dump !== undefined };
      return withTimeout(clock, deadline, (inner) => transport.swap(NodeID, request, inner));
    },
    async load({ ID: operationId, Spec: { NodeID, Volumes, Dump } }, containerId, signal) {
      assert(Dump !== undefined, 'only a dump is loaded');
      const local = manager();
      await local.update((view) => loadStart(view, operationId), signal);
      const request = { operationId, containerId, command: Dump.Command, volumes: Volumes.map(({ Volume }) => Volume) };
      const progress = (bytes: number) => restoreProgress(local.view(), operationId, bytes);
      // A database takes no input while it builds an index, so only the job's deadline applies.
      const ended = new AbortController();
      const inner = AbortSignal.any([signal, ended.signal]);
      const dump = restic.read(repositoryAccess(local.view()), Dump.Snapshot, inner);
      await withProgress(clock, local, progress, (onBytes) =>
        transport.load(NodeID, request, counted(dump, onBytes), inner).finally(() => ended.abort()),
      );
    },
    revert({ ID: operationId, Spec: { NodeID, Hostname, Volumes } }, keptVolumes, signal) {
      const request = { operationId, volumes: Volumes.map(({ Volume }) => Volume), keptVolumes };
      const deadline = { timeoutMs: STALL_MS, what: `putting the previous data back on ${Hostname}`, signal };
      return withTimeout(clock, deadline, (inner) => transport.revert(NodeID, request, inner));
    },
    async discard({ ID: operationId, Spec: { NodeID, Volumes } }, signal) {
      for (const { Volume: volume } of Volumes) await transport.discard(NodeID, { operationId, volume }, signal);
    },
  };
}
