import { join } from 'node:path';
import { measureDisk } from '../../os/index.ts';
import type { MemberContext } from '../member-context.ts';
import { BuiltImages } from './built-images.ts';
import { DiskMonitor } from './disk-monitor.ts';
import { findDiskUsers } from './disk-users.ts';
import type { PreviewCalls } from './preview-calls.ts';
import { PreviewDisk } from './preview-disk.ts';
import { previewFiles } from './preview-files.ts';
import { PulledImages, type PulledImagesOptions } from './pulled-images.ts';
import { Reclaimer, type ReclaimerOptions } from './reclaimer.ts';

/** A member's disk monitor, and the list of images that it may remove. */
export interface NodeDisk {
  readonly monitor: DiskMonitor;
  /** Undefined if this daemon must not remove images. */
  readonly pulledImages: PulledImages | undefined;
  stop(): Promise<void>;
}

export interface NodeDiskOptions
  extends Pick<PulledImagesOptions, 'isNeeded'>,
    Pick<ReclaimerOptions, 'finishedTasks' | 'oldRevisions'> {
  readonly previewCalls: PreviewCalls;
  /** Called when disk pressure begins or ends. */
  readonly onChange: () => void;
}

/** Starts monitoring the disks of the state directory and of the engine, and serves the daemon's requests for space. */
export async function startNodeDisk(
  context: MemberContext,
  { isNeeded, finishedTasks, oldRevisions, previewCalls, onChange }: NodeDiskOptions,
): Promise<NodeDisk> {
  const { configuration, node, space, clock, log } = context;
  const { engine, storage, imageLookup: lookup } = node;
  // The file is outside the swarm directory, because the images remain when the node leaves its swarm.
  const file = join(configuration.stateDirectory, 'pulled-images.json');
  // Removing an image from a shared store frees no space.
  const pulledImages =
    storage === undefined || configuration.sharedImages !== ''
      ? undefined
      : await PulledImages.open({ file, engine, storage, log, isNeeded });
  const builtImages = pulledImages && storage && lookup && new BuiltImages({ storage, lookup, clock, log, isNeeded });
  const previews = startPreviewDisk(context, previewCalls);
  const reclaimer = new Reclaimer(context, {
    finishedTasks,
    oldRevisions,
    pulledImages: pulledImages?.reclaim.bind(pulledImages),
    builtImages: builtImages?.reclaim.bind(builtImages),
    previews: previews?.reclaim.bind(previews),
  });
  const monitor: DiskMonitor = new DiskMonitor({
    paths: storage === undefined ? [] : [...new Set([configuration.stateDirectory, ...storage.directories])],
    thresholds: configuration,
    clock,
    log,
    onChange,
    findUsers: async (pressure, usage, signal) =>
      node.volumes === undefined ? [] : await findDiskUsers(engine, node.volumes, { pressure, usage }, signal),
    reclaim: (isUnderPressure, signal) =>
      reclaimer.relieve(async () => ((await isUnderPressure()) ? monitor.report.pressure?.Path : undefined), signal),
  });
  await monitor.start();
  const stopping = new AbortController();
  space?.handleWith((directory, freeBytes) => reclaimer.reclaimSpace(directory, freeBytes, stopping.signal));
  return {
    monitor,
    pulledImages,
    stop: async () => {
      space?.handleWith(undefined);
      stopping.abort();
      await monitor.stop();
      await previews?.stop();
      await builtImages?.stop();
      await pulledImages?.close();
    },
  };
}

/** Returns `undefined` for a simulated engine, which stores nothing. */
function startPreviewDisk(context: MemberContext, calls: PreviewCalls): PreviewDisk | undefined {
  const { configuration, node, copies, clock, log } = context;
  const directory = configuration.engine === 'docker' ? node.storage?.directories[0] : configuration.stateDirectory;
  if (node.volumes === undefined || copies === undefined || directory === undefined) return undefined;
  const files = previewFiles(node.engine, node.volumes, copies);
  const freeBytes = async () => (await measureDisk(directory)).freeBytes;
  return new PreviewDisk({ files, calls, freeBytes, clock, log });
}
