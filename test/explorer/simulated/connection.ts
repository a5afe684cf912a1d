/** Connections between commands and managers, in memory and on virtual time. */
import { Duplex } from 'node:stream';
import { ms } from '../../sim/virtual/index.ts';
import type { Handle, Job, Shell } from './shell.ts';

const LATENCY = ms(1);

type Callback = (error?: Error | null) => void;

/** One end of a connection, with the methods that Node.js calls on the socket of an HTTP client or server. */
export class Endpoint extends Duplex implements Handle {
  peer: Endpoint | undefined;
  readonly #shell: Shell;
  readonly #job: Job | undefined;
  /** Simultaneous events run in a random order, but bytes must arrive in theirs. */
  readonly #arrivals: Array<() => void> = [];
  #hasRef = true;

  /** @param job The command that owns this end. A manager's end has none. */
  constructor(shell: Shell, job?: Job) {
    super({ allowHalfOpen: job === undefined });
    this.#shell = shell;
    this.#job = job;
    job?.handles.add(this);
  }

  /** Breaks the connection, as the loss of the other machine does. */
  reset(): void {
    this.#receive(() => this.destroy(Object.assign(new Error('read ECONNRESET'), { code: 'ECONNRESET' })));
  }

  override _read(): void {
    // The other end pushes its bytes.
  }

  override _write(chunk: Buffer, _encoding: string, callback: Callback): void {
    this.#send((peer) => peer.push(chunk));
    callback();
  }

  override _final(callback: Callback): void {
    this.#send((peer) => peer.push(null));
    callback();
  }

  override _destroy(error: Error | null, callback: Callback): void {
    this.#job?.handles.delete(this);
    if (!this.writableFinished) this.#send((peer) => peer.push(null));
    callback(error);
  }

  /** Ends the connection of a command that has exited. That command must not see an event. */
  close(): void {
    this.#send((peer) => peer.destroy());
  }

  hasRef(): boolean {
    return this.#hasRef;
  }

  ref(): void {
    this.#hasRef = true;
  }

  unref(): void {
    this.#hasRef = false;
  }

  setKeepAlive(): void {
    // A reset takes its place.
  }

  setTimeout(): void {
    // Requests have their own deadlines.
  }

  #send(arrive: (peer: Endpoint) => void): void {
    const { peer } = this;
    if (peer !== undefined) peer.#receive(() => arrive(peer));
  }

  #receive(arrive: () => void): void {
    if (this.#arrivals.push(arrive) > 1) return;
    this.#shell.schedule(this.#job, LATENCY, () => {
      for (const each of this.#arrivals.splice(0)) if (!this.destroyed) each();
    });
  }
}
