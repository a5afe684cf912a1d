import { closeSync, fchownSync } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { type ChildProcess, openPipe, spawn, TOOL_ENVIRONMENT } from '../../../../os/index.ts';
import type { OutputFrame } from '../../../interface/exec.ts';
import { toHostId } from '../../user-namespace/stage.ts';
import { waitForEmptyPipes, waitForRelayedExit } from '../background-children.ts';
import { mergeOutput, type OutputSource } from '../output.ts';
import type { ExecProgress, ExecStreams, StreamOptions } from './streams.ts';

/** The engine's ends of the streams that the client has requested. */
interface Ends {
  readonly stdin: Writable | null;
  readonly stdout: Readable | null;
  readonly stderr: Readable | null;
}

/** If a background child inherits the pipes, the output ends about two seconds after the process, and the rest is discarded. */
abstract class Pipes implements ExecStreams {
  readonly runtime: ChildProcess;
  protected readonly outputs: readonly Readable[];
  readonly #ends: Ends;

  constructor(runtime: ChildProcess, ends: Ends) {
    this.runtime = runtime;
    this.outputs = [ends.stdout, ends.stderr].flatMap((stream) => stream ?? []);
    this.#ends = ends;
  }

  /** Resolves when the process has exited and its output has been read, but its children keep the pipes open. Otherwise, it rejects. */
  protected abstract untilOnlyChildrenRemain(progress: ExecProgress): Promise<void>;

  follow(progress: ExecProgress): AsyncIterable<OutputFrame> {
    const leftInBackground = new AbortController();
    const sources = (['stdout', 'stderr'] as const).flatMap((stream): OutputSource[] => {
      const readable = this.#ends[stream];
      return readable === null ? [] : [{ stream, readable }];
    });
    const leave = () => {
      leftInBackground.abort();
      this.#ends.stdin?.destroy();
      // The pipes are still drained for the children, but that must not delay the daemon's exit.
      this.runtime.unref();
      for (const stream of this.outputs) if (stream instanceof Socket) stream.unref();
    };
    // If the wait fails, the output lasts until the pipes are closed.
    this.untilOnlyChildrenRemain(progress).then(leave, () => undefined);
    return mergeOutput(sources, leftInBackground.signal);
  }

  write(bytes: Uint8Array): Promise<void> {
    const { stdin } = this.#ends;
    return new Promise((resolve, reject) => {
      if (stdin === null) reject(new Error('the process has no input'));
      else stdin.write(bytes, (cause) => (cause ? reject(cause) : resolve()));
    });
  }

  endInput(): void {
    this.#ends.stdin?.end();
  }

  resize(): void {
    // Only a terminal has a size.
  }

  close(): void {
    for (const stream of this.outputs) stream.destroy();
  }
}

/** The runtime copies between its own streams and pipes that it creates for the process. */
export class RelayedPipes extends Pipes {
  readonly #logPath: string;

  constructor({ directory, stdin, stdout, stderr, outlivesDaemon = false, command }: StreamOptions) {
    const stdio = [stdin, stdout, stderr].map((isAttached) => (isAttached ? 'pipe' : 'ignore'));
    const runtime = spawn(...command(['--debug'], []), { stdio, env: TOOL_ENVIRONMENT, detached: outlivesDaemon });
    super(runtime, runtime);
    this.#logPath = join(directory, 'log');
  }

  protected async untilOnlyChildrenRemain({ started, runtimeExit, onExit }: ExecProgress): Promise<void> {
    const { pid } = await started;
    onExit(await waitForRelayedExit(this.runtime, { pid, logPath: this.#logPath, signal: runtimeExit }));
  }
}

/** The process inherits the engine's pipes. Only for a container with a user namespace. */
export class InheritedPipes extends Pipes {
  constructor({ stdin, stdout, stderr, outlivesDaemon = false, command }: StreamOptions) {
    using theirEnds = new DisposableStack();
    using unlessSpawned = new DisposableStack();
    const open = (isInput: boolean) => {
      const { reader, writer } = openPipe();
      const fd = theirEnds.adopt(isInput ? reader : writer, closeSync);
      const socket = new Socket({ fd: isInput ? writer : reader, readable: !isInput, writable: isInput });
      unlessSpawned.defer(() => socket.destroy());
      // The runtime passes the pipe on to the process's user, who can then open /dev/stdout.
      fchownSync(fd, toHostId(0), toHostId(0));
      return { fd, socket };
    };
    const pipes = [stdin, stdout, stderr].map((isAttached, index) => (isAttached ? open(index === 0) : undefined));
    const stdio = pipes.map((pipe) => pipe?.fd ?? 'ignore');
    const runtime = spawn(...command([], []), { stdio, env: TOOL_ENVIRONMENT, detached: outlivesDaemon });
    unlessSpawned.move();
    const [input = null, output = null, errors = null] = pipes.map((pipe) => pipe?.socket);
    // A failed write reports its own error.
    input?.on('error', () => input.destroy());
    for (const event of ['exit', 'error']) runtime.once(event, () => input?.destroy());
    super(runtime, { stdin: input, stdout: output, stderr: errors });
  }

  protected async untilOnlyChildrenRemain(): Promise<void> {
    await new Promise((resolve) => this.runtime.once('exit', resolve));
    await waitForEmptyPipes(this.outputs);
  }
}
