import { timestampFromNanos } from '../../../model/index.ts';
import type { ContainerLogRecord } from '../../interface/container.ts';
import type { OutputFrame } from '../../interface/exec.ts';
import type { LogLine } from './line.ts';

/** Maximum record size. Longer lines are split into several records, as Docker does at 16 KiB. */
const MAX_RECORD_BYTES = 1_048_576;
const NEWLINE = Uint8Array.of(0x0a);

export interface JoinedLine {
  readonly atNs: bigint;
  readonly record: ContainerLogRecord;
}

/** Joins each stream's partial lines into a record with the first fragment's timestamp. Newlines are preserved. */
export class LineJoiner {
  readonly #pending = new Map<
    LogLine['stream'],
    { readonly atNs: bigint; readonly chunks: Uint8Array[]; size: number }
  >();

  push(line: LogLine): JoinedLine | undefined {
    const pending = this.#pending.get(line.stream) ?? { atNs: line.atNs, chunks: [], size: 0 };
    pending.chunks.push(line.bytes);
    pending.size += line.bytes.length;
    if (line.isPartial && pending.size < MAX_RECORD_BYTES) {
      this.#pending.set(line.stream, pending);
      return undefined;
    }
    this.#pending.delete(line.stream);
    return toJoinedLine(line.stream, pending.atNs, line.isPartial ? pending.chunks : [...pending.chunks, NEWLINE]);
  }

  /** Returns the unterminated lines, for a container that exited without writing a final newline. */
  flush(): JoinedLine[] {
    const remaining = [...this.#pending].map(([stream, pending]) => toJoinedLine(stream, pending.atNs, pending.chunks));
    this.#pending.clear();
    return remaining;
  }
}

function toJoinedLine(stream: LogLine['stream'], atNs: bigint, chunks: readonly Uint8Array[]): JoinedLine {
  return { atNs, record: { stream, at: timestampFromNanos(atNs), bytes: Buffer.concat(chunks) } };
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
