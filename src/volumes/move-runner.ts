/**
 * Does the leader's I/O for moving or converting volumes. It copies them with rsync into staged volumes on the target,
 * first while their tasks run, and once more after they have stopped.
 */
import { type Clock, withTimeout } from '../base/index.ts';
import { operationProgress, type StepInput, templatesOfMove, type VolumeOperationIo } from '../control/index.ts';
import { type VolumeReference, volumesOfOperation } from '../model/index.ts';
import { withProgress } from './backups/progress.ts';
import { failed } from './errors.ts';
import type { ManagerPort } from './manager-port.ts';
import { requireRecordedData } from './recorded-data.ts';
import { withStallTimeout } from './streams.ts';
import { previewOfMove } from './task-preview.ts';
import type { SyncPass, SyncResponse } from './transport/operations.ts';
import type { VolumeTransport } from './transport/transport.ts';

/**
 * The most runs of rsync while the tasks still run. They are repeated while they get shorter, because the last one
 * predicts how long the tasks will be stopped.
 */
const MAX_LIVE_PASSES = 5;
const SHORT_PASS_MS = 1_000;
const MIN_SHRINKAGE = 0.75;

/**
 * The least time for which a run of rsync may be silent. Nothing is sent while a node computes checksums or flushes, so
 * the limit grows with the size of the data.
 */
const MIN_STALL_MS = 2 * 60_000;
const SLOW_DISK_BYTES_PER_MS = 20_000;
/**
 * The time limit for pulling an image on the target. It is longer than the node's own limit, so that the node's more
 * detailed error is the one reported.
 */
const PREPARE_TIMEOUT_MS = 70 * 60_000;
const MEASURE_TIMEOUT_MS = 30 * 60_000;

export interface MoveRunnerOptions {
  readonly clock: Clock;
  readonly manager: () => Pick<ManagerPort, 'view' | 'update'>;
  readonly transport: VolumeTransport;
}

const silenceLimitMs = (totalBytes: number) => MIN_STALL_MS + Math.ceil(totalBytes / SLOW_DISK_BYTES_PER_MS);

const sourceOf = ({ Spec: { Source, Target } }: Pick<StepInput, 'Spec'>) => (Source.Kind === 'node' ? Source : Target);

/** Returns the steps that stage a copy of volumes: those of another node for a move, or the target's own for a conversion. */
export function moveRunner({
  clock,
  manager,
  transport,
}: MoveRunnerOptions): Pick<VolumeOperationIo, 'copy' | 'finish'> {
  /** Returns a function that runs rsync once over a volume of a move. */
  function passesOf(
    { ID, Spec }: StepInput,
    totalBytes: number,
    signal: AbortSignal,
    onBytes?: (bytes: number) => void,
  ) {
    const timeoutMs = silenceLimitMs(totalBytes);
    const nodes = { from: sourceOf({ Spec }).NodeID, to: Spec.Target.NodeID };
    return (volume: VolumeReference, pass: SyncPass, sizeBytes?: number) =>
      withStallTimeout(clock, { timeoutMs, signal }, (inner, onProgress) => {
        const request = { operationId: ID, volume, pass, ...(sizeBytes !== undefined && { sizeBytes }) };
        const count = (bytes: number) => {
          onProgress();
          onBytes?.(bytes);
        };
        return transport.sync(nodes, request, count, inner);
      });
  }

  /**
   * Pulls the images on the target, and checks that the tasks could start there. This happens while they still run on
   * the source, so that neither a failure nor a pull lengthens the downtime.
   */
  async function prepareTarget(move: StepInput, signal: AbortSignal): Promise<void> {
    if (move.Spec.Source.Kind === 'conversion') return;
    const { NodeID, Hostname } = move.Spec.Target;
    const view = manager().view();
    const tasks = templatesOfMove(view, move).map((template) => previewOfMove(view, template));
    const deadline = { timeoutMs: PREPARE_TIMEOUT_MS, what: `pulling the images on ${Hostname}`, signal };
    for (const task of tasks) await withTimeout(clock, deadline, (inner) => transport.prepare(NodeID, task, inner));
  }

  /** Compares a volume with its copy. Both nodes read their files at the same time. */
  function compare(move: StepInput, volume: VolumeReference, signal: AbortSignal): Promise<SyncResponse> {
    const { TotalBytes: totalBytes } = move;
    // If one of the parts fails, this aborts the others.
    return withStallTimeout(clock, { timeoutMs: silenceLimitMs(totalBytes), signal }, async (inner, onProgress) => {
      const [result, original, copy] = await Promise.all([
        passesOf(move, totalBytes, inner, onProgress)(volume, 'compare'),
        transport.digest(sourceOf(move).NodeID, volume, inner),
        transport.digestStaged(move.Spec.Target.NodeID, { operationId: move.ID, volume }, inner),
      ]);
      return original === copy ? result : { difference: 'the checksums of the files' };
    });
  }

  function checkSource(move: StepInput, signal: AbortSignal) {
    const { NodeID } = sourceOf(move);
    return requireRecordedData({ clock, transport }, manager().view(), NodeID, volumesOfOperation(move), signal);
  }

  return {
    async copy(move, signal) {
      await checkSource(move, signal);
      await prepareTarget(move, signal);
      const source = sourceOf(move);
      const volumes = move.Spec.Volumes.map(({ Volume }) => Volume);
      const deadline = { timeoutMs: MEASURE_TIMEOUT_MS, what: `measuring the data on ${source.Hostname}`, signal };
      const sizes: number[] = [];
      for (const volume of volumes)
        sizes.push(await withTimeout(clock, deadline, (inner) => transport.measure(source.NodeID, volume, inner)));
      const totalBytes = sizes.reduce((sum, bytes) => sum + bytes, 0);
      const local = manager();
      const progress = (ProgressBytes: number) =>
        operationProgress(local.view(), move.ID, { ProgressBytes, TotalBytes: totalBytes });
      await withProgress(clock, local, progress, async (onBytes) => {
        const run = passesOf(move, totalBytes, signal, onBytes);
        let previousMs = Number.POSITIVE_INFINITY;
        for (let count = 0; count < MAX_LIVE_PASSES; count++) {
          const startedAt = clock.now();
          for (const [at, volume] of volumes.entries()) await run(volume, 'live', count === 0 ? sizes[at] : undefined);
          const durationMs = clock.now() - startedAt;
          if (durationMs < SHORT_PASS_MS || durationMs > previousMs * MIN_SHRINKAGE) break;
          previousMs = durationMs;
        }
      });
      // Prepare the target again, because a service may have been updated during the copy.
      await prepareTarget(move, signal);
      return { TotalBytes: totalBytes };
    },
    async finish(move, signal) {
      const run = passesOf(move, move.TotalBytes, signal);
      const receipts: string[] = [];
      for (const { Volume: volume } of move.Spec.Volumes) {
        await run(volume, 'final');
        let result = await compare(move, volume, signal);
        // rsync skips files whose size and time are equal, but a file can change and keep both, for example through a
        // memory mapping. Copy again by checksum.
        if ('difference' in result) {
          await run(volume, 'repair');
          result = await run(volume, 'verify');
        }
        if ('difference' in result) throw failed(`the copy of volume ${volume.Name} differs: ${result.difference}`);
        receipts.push(result.receipt);
      }
      await checkSource(move, signal);
      return { Receipts: receipts };
    },
  };
}
