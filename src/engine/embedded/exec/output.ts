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
