import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Clock, withTimeout, withTimeoutSignal } from '../../base/index.ts';
import { type ContainerId, fixedTimestamp } from '../../model/index.ts';
import type { ContainerLogBatch } from '../interface/container.ts';
import type { Engine } from '../interface/engine.ts';
import type { LogArchive } from './archive.ts';
import { describeTaskLog } from './describe.ts';

/** The files of a Docker Engine are not ours to move, and a copy delays the removal. It therefore has limits. */
const COPIED_LINES = 10_000;
const COPY_TIMEOUT_MS = 10_000;
const NEWLINE = 0x0a;

/** Copies the end of a task's log from a Docker Engine to the archive. Rejects only if the container cannot be inspected. */
export async function copyLogBeforeRemoval(
  { engine, archive, clock }: { readonly engine: Engine; readonly archive: LogArchive; readonly clock: Clock },
  id: ContainerId,
  signal: AbortSignal,
): Promise<void> {
  const limit = { what: 'copying the log', timeoutMs: COPY_TIMEOUT_MS, signal };
  const container = await withTimeout(clock, limit, (inner) => engine.inspectContainer(id, inner));
  const log = container && describeTaskLog(container);
  if (log === undefined || container?.HostConfig?.LogConfig?.Type === 'none') return;
  await archive.create(log, (directory) =>
    withTimeoutSignal(clock, limit, async (inner) => {
      // The extra line shows whether the log is longer.
      const batches = engine.logs(id, { stdout: true, stderr: true, follow: false, tail: COPIED_LINES + 1 }, inner);
      let copiedLines = 0;
      const chunks = async function* () {
        for await (const batch of batches) {
          copiedLines += batch.length;
          yield encodeLines(batch);
        }
      };
      await writeFile(join(directory, 'log'), chunks(), { mode: 0o600 });
      // After an abort, the stream ends without an error.
      inner.throwIfAborted();
      // A reader knows that a log has lost its start if its first file has a number above 1, as after a rotation.
      if (copiedLines > COPIED_LINES) await rename(join(directory, 'log'), join(directory, 'log.2'));
    }),
  );
}

/** Encodes records in the format that `parseLogLine` reads. */
function encodeLines(batch: ContainerLogBatch): Buffer {
  const parts = batch.flatMap(({ at, stream, bytes }) => {
    const isPartial = bytes.at(-1) !== NEWLINE;
    const prefix = Buffer.from(`${fixedTimestamp(at)?.slice(0, -1)}+00:00 ${stream} ${isPartial ? 'P' : 'F'} `);
    return isPartial ? [prefix, bytes, Uint8Array.of(NEWLINE)] : [prefix, bytes];
  });
  return Buffer.concat(parts);
}
