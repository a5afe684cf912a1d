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
  { configuration, node, clock, log }: MemberContext,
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
  const reclaimLogs = async (needsSpace: () => Promise<boolean>, signal: AbortSignal) => {
    // Deleting logs does not help if another file system is full.
    const helps = async () => {
      const path = !signal.aborted && (await needsSpace()) ? monitor.report.pressure?.Path : undefined;
      return path !== undefined && (await stat(path)).dev === (await stat(configuration.stateDirectory)).dev;
    };
    const freedBytes = (await node.taskLogs?.archive.reclaim(helps)) ?? 0;
    if (freedBytes > 0) log.warn({ freedBytes }, 'deleted logs of past tasks to free disk space');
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
        // Logs go last, because an image can be pulled again.
        await Promise.resolve(pulledImages?.reclaim(needsSpace, signal)).finally(() => reclaimLogs(needsSpace, signal));
      }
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
