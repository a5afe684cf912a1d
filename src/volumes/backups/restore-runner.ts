import { assert, withTimeout } from '../../base/index.ts';
import { type RestoreIo, repositoryAccess, restoreProgress } from '../../control/index.ts';
import { counted, withStallTimeout } from '../streams.ts';
import type { RunnerOptions } from './backup-runner.ts';
import { withProgress } from './progress.ts';

/** It covers the node's sync of the unpacked files. */
const STALL_MS = 15 * 60_000;
/** A swap only renames directories. */
const SWAP_TIMEOUT_MS = 2 * 60_000;

/** Returns the I/O of restores on the leader. */
export function restoreRunner({ clock, manager, transport, restic }: RunnerOptions): RestoreIo {
  return {
    stage({ ID: operationId, Spec: { NodeID, Volumes } }, signal) {
      const local = manager();
      const access = repositoryAccess(local.view());
      const progress = (bytes: number) => restoreProgress(local.view(), operationId, bytes);
      return withProgress(clock, local, progress, async (onBytes) => {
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
    swap({ ID: operationId, Spec: { NodeID, Hostname, Volumes } }, receipts, signal) {
      const volumes = Volumes.map(({ Volume: volume }, at) => ({ volume, receipt: receipts[at] ?? '' }));
      const deadline = { timeoutMs: SWAP_TIMEOUT_MS, what: `replacing the data on ${Hostname}`, signal };
      return withTimeout(clock, deadline, (inner) => transport.swap(NodeID, { operationId, volumes }, inner));
    },
    async discard({ ID: operationId, Spec: { NodeID, Volumes } }, signal) {
      for (const { Volume: volume } of Volumes) await transport.discard(NodeID, { operationId, volume }, signal);
    },
  };
}
