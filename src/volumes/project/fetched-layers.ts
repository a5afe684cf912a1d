import { createReadStream, createWriteStream, existsSync } from 'node:fs';
import { mkdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { type Cancel, type Clock, type Log, messageOf, Semaphore } from '../../base/index.ts';
import {
  type BlobInfo,
  type Digest,
  parseDigest,
  readContents,
  totalSize,
  verifiedChunks,
} from '../../images/index.ts';
import { requireSpace, type SpaceLimits } from '../host/space.ts';
import type { UpcomingFiles } from '../transport/operations.ts';
import type { OpenImage } from './file-set.ts';

/** The layers are deleted this long after the last download. The task that needs them normally starts within seconds. */
const RETENTION_MS = 15 * 60_000;

export interface FetchedLayersOptions {
  readonly directory: string;
  readonly openImage: OpenImage;
  readonly limits: SpaceLimits;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * Downloads the files of a project directory before their task is created. They cannot go to their volume yet, because
 * the old task still uses that.
 */
export class FetchedLayers {
  readonly #options: FetchedLayersOptions;
  readonly #lock = new Semaphore(1);
  #cancelExpiry: Cancel;

  constructor(options: FetchedLayersOptions) {
    this.#options = options;
    // An earlier daemon may have left layers behind.
    this.#cancelExpiry = this.#scheduleExpiry();
  }

  /** Opens an image, and reads its layers from this node as far as they have been fetched. */
  readonly openImage: OpenImage = async (id, signal) => {
    const source = await this.#options.openImage(id, signal);
    return {
      sizes: (inner) => source.sizes(inner),
      read: (digest, inner) => {
        const path = this.#pathOf(digest);
        return existsSync(path) ? createReadStream(path, { signal: inner }) : source.read(digest, inner);
      },
    };
  };

  fetch({ image, present }: UpcomingFiles, signal: AbortSignal): Promise<void> {
    const { directory, limits } = this.#options;
    return this.#lock.run(async () => {
      const { source, layers } = await this.#open(image, signal);
      const unchanged = present === undefined ? [] : (await this.#open(present, signal)).layers;
      const isMissing = ({ digest }: BlobInfo) =>
        !existsSync(this.#pathOf(digest)) && !unchanged.some((layer) => layer.digest === digest);
      const missing = layers.filter(isMissing);
      await mkdir(directory, { recursive: true, mode: 0o700 });
      await requireSpace(limits, directory, totalSize(missing));
      try {
        for (const layer of missing) {
          const partial = join(directory, 'partial');
          await pipeline(
            verifiedChunks(source.read(layer.digest, signal), layer),
            createWriteStream(partial, { flush: true }),
            { signal },
          );
          await rename(partial, this.#pathOf(layer.digest));
        }
      } finally {
        this.#cancelExpiry();
        this.#cancelExpiry = this.#scheduleExpiry();
      }
    }, signal);
  }

  close(): void {
    this.#cancelExpiry();
  }

  async #open(id: string, signal: AbortSignal) {
    const source = await this.#options.openImage(id, signal);
    const { layers } = await readContents(source, parseDigest(id, 'the image ID'), signal);
    return { source, layers };
  }

  #pathOf(digest: Digest): string {
    return join(this.#options.directory, digest.replace(':', '-'));
  }

  #scheduleExpiry(): Cancel {
    const { clock, directory, log } = this.#options;
    return clock.after(RETENTION_MS, () => {
      this.#lock
        .run(() => rm(directory, { recursive: true, force: true }))
        .catch((error: unknown) =>
          log.warn({ reason: messageOf(error) }, 'failed to remove fetched files of projects'),
        );
    });
  }
}
