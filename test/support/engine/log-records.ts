import type { ContainerLogBatch, ContainerLogRecord } from '../../../src/engine/index.ts';

/** Yields the records of a log stream one at a time. Throws on an empty batch, which no stream may contain. */
export async function* eachRecord(batches: AsyncIterable<ContainerLogBatch>): AsyncGenerator<ContainerLogRecord> {
  for await (const batch of batches) {
    if (batch.length === 0) throw new Error('the log stream contains an empty batch');
    yield* batch;
  }
}
