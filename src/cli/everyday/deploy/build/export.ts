/** Gets built images out of a builder, if possible without the layers that the cluster has. See docs/design/images.md#copies-on-the-managers. */
import { hostname } from 'node:os';
import { Readable } from 'node:stream';
import { messageOf } from '../../../../base/index.ts';
import { callApi, fetchApi, streamTransport, streamUpload } from '../../../../client/index.ts';
import { PushTarget, parseDigest, withSavedImages } from '../../../../images/index.ts';
import type { UploadSource } from '../../../shared/image-upload.ts';
import { printable } from '../../../shared/output.ts';
import { type Builder, engineOf } from './builder.ts';
import { tagImage } from './docker.ts';
import type { BuildLog } from './log.ts';

/**
 * Has one tag for each service, on the image that was exported last. Docker deletes an image together with its last name,
 * so the image needs this one when its name for a push is removed.
 */
const EXPORT_REPOSITORY = 'ruche-export';
/** An empty JSON object in base64. Docker requires the header even for a registry without accounts. */
const NO_CREDENTIALS = { 'x-registry-auth': 'e30=' };

export interface ExportRequest {
  readonly builder: Builder;
  /** One for each platform. */
  readonly ids: readonly string[];
  /** The service whose next image will share layers with this one. Without it, the builder keeps no trace of the export. */
  readonly service: string | undefined;
  readonly signal: AbortSignal;
  readonly log: BuildLog;
}

/** Exports images from the builder, and calls `use` with them. */
export async function withExportedImages<T>(
  request: ExportRequest,
  use: (source: UploadSource) => Promise<T>,
): Promise<T> {
  const { builder, ids, signal, log } = request;
  if (await preparePush(request)) {
    const id = parseDigest(ids[0] ?? '', 'the ID of the built image');
    await using target = await PushTarget.open(id, (name) => push(builder, id, name, signal), signal);
    log.write('Exporting the new layers.\n');
    const image = await target.readImage().catch((error: unknown) => {
      signal.throwIfAborted();
      log.write(`Exporting the whole image instead: ${printable(messageOf(error))}\n`);
      return undefined;
    });
    if (image !== undefined) return await use({ images: [image], readLayers: (diffIds) => target.readLayers(diffIds) });
  }
  const query = new URLSearchParams(ids.map((id): [string, string] => ['names', id]));
  const { chunks } = await streamTransport(builder.address).open(`/images/get?${query}`, signal);
  // In Node.js, the chunks of a response are buffers.
  return await withSavedImages(chunks as AsyncIterable<Buffer>, signal, (images) => use({ images }));
}

/**
 * Tags the image, and reports whether to push it. Docker compresses each layer in its first push, which is slower than saving
 * it. That pays off only on a builder that is used again, unlike the new one of each CI job.
 */
async function preparePush({ builder, ids, service, signal }: ExportRequest): Promise<boolean> {
  const [id] = ids;
  if (id === undefined || ids.length > 1 || service === undefined || !(await canPushHere(builder))) return false;
  const name = `${EXPORT_REPOSITORY}:${service}`;
  const earlier = await callApi(builder.address, `/images/${name}/json`, { signal });
  await tagImage(builder, id, name, signal);
  return earlier.ok;
}

/** The engines of Docker Desktop and of rootless Docker have their own loopback address. */
async function canPushHere(builder: Builder): Promise<boolean> {
  if (typeof builder.address !== 'string' || builder.rucheVersion !== undefined) return false;
  const engine = await engineOf(builder);
  return engine.hostname === hostname() && !engine.isRootless && !engine.usesContainerdStore;
}

async function push(builder: Builder, id: string, name: string, signal: AbortSignal): Promise<void> {
  const { address } = builder;
  const noBody = Readable.from([]);
  await tagImage(builder, id, name, signal);
  try {
    await Array.fromAsync(streamUpload(address, `/images/${name}/push`, noBody, { headers: NO_CREDENTIALS, signal }));
  } finally {
    await fetchApi(address, `/images/${name}?noprune=1`, { method: 'DELETE' });
  }
}
