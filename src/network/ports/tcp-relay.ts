import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { Place } from './backends.ts';

/** One that does not answer for so long is passed over, ms. */
const CONNECT_TIMEOUT_MS = 3_000;
/** Where nothing is said for so long it is asked whether the other side is still there, ms. */
const KEEP_ALIVE_MS = 30_000;

/**
 * Passes a connection on to the first of these places that takes it, both ways until both have ended; each side waits for the other where that
 * reads slowly. It ends when there is none, and when either side breaks off.
 */
export async function relayStream(stream: Socket, places: readonly Place[]): Promise<void> {
  stream.on('error', () => stream.destroy());
  const onward = await firstOf(places, stream);
  if (onward === undefined || stream.destroyed) {
    stream.destroy();
    onward?.destroy();
    return;
  }
  onward.on('error', () => stream.destroy());
  stream.on('close', () => onward.destroy());
  stream.pipe(onward).pipe(stream);
}

async function firstOf(places: readonly Place[], stream: Socket): Promise<Socket | undefined> {
  for (const place of places) {
    if (stream.destroyed) return undefined;
    const onward = connect({ ...place, allowHalfOpen: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS });
    try {
      await once(onward, 'connect', { signal: AbortSignal.timeout(CONNECT_TIMEOUT_MS) });
      return onward;
    } catch {
      // Its task has ended, and this node will hear of it.
      onward.on('error', () => undefined).destroy();
    }
  }
  return undefined;
}
