import type { Timestamp } from '../../../model/index.ts';
import type { ContainerLogRecord } from '../../interface/container.ts';
import type { OutputFrame } from '../../interface/exec.ts';
import type { LogLine } from './line.ts';

/** Maximum record size. Longer lines are split into several records, as Docker does at 16 KiB. */
const MAX_RECORD_BYTES = 1_048_576;
const NEWLINE = Uint8Array.of(0x0a);

/** Joins each stream's partial lines into a record with the first fragment's timestamp. Newlines are preserved. */
export class LineJoiner {
  readonly #pending = new Map<
    LogLine['stream'],
    { readonly at: Timestamp; readonly chunks: Uint8Array[]; size: number }
  >();

  push({ stream, at, bytes, isPartial }: LogLine): ContainerLogRecord | undefined {
    const pending = this.#pending.get(stream) ?? { at, chunks: [], size: 0 };
    pending.chunks.push(bytes);
    pending.size += bytes.length;
    if (isPartial && pending.size < MAX_RECORD_BYTES) {
      this.#pending.set(stream, pending);
      return undefined;
    }
    this.#pending.delete(stream);
    if (!isPartial) pending.chunks.push(NEWLINE);
    return { stream, at: pending.at, bytes: Buffer.concat(pending.chunks) };
  }

  /** Returns the unterminated lines, for a container that exited without writing a final newline. */
  flush(): ContainerLogRecord[] {
    const remaining = [...this.#pending].map(([stream, { at, chunks }]) => ({
      stream,
      at,
      bytes: Buffer.concat(chunks),
    }));
    this.#pending.clear();
    return remaining;
  }
}

/** Converts log lines back to raw output for attached clients, merging consecutive lines of the same stream. */
export function toOutputFrames(lines: readonly LogLine[]): OutputFrame[] {
  const runs: { readonly stream: LogLine['stream']; readonly chunks: Uint8Array[] }[] = [];
  for (const { stream, bytes, isPartial } of lines) {
    let run = runs.at(-1);
    if (run?.stream !== stream) {
      run = { stream, chunks: [] };
      runs.push(run);
    }
    run.chunks.push(bytes);
    if (!isPartial) run.chunks.push(NEWLINE);
  }
  return runs.map(({ stream, chunks }) => ({ stream, bytes: Buffer.concat(chunks) }));
}
