/** Builds an image with `POST /build`, for which the client needs no docker CLI. */

import { readFile } from 'node:fs/promises';
import { formatBytes } from '../../base/index.ts';
import { streamUpload } from '../../client/index.ts';
import type { StackBuild } from '../../compose/index.ts';
import type { Repository } from '../checkout/repository.ts';
import { compressFor } from '../image-upload.ts';
import { printable, printableLines } from '../output.ts';
import { registryConfigHeader } from '../stack/registry-auth.ts';
import { translateBuild } from './arguments.ts';
import type { Builder } from './builder.ts';
import { packContext } from './context.ts';
import { deployBuildError } from './errors.ts';
import type { BuildLog } from './log.ts';

/** A line of progress is printed whenever this much more of the context has been sent. */
const PROGRESS_BYTES = 100_000_000;

export interface BuildRequest {
  readonly build: StackBuild;
  readonly stack: string;
  /** Determines the modes of the files that it tracks. */
  readonly repository?: Repository | undefined;
  /** Absent for the builder's own platform. */
  readonly platform: string | undefined;
  readonly signal: AbortSignal;
  readonly log: BuildLog;
}

/** Sends the context, writes the builder's output to the log, and returns the image ID that it reports. */
export async function requestBuild(
  { address, kind }: Builder,
  { build, stack, repository, platform, signal, log }: BuildRequest,
): Promise<string> {
  const { dockerfile, archive } = await packContext(build, repository);
  const secrets = await encodeSecrets(build);
  const query = new URLSearchParams([
    ...translateBuild(build, kind).query,
    ['dockerfile', dockerfile],
    ['forcerm', '1'],
    ['stack', stack],
  ]);
  if (platform !== undefined) query.set('platform', platform);
  if (secrets.length > 0) query.set('secretsbytes', String(secrets.length));
  async function* body(): AsyncGenerator<Buffer> {
    yield secrets;
    yield* compressFor(address, withProgress(archive, log));
  }
  const headers = { 'x-registry-config': await registryConfigHeader() };
  let imageId: string | undefined;
  for await (const { stream, status, id, progress, aux } of streamUpload(address, `/build?${query}`, body(), {
    headers,
    signal,
  })) {
    if (stream !== undefined) log.write(printableLines(stream));
    if (status !== undefined && !progress) log.write(`${printable(id ? `${id}: ${status}` : status)}\n`);
    imageId = aux?.ID ?? imageId;
  }
  if (imageId === undefined)
    throw deployBuildError('deploy-build-stopped', { reason: 'the builder reported no image' });
  return imageId;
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
