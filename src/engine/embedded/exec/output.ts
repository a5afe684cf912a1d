import type { Readable } from 'node:stream';
import type { OutputFrame } from '../../port/exec.ts';

export interface OutputSource {
  readonly stream: OutputFrame['stream'];
  readonly readable: Readable;
}

/**
 * Yields what comes from several pipes, as it comes. Pull-based: what nobody takes stays in the pipes, and the process waits. Begins
 * to listen at once, since Node throws the output of a process away that ends before anybody listens.
 */
export function mergeOutput(sources: readonly OutputSource[]): AsyncGenerator<OutputFrame> {
  const bell: Bell = {};
  const ring = (): void => bell.wake?.();
  for (const { readable } of sources) {
    for (const event of ['readable', 'end', 'close', 'error']) readable.on(event, ring);
  }
  return merged(sources, bell);
}

/** Calls whoever waits. */
interface Bell {
  wake?: () => void;
}

async function* merged(sources: readonly OutputSource[], bell: Bell): AsyncGenerator<OutputFrame> {
  for (;;) {
    let isIdle = true;
    for (const { stream, readable } of sources) {
      const bytes: Buffer | null = readable.read();
      if (bytes === null) continue;
      isIdle = false;
      yield { stream, bytes };
    }
    if (!isIdle) continue;
    if (sources.every(({ readable }) => readable.readableEnded || readable.destroyed)) return;
    await new Promise<void>((resolve) => {
      bell.wake = resolve;
    });
  }
}

/**
 * Splits the first line off a terminal's output. It is read at once, whether the rest is asked for or not, since input waits for
 * it; `line` is `undefined` when the output ends before.
 */
export function splitFirstLine(frames: AsyncIterable<OutputFrame>): {
  readonly line: Promise<string | undefined>;
  readonly rest: AsyncGenerator<OutputFrame>;
} {
  const iterator = frames[Symbol.asyncIterator]();
  const head = readHead(iterator);
  async function* rest(): AsyncGenerator<OutputFrame> {
    const { more } = await head;
    if (more.length > 0) yield { stream: 'stdout', bytes: more };
    for (let next = await iterator.next(); !next.done; next = await iterator.next()) yield next.value;
  }
  return { line: head.then(({ line }) => line), rest: rest() };
}

async function readHead(
  iterator: AsyncIterator<OutputFrame>,
): Promise<{ readonly line: string | undefined; readonly more: Uint8Array }> {
  let text = Buffer.alloc(0);
  for (let next = await iterator.next(); !next.done; next = await iterator.next()) {
    text = Buffer.concat([text, next.value.bytes]);
    const end = text.indexOf(0x0a);
    if (end >= 0) return { line: text.subarray(0, end).toString().trim(), more: text.subarray(end + 1) };
  }
  return { line: undefined, more: text };
}

const CARRIAGE_RETURN = 0x0d;

/**
 * Puts a carriage return before each line feed that has none. runc turns that off in a container's terminal while the process runs already,
 * and a shell may put back what it found there before: lines come with one or without, and a terminal of ours would add a second.
 */
export async function* withCarriageReturns(frames: AsyncIterable<OutputFrame>): AsyncGenerator<OutputFrame> {
  let hasReturned = false;
  for await (const { stream, bytes } of frames) {
    const text = Buffer.from(bytes).toString('latin1');
    const ended = text.replace(hasReturned ? /(?<!^|\r)\n/g : /(?<!\r)\n/g, '\r\n');
    if (bytes.length > 0) hasReturned = bytes.at(-1) === CARRIAGE_RETURN;
    yield { stream, bytes: Buffer.from(ended, 'latin1') };
  }
}
