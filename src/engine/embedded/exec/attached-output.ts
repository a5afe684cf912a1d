import type { Readable } from 'node:stream';
import { messageOf } from '../../../base/index.ts';
import { type ChildProcessByStdio, isAlive, osError, spawn, TOOL_ENVIRONMENT } from '../../../os/index.ts';
import type { OutputFrame } from '../../interface/exec.ts';
import type { Container } from '../containers/container.ts';
import { embeddedError } from '../errors.ts';
import type { AttachedRun } from './attached-run.ts';
import { PacketDecoder } from './monitor-packets.ts';

/** Larger than the monitor's packets, which contain up to 8 KiB and one byte that identifies the stream. */
const PACKET_BYTES = 65_536;
/** The container is blocked while this much output is waiting for the client. */
const QUEUE_BYTES = 1024 * 1024;
/** The limit after the container has exited. It covers two pipes of 1 MiB and the socket buffers. */
const FINAL_QUEUE_BYTES = 8 * 1024 * 1024;
/** What a frame costs in memory apart from its content. It counts toward the limits. */
const FRAME_OVERHEAD_BYTES = 256;
/** How often a blocked container is checked for an exit. */
const EXIT_POLL_MS = 200;

type Relay = ChildProcessByStdio<null, Readable, Readable>;

/**
 * Reads a container's output from its monitor's socket, so that it does not depend on the log. Node.js does not support
 * SOCK_SEQPACKET, so socat relays the data.
 *
 * A slow client blocks the monitor, and thereby the container, as a pipe would. A blocked monitor cannot report an exit,
 * so the rest of the output is queued in memory once the container's process has ended. `docker stop` and `docker rm`
 * therefore never wait for a client.
 */
export class AttachedOutput {
  readonly #container: Container;
  readonly #run: AttachedRun;
  readonly #decoder = new PacketDecoder();
  readonly #queue: OutputFrame[] = [];
  /** Resolves when the relay has connected or ended. */
  readonly #ready = Promise.withResolvers<void>();
  readonly #release: () => void;
  #queuedBytes = 0;
  #relay: Relay | undefined;
  /** Set once no more output can arrive. */
  #end: { readonly failure: string | undefined } | undefined;
  #hasProcessExited = false;
  #isClosed = false;
  /** Set while the relay is paused. */
  #exitPoll: NodeJS.Timeout | undefined;
  #wake: (() => void) | undefined;

  /** If the container is not running, the client connects once the monitor is up and before the init process starts. */
  constructor(container: Container, run: AttachedRun) {
    this.#container = container;
    this.#run = run;
    this.#release = container.beforeStart(() => this.connect());
  }

  /** Resolves once no later output can be missed. Rejects if the monitor of a live process refuses the connection. */
  async connect(): Promise<void> {
    try {
      this.#relay ??= this.#startRelay();
    } catch (cause) {
      this.#finish(messageOf(cause));
    }
    await this.#ready.promise;
    if (this.#decoder.isConnected) return;
    if (await this.#isProcessGone()) {
      this.#end = { failure: undefined };
      return;
    }
    const reason = `the monitor did not accept the connection: ${this.#end?.failure}`;
    throw osError('engine-tool-failed', { tool: 'socat', reason });
  }

  /**
   * Yields output until the run ends or the client closes.
   *
   * @throws {RucheError} `container-output-incomplete` after the last frame, if any output was lost.
   */
  async *frames(signal: AbortSignal): AsyncGenerator<OutputFrame> {
    const hasTriedToConnect = () => this.#relay !== undefined || this.#end !== undefined;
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
    // With `StdinOnce`, the monitor closes the container's input when any connection ends, which would cut off the input
    // of another client. The relay then stays until the container exits, and its output is discarded.
    const { OpenStdin, StdinOnce, Tty } = this.#container.record.create;
    const wouldCloseInput = OpenStdin === true && StdinOnce === true && Tty !== true;
    if (!wouldCloseInput) this.#relay?.kill('SIGKILL');
  }

  #startRelay(): Relay {
    const args = ['-d', '-d', '-d', '-u', '-b', String(PACKET_BYTES), 'UNIX-CONNECT:attach,type=5', 'STDOUT'];
    // Run in the bundle directory, because the absolute path may be too long for a socket address.
    const relay = spawn('socat', args, {
      cwd: this.#container.bundle,
      stdio: ['ignore', 'pipe', 'pipe'],
      env: TOOL_ENVIRONMENT,
    });
    relay.on('error', (cause) => this.#finish(cause.message));
    relay.on('close', (code) => {
      const isComplete = code === 0 && this.#decoder.isAtBoundary;
      this.#finish(isComplete ? undefined : (this.#decoder.error ?? 'the relay process ended unexpectedly'));
    });
    relay.stdout.on('data', (chunk: Buffer) => {
      this.#decoder.pushData(chunk);
      this.#enqueue();
    });
    relay.stderr.setEncoding('latin1').on('data', (text: string) => {
      this.#decoder.pushLog(text);
      if (this.#decoder.isConnected) this.#ready.resolve();
      this.#enqueue();
    });
    return relay;
  }

  #enqueue(): void {
    const frames = this.#decoder.takeFrames();
    if (this.#isClosed || this.#end !== undefined) return;
    for (const frame of frames) {
      this.#queue.push(frame);
      this.#queuedBytes += frame.bytes.length + FRAME_OVERHEAD_BYTES;
    }
    // Only a process that outlives the init process can write this much, as with `--pid host`.
    if (this.#queuedBytes > FINAL_QUEUE_BYTES) {
      this.#finish('the container has exited, and the client did not read its remaining output');
      this.#relay?.kill('SIGKILL');
    }
    this.#regulate();
    this.#wake?.();
  }

  #finish(failure: string | undefined): void {
    this.#end ??= { failure };
    this.#regulate();
    this.#ready.resolve();
    this.#wake?.();
  }

  /** Pauses the relay while the queue is full and the container's process is alive, and resumes it otherwise. */
  #regulate(): void {
    const mustPause = this.#queuedBytes >= QUEUE_BYTES && !this.#hasProcessExited && this.#end === undefined;
    const isPaused = this.#exitPoll !== undefined;
    if (mustPause === isPaused) return;
    if (mustPause) {
      this.#relay?.stdout.pause();
      this.#exitPoll = setInterval(() => void this.#checkForExit(), EXIT_POLL_MS).unref();
    } else {
      this.#relay?.stdout.resume();
      clearInterval(this.#exitPoll);
      this.#exitPoll = undefined;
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
