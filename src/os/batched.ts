import type { Clock } from '../base/index.ts';

const BATCH_BYTES = 256 * 1024;
/** A slow stream must keep sending, or its receiver would take it for stalled. */
const MAX_BATCH_MS = 1_000;

/** Joins small chunks, because each one costs CPU time on every node that it passes. */
export async function* batched(chunks: AsyncIterable<Uint8Array>, clock: Pick<Clock, 'now'>): AsyncGenerator<Buffer> {
  const pending: Uint8Array[] = [];
  let pendingBytes = 0;
  let sentAt = clock.now();
  for await (const chunk of chunks) {
    pending.push(chunk);
    pendingBytes += chunk.length;
    if (pendingBytes < BATCH_BYTES && clock.now() - sentAt < MAX_BATCH_MS) continue;
    yield Buffer.concat(pending.splice(0));
    pendingBytes = 0;
    sentAt = clock.now();
  }
  if (pendingBytes > 0) yield Buffer.concat(pending);
}
