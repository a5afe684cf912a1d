import { messageOf } from '../../../../base/index.ts';
import { NativeSocket, statHostPath } from '../../../../os/index.ts';
import { embeddedError } from '../../errors.ts';

/** A socket that has sent nothing for this long is idle or stuck, and it is closed. */
const IDLE_MS = 60_000;

/** Sends to Unix datagram sockets, such as the journal's and /dev/log. Checking a path takes a process, so all containers share a socket. */
export class DatagramSockets {
  readonly #sockets = new Map<string, NativeSocket>();

  /** Resolves when the receiving socket has queued each frame as one datagram. */
  async send(path: string, frames: readonly Buffer[], signal: AbortSignal): Promise<void> {
    const socket = this.#find(path) ?? (await this.#connect(path));
    try {
      await socket.write(frames, signal);
      socket.closeAfter(IDLE_MS);
    } catch (cause) {
      signal.throwIfAborted();
      // A collector that has restarted has a new socket at the same path.
      socket.close();
      throw failure(path, cause);
    }
  }

  close(): void {
    for (const socket of this.#sockets.values()) socket.close();
  }

  #find(path: string): NativeSocket | undefined {
    if (this.#sockets.get(path)?.isClosed) this.#sockets.delete(path);
    return this.#sockets.get(path);
  }

  async #connect(path: string): Promise<NativeSocket> {
    // A service chooses the path, and one that hangs must not occupy a thread.
    if ((await statHostPath(path)) === undefined)
      throw embeddedError('log-shipping-failed', { reason: `${path} does not exist` });
    const socket = await NativeSocket.connectUnix(path, 'datagram').catch((cause: unknown) => {
      throw failure(path, cause);
    });
    const concurrent = this.#find(path);
    if (concurrent !== undefined) {
      socket.close();
      return concurrent;
    }
    socket.closeAfter(IDLE_MS);
    this.#sockets.set(path, socket);
    return socket;
  }
}

function failure(path: string, cause: unknown): Error {
  return embeddedError('log-shipping-failed', { reason: `${path}: ${messageOf(cause)}`, cause });
}
