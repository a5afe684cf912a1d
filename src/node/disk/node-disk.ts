import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { MemberContext } from '../member-context.ts';
import { BuiltImages } from './built-images.ts';
import { DiskMonitor } from './disk-monitor.ts';
import { PulledImages, type PulledImagesOptions } from './pulled-images.ts';

/** A member's disk monitor, and the list of images that it may remove. */
export interface NodeDisk {
  readonly monitor: DiskMonitor;
  /** Undefined if this daemon must not remove images. */
  readonly pulledImages: PulledImages | undefined;
  stop(): Promise<void>;
}

/** Starts monitoring the disks of the state directory and of the engine. */
export async function startNodeDisk(
  { configuration, node, copies, clock, log }: MemberContext,
  { isNeeded, onChange }: Pick<PulledImagesOptions, 'isNeeded'> & { readonly onChange: () => void },
): Promise<NodeDisk> {
  const { engine, storage, imageLookup: lookup } = node;
  // The file is outside the swarm directory, because the images remain when the node leaves its swarm.
  const file = join(configuration.stateDirectory, 'pulled-images.json');
  // Removing an image from a shared store frees no space.
  const pulledImages =
    storage === undefined || configuration.sharedImages !== ''
      ? undefined
      : await PulledImages.open({ file, engine, storage, log, isNeeded });
  /** Deleting files does not help if another file system than theirs is full. */
  const isFull = async (directory: string, needsSpace: () => Promise<boolean>, signal: AbortSignal) => {
    const path = !signal.aborted && (await needsSpace()) ? monitor.report.pressure?.Path : undefined;
    return path !== undefined && (await stat(path)).dev === (await stat(directory)).dev;
  };
  const reclaimLogs = async (needsSpace: () => Promise<boolean>, signal: AbortSignal) => {
    const helps = () => isFull(configuration.stateDirectory, needsSpace, signal);
    const freedBytes = (await node.taskLogs?.archive.reclaim(helps)) ?? 0;
    if (freedBytes > 0) log.warn({ freedBytes }, 'deleted logs of past tasks to free disk space');
  };
  const reclaimTrash = async (needsSpace: () => Promise<boolean>, signal: AbortSignal) => {
    const [engineDirectory = configuration.stateDirectory] =
      configuration.engine === 'docker' ? (storage?.directories ?? []) : [];
    const helps = () => isFull(engineDirectory, needsSpace, signal);
    while (copies?.hasTrashedVolumes && (await helps())) if (!(await copies.freeSpace('disk'))) return;
  };
  const monitor: DiskMonitor = new DiskMonitor({
    paths: storage === undefined ? [] : [...new Set([configuration.stateDirectory, ...storage.directories])],
    thresholds: configuration,
    clock,
    log,
    onChange,
    reclaim: async (needsSpace, signal) => {
      // The cache goes first, because no task needs it. A failure must not keep the images from being removed.
      try {
        const freedBytes = (await storage?.pruneBuildCache?.()) ?? 0;
        if (freedBytes > 0) log.info({ freedBytes }, 'deleted the build cache to free disk space');
      } finally {
        // An image can be pulled again, unlike a log.
        await Promise.resolve(pulledImages?.reclaim(needsSpace, signal)).finally(() => reclaimLogs(needsSpace, signal));
      }
      // The trash can have the only copy of some data, so it is given up only after all other steps have succeeded.
      await reclaimTrash(needsSpace, signal);
    },
  });
  await monitor.start();
  const builtImages = pulledImages && storage && lookup && new BuiltImages({ storage, lookup, clock, log, isNeeded });
  return {
    monitor,
    pulledImages,
    stop: async () => {
      await monitor.stop();
      await builtImages?.stop();
      await pulledImages?.close();
    },
  };
}
