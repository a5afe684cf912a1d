import { rm } from 'node:fs/promises';
import { type Clock, wallTime } from '../../base/index.ts';
import { computeDigest, type Digest } from '../digest.ts';
import { encodeImageConfig, type ImageConfig } from '../documents/image-config.ts';
import type { Platform } from '../documents/platform.ts';
import type { Reference } from '../reference.ts';
import type { ContentStore } from '../store/content.ts';
import type { Lease } from '../store/lease.ts';
import { applyChanges } from './changes.ts';
import { withNamedImage } from './find.ts';

export interface ImportRequest {
  /** A tar archive of a root file system, which may be compressed. */
  readonly source: AsyncIterable<Buffer>;
  readonly name: Reference | undefined;
  /** Dockerfile instructions, such as `CMD ["sh"]`. */
  readonly changes: readonly string[];
  readonly message: string | undefined;
  readonly platform: Platform;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** Creates a single-layer image. Its config has the same form as one created by `docker import`. */
export async function importImage(content: ContentStore, request: ImportRequest): Promise<Digest> {
  // Parse the instructions first, so that an invalid one fails before the archive is uploaded.
  const run = applyChanges({}, request.changes);
  const lease = content.lease();
  try {
    const diffId = await importLayer(content, request, lease);
    const created = new Date(wallTime(request.clock)).toISOString();
    const comment = request.message || 'Imported from -';
    const { os, architecture, variant } = request.platform;
    const config: ImageConfig = {
      os,
      architecture,
      ...(variant === undefined ? {} : { variant }),
      created,
      comment,
      run,
      diffIds: [diffId],
      history: [{ created, comment, isEmptyLayer: false }],
    };
    const bytes = encodeImageConfig(config);
    lease.pin(computeDigest(bytes));
    const id = await content.blobs.put(bytes);
    const names = request.name === undefined ? [] : [request.name];
    await content.addImage(id, (state) => withNamedImage(state, id, names, created));
    return id;
  } finally {
    lease.release();
  }
}

async function importLayer(content: ContentStore, request: ImportRequest, lease: Lease): Promise<Digest> {
  const { signal } = request;
  const file = await content.blobs.spool(request.source, { signal });
  try {
    lease.pin(file.digest);
    await content.blobs.commit(file.path, file.digest, file.sizeBytes);
  } finally {
    await rm(file.path, { force: true });
  }
  return await content.ensureLayer(
    { blob: file.digest, diffId: undefined },
    { lease, signal, onBytes: () => undefined },
  );
}
