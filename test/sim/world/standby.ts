import { type Clock, type Random, RucheError, sleep } from '../../../src/base/index.ts';
import { type NodeId, standbyHolder } from '../../../src/model/index.ts';
import { type StandbyTransport, type VolumeMark, volumeDataError } from '../../../src/volumes/index.ts';
import { withProbability } from '../virtual/index.ts';
import type { HostVolumes } from './host-volumes.ts';
import { imageKindOf } from './images.ts';

const MAX_STREAM_MS = { full: 12_000, incremental: 1_500 };
const MAX_FETCH_MS = 1_000;
const REJECTION_PROBABILITY = 0.1;
const DIFFERENCE_PROBABILITY = 0.2;

/** Runs some work on a node. It can fail before or after that. */
export type CallVolumes = <T>(
  nodeId: NodeId,
  signal: AbortSignal,
  work: (data: HostVolumes, isInUse: (name: string) => boolean) => T | Promise<T>,
) => Promise<T>;

/** Stands in for btrfs and the tunnels. The leader's `StandbyRunner` and each node's `StandbyLedger` are the real ones. */
export function simulatedStandbyTransport(
  { clock, random }: { readonly clock: Clock; readonly random: Random },
  callVolumes: CallVolumes,
  onCloned: (receipt: string, entries: readonly number[]) => void,
): StandbyTransport {
  const call: CallVolumes = (nodeId, signal, work) =>
    callVolumes(nodeId, signal, work).catch((error: unknown) => {
      const isOfNode = error instanceof RucheError && error.code.startsWith('volume-operation-');
      throw isOfNode ? volumeDataError('volume-node-failed', { node: nodeId, reason: error.message }) : error;
    });
  const failure = (reason: string) => volumeDataError('volume-operation-failed', { reason });
  return {
    check: (nodeId, volumes, signal) =>
      call(nodeId, signal, (data) => Array.fromAsync(volumes, (volume) => data.check(volume, signal))),
    describeStandby: (nodeId, recordIds, signal) =>
      call(nodeId, signal, (data) => data.standby.describe(recordIds, signal)),
    proveAncestry: (nodeId, request, signal) =>
      call(nodeId, signal, async (data) => void (await data.standby.prove(request, signal))),
    takeForStandby: (nodeId, { snapshots, stoppedVolumes = [], ...request }, signal) =>
      call(nodeId, signal, (data, isInUse) => {
        if (stoppedVolumes.some(isInUse)) throw failure('a container still uses the volume');
        const take = async () =>
          request.needsNew ? data.takeSnapshots(snapshots, 'automatic') : data.takeIfChanged(snapshots);
        return data.standby.take(request, take, signal);
      }),
    cloneSnapshot: (nodeId, id, { operationId, volume }, signal) =>
      call(nodeId, signal, (data) => {
        data.pool.requireIo('write');
        const { entries } = data.pool.require(id);
        const receipt = data.stage(operationId, volume.Name, entries);
        onCloned(receipt, entries);
        return receipt;
      }),
    async relaySnapshot({ from, to }, request, _onBytes, signal) {
      const { volume, id, parentId } = request;
      await call(to, signal, (data) => data.standby.admit(request, signal));
      const snapshot = await call(from, signal, (data) => {
        data.pool.requireIo('read');
        return data.pool.require(id);
      });
      await sleep(clock, 1 + random.below(MAX_STREAM_MS[parentId === undefined ? 'full' : 'incremental']), signal);
      await call(to, signal, async ({ pool, standby }) => {
        pool.requireIo('write');
        if (pool.isFull) throw failure('the volume pool is full');
        if (parentId !== undefined) pool.require(parentId);
        if (parentId !== undefined && withProbability(random, REJECTION_PROBABILITY))
          throw failure('the stream is invalid');
        const holds = [standbyHolder(volume.recordId)];
        pool.exists = true;
        if (!pool.snapshots.has(id))
          pool.snapshots.set(id, { ...snapshot, generation: volume.generation, holds, expiresAt: 0, isReceived: true });
        await standby.holdReceived(request, signal);
      });
    },
    retire: ({ nodeId, current, snapshots }, signal) =>
      call(nodeId, signal, (data, isInUse) => {
        const isPooled = data.isPooled(current.Name);
        const save = async (mark: VolumeMark) => {
          if (isInUse(current.Name)) throw failure('a container still uses the volume');
          if (!isPooled) return await data.copies.trashSuperseded(mark, signal);
          if (data.pool.isFull) throw failure('the volume pool is full');
          for (const { id } of data.takeSnapshots(snapshots, 'superseded')) await data.copies.trashSnapshot(id);
        };
        const remove = async () => void (isPooled && data.delete(current.Name));
        return data.marks.retire(current, { save, remove }, signal);
      }),
    async compareSnapshot({ from, to }, { recordId, id }, signal) {
      for (const nodeId of [from, to])
        await call(nodeId, signal, ({ pool }) => {
          pool.requireIo('read');
          pool.require(id);
        });
      await sleep(clock, 1 + random.below(MAX_STREAM_MS.full), signal);
      if (withProbability(random, DIFFERENCE_PROBABILITY))
        await call(to, signal, ({ standby }) => standby.noteDifference(recordId, signal));
    },
    commitStandby: (nodeId, request, signal) => call(nodeId, signal, (data) => data.standby.commit(request, signal)),
    measureSnapshot: (nodeId, _id, signal) => call(nodeId, signal, () => 1),
    prepare: (nodeId, _task, signal) => call(nodeId, signal, () => undefined),
    async fetch(nodeId, { image }, signal) {
      await sleep(clock, random.below(MAX_FETCH_MS), signal);
      const obstacle = { message: `No such image: ${image.reference}`, isTemporary: false };
      return await call(nodeId, signal, () => (imageKindOf(image.reference) === 'missing' ? obstacle : undefined));
    },
  };
}
