import { closeSync, readSync, writeSync } from 'node:fs';
import { constants } from 'node:os';
import { Semaphore } from '../../base/index.ts';
import { errorCode } from '../processes.ts';
import { asSystemCallError, SystemCallError } from './native.ts';
import { Poller, type Readiness } from './poller.ts';

/**
 * Owns a non-blocking descriptor of a kind that Node.js has no stream for. Reads and writes keep the boundaries of packets.
 *
 * All methods throw a `SystemCallError`. After `close`, pending and later calls fail with `ECANCELED`, so they never reach another
 * file that has been given the same number.
 */
export class Descriptor implements Disposable {
  #fd: number | undefined;
  #poller: Poller | undefined;
  #deadline: NodeJS.Timeout | undefined;
  readonly #writes = new Semaphore(1);

  constructor(fd: number) {
    this.#fd = fd;
  }

  get isClosed(): boolean {
    return this.#fd === undefined;
  }

  /** Do not keep this number across an `await`. */
  get fd(): number {
    if (this.#fd === undefined) throw new SystemCallError('poll', -constants.errno.ECANCELED);
    return this.#fd;
  }

  /** Waits for data, and returns its length, which is 0 at the end. It always yields, so a fast sender cannot starve other work. */
  async read(buffer: Buffer): Promise<number> {
    for (;;) {
      await this.until('readable');
      const length = this.tryRead(buffer);
      if (length !== undefined) return length;
    }
  }

  /** Like `read`, but returns `undefined` if no data has arrived. */
  tryRead(buffer: Buffer): number | undefined {
    return unlessBlocked(() => readSync(this.fd, buffer));
  }

  /**
   * Resolves when the kernel has accepted all chunks, each as one packet. Concurrent calls keep their order.
   *
   * @param signal Prevents further attempts. Only `close` interrupts the wait for the next one.
   */
  write(chunks: readonly Uint8Array[], signal?: AbortSignal): Promise<void> {
    return this.#writes.run(async () => {
      for (const chunk of chunks) {
        for (let offset = 0; offset < chunk.length;) {
          signal?.throwIfAborted();
          const length = unlessBlocked(() => writeSync(this.fd, chunk, offset));
          if (length === undefined) await this.until('writable');
          else offset += length;
        }
      }
    }, signal);
  }

  /** Closes the descriptor when the pending writes have succeeded or failed. */
  end(): Promise<void> {
    return this.#writes.run(async () => this.close());
  }

  /** Sets or replaces a deadline. What has arrived by then is still read, so a busy process does not mistake itself for a slow peer. */
  closeAfter(timeoutMs: number): void {
    clearTimeout(this.#deadline);
    const closeUnlessReplaced = () => {
      if (this.#deadline === deadline) this.close();
    };
    // The event loop polls before the first immediate, and the readers continue before the second.
    const deadline = setTimeout(() => setImmediate(() => setImmediate(closeUnlessReplaced)), timeoutMs).unref();
    this.#deadline = deadline;
  }

  close(): void {
    if (!this.isClosed) closeSync(this.release());
  }

  /** Gives up the descriptor without closing it, for example to a `net.Socket`. */
  release(): number {
    const { fd } = this;
    clearTimeout(this.#deadline);
    this.#poller?.close();
    this.#poller = undefined;
    this.#fd = undefined;
    return fd;
  }

  [Symbol.dispose](): void {
    this.close();
  }

  protected until(readiness: Readiness): Promise<void> {
    this.#poller ??= new Poller(this.fd);
    return this.#poller.wait(readiness);
  }
}

function unlessBlocked(transfer: () => number): number | undefined {
  try {
    return transfer();
  } catch (error) {
    if (errorCode(error) === 'EAGAIN') return undefined;
    throw asSystemCallError(error);
  }
}
