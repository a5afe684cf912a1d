import { messageOf } from '../../../base/index.ts';
import { isAlive, type NativeSocket, osError } from '../../../os/index.ts';
import type { OutputFrame } from '../../interface/exec.ts';
import type { Container } from '../containers/container.ts';
import { embeddedError } from '../errors.ts';
import type { AttachedRun } from './attached-run.ts';
import { connectToMonitor, readFrames } from './monitor-socket.ts';

/** The container is blocked while this much output is waiting for the client. */
const QUEUE_BYTES = 1024 * 1024;
/** The limit after the container has exited. It covers two pipes of 1 MiB and the socket buffers. */
const FINAL_QUEUE_BYTES = 8 * 1024 * 1024;
/** What a frame costs in memory apart from its content. It counts toward the limits. */
const FRAME_OVERHEAD_BYTES = 256;
/** How often a blocked container is checked for an exit. */
const EXIT_POLL_MS = 200;

/**
 * Reads a container's output from its monitor's socket, so that it does not depend on the log.
 *
 * A slow client blocks the monitor, and thereby the container, as a pipe would. A blocked monitor cannot report an exit,
 * so the rest of the output is queued in memory once the container's process has ended. `docker stop` and `docker rm`
 * therefore never wait for a client.
 */
export class AttachedOutput {
  readonly #container: Container;
  readonly #run: AttachedRun;
  readonly #queue: OutputFrame[] = [];
  readonly #release: () => void;
  #queuedBytes = 0;
  #connecting: Promise<void> | undefined;
  #socket: NativeSocket | undefined;
  /** Set once no more output can arrive. */
  #end: { readonly failure: string | undefined } | undefined;
  #hasProcessExited = false;
  #isClosed = false;
  /** Set while the socket is not read. */
  #pause: { readonly ended: PromiseWithResolvers<void>; readonly exitPoll: NodeJS.Timeout } | undefined;
  #wake: (() => void) | undefined;

  /** If the container is not running, the client connects once the monitor is up and before the init process starts. */
  constructor(container: Container, run: AttachedRun) {
    this.#container = container;
    this.#run = run;
    this.#release = container.beforeStart(() => this.connect());
  }

  /** Resolves once no later output can be missed. Rejects if the monitor of a live process refuses the connection. */
  async connect(): Promise<void> {
    this.#connecting ??= connectToMonitor(this.#container.bundle).then(
      (socket) => void this.#receive(socket),
      (cause: unknown) => this.#finish(messageOf(cause)),
    );
    await this.#connecting;
    if (this.#socket !== undefined) return;
    if (await this.#isProcessGone()) {
      this.#end = { failure: undefined };
      return;
    }
    const reason = `the monitor did not accept the connection: ${this.#end?.failure}`;
    throw osError('engine-tool-failed', { tool: 'attach', reason });
  }

  /**
   * Yields output until the run ends or the client closes.
   *
   * @throws {RucheError} `container-output-incomplete` after the last frame, if any output was lost.
   */
  async *frames(signal: AbortSignal): AsyncGenerator<OutputFrame> {
    const hasTriedToConnect = () => this.#connecting !== undefined;
    await this.#container.waitUntil(() => hasTriedToConnect() || this.#run.hasEnded, signal);
    if (!hasTriedToConnect()) return;
    while (!this.#isClosed) {
      const frame = this.#queue.shift();
      if (frame !== undefined) {
        this.#queuedBytes -= frame.bytes.length + FRAME_OVERHEAD_BYTES;
        this.#regulate();
        yield frame;
      } else if (this.#end === undefined) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      } else if (this.#end.failure !== undefined) {
        throw embeddedError('container-output-incomplete', { reason: this.#end.failure });
      } else {
        // Clients inspect the container as soon as the stream ends, and they expect to find its exit code.
        return await this.#container.waitUntil(() => this.#run.hasEnded, signal);
      }
    }
  }

  close(): void {
    this.#release();
    this.#isClosed = true;
    this.#queue.length = 0;
    this.#queuedBytes = 0;
    this.#regulate();
    this.#wake?.();
    this.#disconnect();
  }

  #disconnect(): void {
    // With `StdinOnce`, the monitor closes the container's input when any connection ends, which would cut off the input
    // of another client. The connection then stays until the container exits, and its output is discarded.
    const { OpenStdin, StdinOnce, Tty } = this.#container.record.create;
    const wouldCloseInput = OpenStdin === true && StdinOnce === true && Tty !== true;
    if (!wouldCloseInput) this.#socket?.close();
  }

  async #receive(socket: NativeSocket): Promise<void> {
    this.#socket = socket;
    if (this.#isClosed) this.#disconnect();
    try {
      for await (const frame of readFrames(socket)) {
        if (!this.#isClosed) this.#enqueue(frame);
        // Only a process that outlives the init process can write this much, as with `--pid host`.
        if (this.#queuedBytes > FINAL_QUEUE_BYTES)
          return this.#finish('the container has exited, and the client did not read its remaining output');
        await this.#pause?.ended.promise;
      }
      this.#finish(undefined);
    } catch (cause) {
      this.#finish(messageOf(cause));
    } finally {
      socket.close();
    }
  }

  #enqueue(frame: OutputFrame): void {
    this.#queue.push(frame);
    this.#queuedBytes += frame.bytes.length + FRAME_OVERHEAD_BYTES;
    this.#regulate();
    this.#wake?.();
  }

  #finish(failure: string | undefined): void {
    this.#end ??= { failure };
    this.#regulate();
    this.#wake?.();
  }

  /** Stops reading while the queue is full and the container's process is alive, and resumes otherwise. */
  #regulate(): void {
    const mustPause = this.#queuedBytes >= QUEUE_BYTES && !this.#hasProcessExited && this.#end === undefined;
    if (mustPause) {
      this.#pause ??= {
        ended: Promise.withResolvers(),
        exitPoll: setInterval(() => void this.#checkForExit(), EXIT_POLL_MS).unref(),
      };
    } else if (this.#pause !== undefined) {
      this.#pause.ended.resolve();
      clearInterval(this.#pause.exitPoll);
      this.#pause = undefined;
    }
  }

  async #checkForExit(): Promise<void> {
    // If /proc cannot be read now, the next poll tries again.
    if (await this.#isProcessGone().catch(() => false)) this.#hasProcessExited = true;
    this.#regulate();
  }

  async #isProcessGone(): Promise<boolean> {
    const { state } = this.#container.record;
    if (this.#run.hasEnded) return true;
    if (state.kind !== 'running') return false;
    return !(await isAlive({ pid: state.pid, startTicks: state.startTicks ?? '' }));
  }
}
