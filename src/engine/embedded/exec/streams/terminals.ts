import { addAbortListener } from 'node:events';
import { join } from 'node:path';
import { type ChildProcess, spawn, Terminal, TerminalReceiver, TOOL_ENVIRONMENT } from '../../../../os/index.ts';
import type { OutputFrame } from '../../../interface/exec.ts';
import { mergeOutput, withCarriageReturns } from '../output.ts';
import type { ExecProgress, ExecStreams, StreamOptions } from './streams.ts';

/** The runtime copies between a terminal of the node and one in the container. */
export class RelayedTerminal implements ExecStreams {
  readonly runtime: ChildProcess;
  readonly #terminal = new Terminal();

  constructor({ size: [rows, columns] = [0, 0], command }: StreamOptions) {
    if (rows > 0 && columns > 0) this.#terminal.resize(rows, columns);
    this.runtime = this.#terminal.spawn(...command([], ['--tty']), TOOL_ENVIRONMENT);
  }

  follow(): AsyncIterable<OutputFrame> {
    return withCarriageReturns(mergeOutput([{ stream: 'stdout', readable: this.#terminal.output }]));
  }

  write(bytes: Uint8Array, runtimeExit: AbortSignal): Promise<void> {
    return this.#terminal.write([bytes], runtimeExit);
  }

  endInput(): void {
    // A terminal has no EOF.
  }

  resize(rows: number, columns: number): void {
    this.#terminal.resize(rows, columns);
  }

  close(): void {
    this.#terminal.close();
  }
}

/** The runtime sends the container's terminal to the engine. It has arrived when the process has started. */
export class ReceivedTerminal implements ExecStreams {
  readonly runtime: ChildProcess;
  readonly #receiver: TerminalReceiver;
  readonly #received = Promise.withResolvers<Terminal | undefined>();
  #terminal: Terminal | undefined;
  /** A size that was requested before the terminal arrived. */
  #size: readonly [rows: number, columns: number] | undefined;

  constructor({ directory, command }: StreamOptions) {
    const path = join(directory, 'console');
    using unlessSpawned = new DisposableStack();
    this.#receiver = unlessSpawned.use(new TerminalReceiver(path));
    this.runtime = spawn(...command([], ['--tty', '--console-socket', path]), {
      stdio: 'ignore',
      env: TOOL_ENVIRONMENT,
    });
    unlessSpawned.move();
  }

  follow(progress: ExecProgress): AsyncIterable<OutputFrame> {
    this.#received.resolve(this.#receive(progress));
    // The reader of the output gets this error, whenever it starts.
    this.#received.promise.catch(() => undefined);
    return this.#frames();
  }

  async #receive({ started, runtimeExit }: ExecProgress): Promise<Terminal | undefined> {
    using receiver = this.#receiver;
    const [start] = await Promise.allSettled([started]);
    if (start.status === 'rejected') return undefined;
    const terminal = receiver.take();
    this.#terminal = terminal;
    if (this.#size !== undefined) terminal.resize(...this.#size);
    addAbortListener(runtimeExit, () => terminal.endWhenEmpty());
    return terminal;
  }

  async *#frames(): AsyncGenerator<OutputFrame> {
    const terminal = await this.#received.promise;
    if (terminal !== undefined) yield* mergeOutput([{ stream: 'stdout', readable: terminal.output }]);
  }

  async write(bytes: Uint8Array, runtimeExit: AbortSignal): Promise<void> {
    const terminal = await this.#received.promise;
    if (terminal === undefined) throw new Error('the process has not started');
    await terminal.write([bytes], runtimeExit);
  }

  endInput(): void {
    // A terminal has no EOF.
  }

  resize(rows: number, columns: number): void {
    this.#size = [rows, columns];
    this.#terminal?.resize(rows, columns);
  }

  close(): void {
    this.#terminal?.close();
  }
}
