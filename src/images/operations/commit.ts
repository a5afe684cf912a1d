import { computeDigest, type Digest } from '../digest.ts';
import { type ImageConfig, MAX_LAYERS, type RunConfig } from '../documents/image-config.ts';
import { imageError } from '../errors.ts';
import type { CommitOptions } from '../options.ts';
import type { Reference } from '../reference.ts';
import type { ContentStore } from '../store/content.ts';
import { END_OF_ARCHIVE } from '../tar/encode.ts';
import { BuildStore } from './build-store.ts';
import { applyChanges } from './changes.ts';

const EMPTY_LAYER = computeDigest(END_OF_ARCHIVE);

/**
 * Adds an image that consists of a stored image and one more layer. A layer without entries is left out.
 *
 * @param created An RFC 3339 timestamp.
 */
export async function commitImage(
  content: ContentStore,
  options: CommitOptions,
  names: readonly Reference[],
  created: string,
): Promise<Digest> {
  // An invalid instruction fails before the container is paused.
  const run = applyCommitChanges(options.run, options.changes);
  using store = new BuildStore(content);
  const { author: _author, comment: _comment, ...base } = store.useImageById(options.baseId as Digest);
  const diffId = await store.addLayerStream(toBuffers(options.layer), options.signal);
  const isEmptyLayer = diffId === EMPTY_LAYER;
  const diffIds = isEmptyLayer ? base.diffIds : [...base.diffIds, diffId];
  if (diffIds.length > MAX_LAYERS) throw imageError('image-too-many-layers', { limit: MAX_LAYERS });
  const { author, comment, createdBy } = options;
  const description = { created, ...(author && { author }), ...(comment && { comment }) };
  // Each layer needs an entry, or the history would attribute the new entry to the wrong layer.
  const describedLayers = base.history.filter((entry) => !entry.isEmptyLayer).length;
  const missingEntries = base.diffIds.slice(describedLayers).map(() => ({ isEmptyLayer: false }));
  const history = [...base.history, ...missingEntries, { ...description, createdBy, isEmptyLayer }];
  const config: ImageConfig = { ...base, ...description, run, diffIds, history };
  return await store.addImage(config, names, created);
}

/** As in Docker, `ENTRYPOINT` discards the inherited command, and `HEALTHCHECK` inherits the options that it does not set. */
function applyCommitChanges(run: RunConfig, changes: readonly string[]): RunConfig {
  const { Cmd: _inherited, ...withoutCommand } = run;
  const changed = applyChanges(withoutCommand, changes);
  const hasNewEntrypoint = changed.Entrypoint !== run.Entrypoint && (changed.Entrypoint?.length ?? 0) > 0;
  const healthcheck = changed.Healthcheck && { Healthcheck: { ...run.Healthcheck, ...changed.Healthcheck } };
  return { ...(hasNewEntrypoint ? withoutCommand : run), ...changed, ...healthcheck };
}

async function* toBuffers(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  for await (const { buffer, byteOffset, byteLength } of chunks) yield Buffer.from(buffer, byteOffset, byteLength);
}
