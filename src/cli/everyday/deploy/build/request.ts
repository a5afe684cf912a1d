/** Builds an image with `POST /build`, for which the client needs no docker CLI. */

import { readFile } from 'node:fs/promises';
import { formatBytes } from '../../../../base/index.ts';
import { callApi, streamUpload } from '../../../../client/index.ts';
import type { StackBuild } from '../../../../compose/index.ts';
import { computeDigest, type Digest, encodeChunk, encodeChunkReference } from '../../../../images/index.ts';
import { END_OF_ARCHIVE } from '../../../../images/tar/index.ts';
import { compressFor } from '../../../shared/image-upload.ts';
import { printable, printableLines } from '../../../shared/output.ts';
import { registryConfigHeader } from '../../stack/registry-auth.ts';
import type { Repository } from '../checkout/repository.ts';
import { translateBuild } from './arguments.ts';
import type { Builder } from './builder.ts';
import { type PackedContext, packContext } from './context.ts';
import type { Chunk, ContextReader } from './context-reader.ts';
import { deployBuildError } from './errors.ts';
import type { BuildLog } from './log.ts';

/** A line of progress is printed whenever this much more of the context has been sent. */
const PROGRESS_BYTES = 100_000_000;
const MAX_CHUNKS_PER_QUERY = 1000;

export interface BuildRequest {
  readonly build: StackBuild;
  readonly stack: string;
  /** The images that the same deployment has built already. */
  readonly images: ReadonlyArray<{ readonly id: string }>;
  /** Determines the modes of the files that it tracks. */
  readonly repository?: Repository | undefined;
  readonly reader: ContextReader;
  /** Absent for the builder's own platform. */
  readonly platform: string | undefined;
  readonly signal: AbortSignal;
  readonly log: BuildLog;
}

/** The digests of the chunks that the builder has, by their index in the context. */
type CachedChunks = ReadonlyMap<number, Digest>;

interface Upload extends PackedContext {
  /** It is `undefined` if the builder accepts only a plain archive. */
  readonly cached: CachedChunks | undefined;
}

/** Sends the context, writes the builder's output to the log, and returns the image ID that it reports. */
export async function requestBuild(builder: Builder, request: BuildRequest): Promise<string> {
  const context = await packContext(request.build, request.repository, request.reader);
  const cached = builder.kind === 'embedded' ? await findCachedChunks(builder, context.chunks, request) : undefined;
  return sendBuild(builder, request, { ...context, cached });
}

/** Returns `undefined` if the builder refuses the query. */
async function findCachedChunks(
  { address }: Builder,
  chunks: readonly Chunk[],
  { stack, signal }: BuildRequest,
): Promise<CachedChunks | undefined> {
  const path = `/build/chunks?${new URLSearchParams({ stack })}`;
  const cached = new Map<number, Digest>();
  for (let start = 0; start < chunks.length; start += MAX_CHUNKS_PER_QUERY) {
    const batch = chunks.slice(start, start + MAX_CHUNKS_PER_QUERY);
    const Digests = await Array.fromAsync(batch, async (read) => {
      signal.throwIfAborted();
      return computeDigest(await read());
    });
    const response = await callApi(address, path, { method: 'POST', body: { Digests }, isRepeatable: true, signal });
    // Any other reason for a refusal applies to the build too, which reports it.
    if (!response.ok) return undefined;
    const present = new Set((response.body as { Present?: Digest[] }).Present);
    for (const [index, digest] of Digests.entries()) if (present.has(digest)) cached.set(start + index, digest);
  }
  return cached;
}

async function sendBuild(builder: Builder, request: BuildRequest, upload: Upload): Promise<string> {
  const { address, kind } = builder;
  const { build, stack, platform, signal, log } = request;
  const secrets = await encodeSecrets(build);
  const query = new URLSearchParams([
    ...translateBuild(build, kind).query,
    ['dockerfile', upload.dockerfile],
    ['forcerm', '1'],
    ['stack', stack],
  ]);
  for (const id of new Set(request.images.map((image) => image.id))) query.append('earlierimage', id);
  if (platform !== undefined) query.set('platform', platform);
  if (secrets.length > 0) query.set('secretsbytes', String(secrets.length));
  if (upload.cached !== undefined) query.set('chunked', '1');
  async function* body(): AsyncGenerator<Buffer> {
    yield secrets;
    yield* compressFor(address, withProgress(encodeUpload(upload), log));
  }
  const headers = { 'x-registry-config': await registryConfigHeader() };
  let imageId: string | undefined;
  /** The last status of each layer. A builder repeats it with each step of a download. */
  const statuses = new Map<string | undefined, string>();
  for await (const { stream, status, id, aux } of streamUpload(address, `/build?${query}`, body(), {
    headers,
    signal,
  })) {
    if (aux?.HasMissingChunks && upload.cached?.size) {
      log.write('The builder has lost a part of its copy of the context, so all of it is sent.\n');
      return sendBuild(builder, request, { ...upload, cached: new Map() });
    }
    if (stream !== undefined) log.write(printableLines(stream));
    if (status !== undefined && statuses.get(id) !== status) {
      statuses.set(id, status);
      log.write(`${printable(id ? `${id}: ${status}` : status)}\n`);
    }
    imageId = aux?.ID ?? imageId;
  }
  if (imageId === undefined)
    throw deployBuildError('deploy-build-stopped', { reason: 'the builder reported no image' });
  return imageId;
}

async function* encodeUpload({ chunks, cached }: Upload): AsyncGenerator<Buffer> {
  for (const [index, read] of chunks.entries()) {
    const digest = cached?.get(index);
    if (digest !== undefined) {
      yield encodeChunkReference(digest);
      continue;
    }
    const bytes = await read();
    if (bytes.length > 0) yield cached === undefined ? bytes : encodeChunk(bytes);
  }
  if (cached !== undefined) yield END_OF_ARCHIVE;
}

/** Returns what precedes the context in a request to the embedded engine: a JSON object with the values in base64. */
async function encodeSecrets({ secrets }: StackBuild): Promise<Buffer> {
  const values = new Map<string, string>();
  for (const secret of secrets) {
    const value = 'file' in secret ? await readFile(secret.file) : Buffer.from(secret.content ?? []);
    values.set(secret.id, value.toString('base64'));
  }
  return Buffer.from(values.size === 0 ? '' : JSON.stringify(Object.fromEntries(values)));
}

async function* withProgress(archive: AsyncIterable<Buffer>, log: BuildLog): AsyncGenerator<Buffer> {
  let sentBytes = 0;
  for await (const chunk of archive) {
    yield chunk;
    sentBytes += chunk.length;
    if (sentBytes % PROGRESS_BYTES < chunk.length && sentBytes >= PROGRESS_BYTES)
      log.write(`Sending the build context: ${formatBytes(sentBytes)} so far. A .dockerignore file can reduce it.\n`);
  }
  log.write(`Sent the build context (${formatBytes(sentBytes)}).\n`);
}
