/**
 * Keeps unpacked layers correct across a power failure, without making a new image wait for their files.
 *
 * Syncing each of 50,000 new files can take minutes, and syncing the whole file system waits for the writes of every database on it. So
 * only a layer's archive is synced before its image is added. The layer's record names the boot in which it was unpacked, until a
 * background task has synced its files. Within that boot, the page cache has every file. In any later boot, files may be missing or
 * empty, so the store unpacks the archive again before a container can use the layer.
 */
import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import { type Clock, type Log, messageOf, sleep } from '../../base/index.ts';
import { removeTree } from '../../os/index.ts';
import type { Digest } from '../digest.ts';
import { imageError } from '../errors.ts';
import type { LayerLimits } from '../layers/limits.ts';
import { unpackLayer } from '../layers/unpack.ts';
import type { BlobStore } from './blobs.ts';
import { syncTree } from './files.ts';
import type { Lease } from './lease.ts';
import type { LayerRecord, Metadata, StoreState } from './metadata.ts';

/** A layer is synced after one to two intervals. By default, Linux has written its files by then, which leaves little to wait for. */
export const LAYER_SYNC_INTERVAL_MS = 40_000;

/** The parts of `ContentStore` that this file uses. */
interface LayerStore {
  readonly root: string;
  readonly bootId: string;
  readonly limits: LayerLimits;
  readonly blobs: BlobStore;
  readonly metadata: Metadata;
  readonly state: StoreState;
  lease(): Lease;
}

/** Unpacks again the layers that were not synced before the host restarted. A layer that fails is left without a directory. */
export async function restoreUnsyncedLayers(content: LayerStore, log: Pick<Log, 'info' | 'warn'>): Promise<void> {
  for (const [diffId, layer] of content.state.layers) {
    if (layer.unsyncedInBoot === undefined || layer.unsyncedInBoot === content.bootId) continue;
    // Removing the old files first frees the space for the new ones. After a crash here, the next start repeats this step.
    await removeTree(directoryOf(content, layer));
    try {
      await unpackAgain(content, diffId, layer);
      await updateRecord(content, diffId, layer, (record) => ({ ...record, unsyncedInBoot: content.bootId }));
      log.info({ layer: diffId }, 'unpacked a layer again, because the host restarted before it was synced');
    } catch (error) {
      log.warn({ layer: diffId, reason: messageOf(error) }, 'failed to restore a layer after a restart of the host');
    }
  }
}

async function unpackAgain(content: LayerStore, diffId: Digest, layer: LayerRecord): Promise<void> {
  const temporary = content.blobs.temporaryPath();
  try {
    const options = { limits: content.limits, signal: new AbortController().signal };
    const { diffId: actual } = await unpackLayer(content.blobs.pathOf(layer.blob), temporary, options);
    if (actual !== diffId)
      throw imageError('image-digest-mismatch', { what: 'layer content', expected: diffId, actual });
    // The directory keeps its name, because the records of containers refer to it.
    await rename(temporary, directoryOf(content, layer));
  } finally {
    await removeTree(temporary);
  }
}

/** Syncs the files of new layers until `signal` aborts. It never rejects. */
export async function syncLayersPeriodically(
  content: LayerStore,
  { clock, log }: { readonly clock: Clock; readonly log: Pick<Log, 'warn'> },
  signal: AbortSignal,
): Promise<void> {
  // Linux reports a write error only once, so a second sync could succeed although the data is lost.
  const attempted = new Set<string>();
  let seenBefore = new Set<string>();
  while (!signal.aborted) {
    await sleep(clock, LAYER_SYNC_INTERVAL_MS, signal);
    try {
      const unsynced = [...content.state.layers].filter(([, layer]) => layer.unsyncedInBoot === content.bootId);
      const due = unsynced.filter(([, { directory }]) => seenBefore.has(directory) && !attempted.has(directory));
      seenBefore = new Set(unsynced.map(([, { directory }]) => directory));
      for (const [diffId, layer] of due) {
        signal.throwIfAborted();
        attempted.add(layer.directory);
        await syncLayer(content, diffId, layer, signal);
        attempted.delete(layer.directory);
      }
    } catch (error) {
      if (!signal.aborted) log.warn({ reason: messageOf(error) }, 'failed to sync the files of a layer');
    }
  }
}

async function syncLayer(content: LayerStore, diffId: Digest, layer: LayerRecord, signal: AbortSignal): Promise<void> {
  const lease = content.lease();
  try {
    lease.pin(diffId);
    if (content.state.layers.get(diffId)?.directory !== layer.directory) return;
    await syncTree(directoryOf(content, layer), signal);
    await updateRecord(content, diffId, layer, ({ unsyncedInBoot: _boot, ...synced }) => synced);
  } finally {
    lease.release();
  }
}

/** Changes the record of a layer, unless the layer has been removed, or has been added again with other files. */
function updateRecord(
  content: LayerStore,
  diffId: Digest,
  { directory }: LayerRecord,
  change: (record: LayerRecord) => LayerRecord,
): Promise<void> {
  return content.metadata.update((state) => {
    const record = state.layers.get(diffId);
    if (record?.directory !== directory) return state;
    return { ...state, layers: new Map(state.layers).set(diffId, change(record)) };
  });
}

function directoryOf(content: LayerStore, layer: LayerRecord): string {
  return join(content.root, 'l', layer.directory);
}
