import type { Readable } from 'node:stream';
import type { OutputFrame } from '../../interface/exec.ts';
import { embeddedError } from '../errors.ts';

export interface OutputSource {
  readonly stream: OutputFrame['stream'];
  readonly readable: Readable;
}

/**
 * Yields output from several pipes as it arrives. Unread output stays in the pipes and blocks the process.
 *
 * Listeners are attached immediately, because Node.js discards the output of a process that exits before it has any.
 *
 * @param discardRest Ends the output early. The pipes are then drained, so that their writers can continue.
 */
export function mergeOutput(sources: readonly OutputSource[], discardRest?: AbortSignal): AsyncGenerator<OutputFrame> {
  const waker: Waker = {};
  const wake = (): void => waker.wake?.();
  for (const { readable } of sources) {
    for (const event of ['readable', 'end', 'close', 'error']) readable.on(event, wake);
  }
  discardRest?.addEventListener('abort', () => {
    for (const { readable } of sources) readable.off('readable', wake).on('data', () => undefined);
    wake();
  });
  return readSources(sources, waker, discardRest);
}

/** Holds the callback that wakes the waiting consumer. */
interface Waker {
  wake?: () => void;
}

async function* readSources(
  sources: readonly OutputSource[],
  waker: Waker,
  discardRest?: AbortSignal,
): AsyncGenerator<OutputFrame> {
  while (!discardRest?.aborted) {
    let isIdle = true;
    for (const { stream, readable } of sources) {
      const bytes: Buffer | null = readable.read();
      if (bytes === null) continue;
      isIdle = false;
      yield { stream, bytes };
    }
    if (!isIdle) continue;
    const cause = sources.find(({ readable }) => readable.errored)?.readable.errored;
    if (cause) throw embeddedError('container-output-incomplete', { reason: cause.message, cause });
    if (sources.every(({ readable }) => readable.readableEnded || readable.destroyed)) return;
    await new Promise<void>((resolve) => {
      waker.wake = resolve;
    });
  }
}

/**
 * Splits the first line off a terminal's output. That line is read eagerly, because input cannot be sent until it
 * arrives. `line` is `undefined` if the output ends first.
 */
export function splitFirstLine(frames: AsyncIterable<OutputFrame>): {
  readonly line: Promise<string | undefined>;
  readonly rest: AsyncGenerator<OutputFrame>;
} {
  const iterator = frames[Symbol.asyncIterator]();
  const head = readHead(iterator);
  async function* rest(): AsyncGenerator<OutputFrame> {
    const { remainder } = await head;
    if (remainder.length > 0) yield { stream: 'stdout', bytes: remainder };
    for (let next = await iterator.next(); !next.done; next = await iterator.next()) yield next.value;
  }
  return { line: head.then(({ line }) => line), rest: rest() };
}

async function readHead(
  iterator: AsyncIterator<OutputFrame>,
): Promise<{ readonly line: string | undefined; readonly remainder: Uint8Array }> {
  let text = Buffer.alloc(0);
  for (let next = await iterator.next(); !next.done; next = await iterator.next()) {
    text = Buffer.concat([text, next.value.bytes]);
    const end = text.indexOf(0x0a);
    if (end >= 0) return { line: text.subarray(0, end).toString().trim(), remainder: text.subarray(end + 1) };
  }
  return { line: undefined, remainder: text };
}

const CARRIAGE_RETURN = 0x0d;

/**
 * Inserts a carriage return before each line feed that has none.
 *
 * runc disables this translation in the container's terminal after the process has started, and a shell may restore the
 * earlier setting. Lines therefore arrive in both forms, and translating in the outer terminal would add a second
 * carriage return.
 */
export async function* withCarriageReturns(frames: AsyncIterable<OutputFrame>): AsyncGenerator<OutputFrame> {
  let endsWithCarriageReturn = false;
  for await (const { stream, bytes } of frames) {
    const text = Buffer.from(bytes).toString('latin1');
    const translated = text.replace(endsWithCarriageReturn ? /(?<!^|\r)\n/g : /(?<!\r)\n/g, '\r\n');
    if (bytes.length > 0) endsWithCarriageReturn = bytes.at(-1) === CARRIAGE_RETURN;
    yield { stream, bytes: Buffer.from(translated, 'latin1') };
  }
}
