import { type FSWatcher, watch } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { messageOf } from '../../../base/index.ts';
import {
  type ChildProcess,
  identify,
  killNow,
  type ProcessIdentity,
  readIfExists,
  spawn,
  Terminal,
  TOOL_ENVIRONMENT,
} from '../../../os/index.ts';
import type { ExecStream, OutputFrame } from '../../interface/exec.ts';
import { embeddedError } from '../errors.ts';
import { runcMessage } from '../runtime/runc-message.ts';
import { INHERITED_NAMESPACES } from '../user-namespace/stage.ts';
import { watchForBackgroundChildren } from './background-children.ts';
import { repeatMissedExit } from './missed-exit.ts';
import { mergeOutput, withCarriageReturns } from './output.ts';

const SIGNAL_BASE = 128;
const SIGKILL = 9;

export interface ExecTarget {
  /** The private directory of this exec, which contains `process.json`. */
  readonly directory: string;
  readonly runcPath: string;
  readonly runcRoot: string;
  readonly containerId: string;
  /** The init process of a container with a user namespace. runc does not know about the namespaces that it has inherited. */
  readonly inheritFromPid?: number;
}

export interface SessionOptions extends ExecTarget {
  readonly tty: boolean;
  readonly stdin: boolean;
  readonly stdout: boolean;
  readonly stderr: boolean;
  /** Runs runc in its own session, so that signals to the daemon's process group do not reach it. */
  readonly outlivesDaemon?: boolean;
  /** The terminal's height and width. */
  readonly size?: readonly [number, number];
  /** How long runc may take to start the process before it is killed. Defaults to 30 seconds. */
  readonly startTimeoutMs?: number;
}

/** A process normally starts within tens of milliseconds. After this long, runc is assumed to be hung. */
export const START_TIMEOUT_MS = 30_000;

/** The exit code of a process that failed to start for any reason, as in Docker Engine 20.10. */
export const START_FAILED_EXIT_CODE = 126;

/**
 * One exec process in a running container, with the container's seccomp filter, capabilities and groups. Starting it
 * costs 16 ms of CPU.
 *
 * It runs `runc exec` with pipes. For a terminal, runc relays between one of the node and one in the container.
 *
 * If a background child inherits the pipes, the session ends about two seconds after the process, and later output is
 * discarded. If the process cannot start, the output contains only the reason.
 */
export class ExecSession {
  /** Resolves with the process once it is running. Rejects with runc's message if it cannot start. */
  readonly started: Promise<ProcessIdentity>;
  readonly exitCode: Promise<number>;
  readonly #options: SessionOptions;
  readonly #child: ChildProcess;
  readonly #terminal: Terminal | undefined;
  readonly #output: AsyncIterable<OutputFrame>;
  #watcher: FSWatcher | undefined;
  #hasExited = false;
  readonly #runcExit = new AbortController();
  /** Aborts when the process has exited and only its background children keep runc running. */
  readonly #leftInBackground = new AbortController();

  constructor(options: SessionOptions) {
    this.#options = options;
    this.#terminal = options.tty ? new Terminal() : undefined;
    this.#child = this.#terminal ? this.#spawnWithTerminal(this.#terminal) : this.#spawnWithPipes();
    const exited = Promise.withResolvers<number>();
    this.#child.once('exit', (code, signal) => {
      this.#hasExited = true;
      this.#runcExit.abort();
      exited.resolve(code ?? SIGNAL_BASE + (signal === 'SIGKILL' ? SIGKILL : 0));
    });
    this.#child.once('error', () => exited.resolve(SIGNAL_BASE));
    this.started = this.#waitForStart(exited.promise);
    this.started.catch(() => undefined); // Callers that need the result await it themselves.
    // This rejects when the process or runc is gone, and then there is nothing left to do.
    this.started.then(({ pid }) => repeatMissedExit(pid, this.#runcExit.signal)).catch(() => undefined);
    this.exitCode = this.#resolveExitCode(exited.promise);
    const frames = mergeOutput(
      [
        { stream: 'stdout' as const, readable: this.#terminal?.output ?? this.#child.stdout },
        { stream: 'stderr' as const, readable: this.#child.stderr },
      ].flatMap(({ stream, readable }) => (readable === null ? [] : [{ stream, readable }])),
      this.#leftInBackground.signal,
    );
    if (options.tty) {
      this.#output = this.#outputOrFailure(withCarriageReturns(frames));
    } else {
      this.#output = this.#outputOrFailure(frames);
      // The wait is aborted when runc exits. If it fails for another reason, the session also lasts until then.
      this.#endDespiteBackgroundChildren(exited.resolve).catch(() => undefined);
    }
  }

  /** Returns the stream for the attached client. */
  stream(): ExecStream {
    const frames = this.#output[Symbol.asyncIterator]();
    return {
      // This iterator has no `return` method, so `close` can drain the output after the client has stopped reading.
      output: { [Symbol.asyncIterator]: () => ({ next: () => frames.next() }) },
      exitCode: this.exitCode,
      write: (bytes) => this.#write(bytes),
      endInput: () => this.#endInput(),
      resize: (rows, columns) => this.resize(rows, columns),
      close: () => {
        this.#endInput();
        // The client has left, so nobody is affected by a read error.
        this.discardOutput().catch(() => undefined);
      },
      kill: () => this.kill(),
    };
  }

  /** Drains the output of a process that has no client. */
  discardOutput(): Promise<void> {
    return drain(this.#output);
  }

  async resize(rows: number, columns: number): Promise<void> {
    this.#terminal?.resize(rows, columns);
  }

  /** Kills the process and discards unread output. Killing only `runc exec` would leave the process running. */
  async kill(): Promise<void> {
    this.#child.stdin?.end();
    if (!this.#hasExited) await this.#killProcess();
    this.#terminal?.close();
    this.#child.stdout?.destroy();
    this.#child.stderr?.destroy();
  }

  /** With a terminal, this is not needed, because runc does not wait for other processes that have it open. */
  async #endDespiteBackgroundChildren(onExit: (exitCode: number) => void): Promise<void> {
    const child = this.#child;
    const { pid } = await this.started;
    const logPath = join(this.#options.directory, 'log');
    await watchForBackgroundChildren(child, { pid, logPath, signal: this.#runcExit.signal }, (exitCode) => {
      this.#hasExited = true;
      this.#leftInBackground.abort();
      child.stdin?.destroy();
      // runc keeps draining the pipes for the children, but it must not delay the daemon's exit.
      child.unref();
      for (const stream of [child.stdout, child.stderr]) if (stream instanceof Socket) stream.unref();
      onExit(exitCode);
    });
  }

  async #killProcess(): Promise<void> {
    // Wait for runc to report the PID, because the process would survive if runc were killed first.
    const identity = await this.started.catch(() => undefined);
    if (identity !== undefined && (await identify(identity.pid))?.startTicks === identity.startTicks)
      killNow(identity.pid);
    // Children that inherited the pipes would otherwise block runc forever.
    this.#child.kill('SIGKILL');
  }

  /** Yields the process output. If the start failed, it replaces runc's output with an error in Docker's wording. */
  async *#outputOrFailure(frames: AsyncIterable<OutputFrame>): AsyncGenerator<OutputFrame> {
    const failure = await this.started.then(() => undefined, messageOf);
    if (failure === undefined) return yield* frames;
    await drain(frames);
    yield failureFrame(failure);
  }

  #runcArguments(): string[] {
    const { directory, runcRoot, containerId } = this.#options;
    return [
      ...['--root', runcRoot, '--log', join(directory, 'log'), 'exec', ...(this.#options.tty ? ['--tty'] : [])],
      // If a snapshot has paused the container since the exec was created, the process starts when it resumes.
      '--ignore-paused',
      ...['--pid-file', join(directory, 'pid'), '--process', join(directory, 'process.json'), containerId],
    ];
  }

  /** If the PID has been reused, the container has exited, and runc refuses to run anything. */
  #command(runcArguments: readonly string[]): [file: string, args: readonly string[]] {
    const { runcPath, inheritFromPid } = this.#options;
    if (inheritFromPid === undefined) return [runcPath, runcArguments];
    const namespaces = Object.values(INHERITED_NAMESPACES);
    return ['nsenter', [`--target=${inheritFromPid}`, ...namespaces, '--', runcPath, ...runcArguments]];
  }

  #spawnWithPipes(): ChildProcess {
    const { stdin, stdout, stderr, outlivesDaemon = false } = this.#options;
    const pipe = (enabled: boolean): 'pipe' | 'ignore' => (enabled ? 'pipe' : 'ignore');
    const stdio = [pipe(stdin), pipe(stdout), pipe(stderr)];
    return spawn(...this.#command(['--debug', ...this.#runcArguments()]), {
      stdio,
      env: TOOL_ENVIRONMENT,
      detached: outlivesDaemon,
    });
  }

  #spawnWithTerminal(terminal: Terminal): ChildProcess {
    const [rows, columns] = this.#options.size ?? [0, 0];
    if (rows > 0 && columns > 0) terminal.resize(rows, columns);
    return terminal.spawn(...this.#command(this.#runcArguments()), TOOL_ENVIRONMENT);
  }

  /** Does nothing for a terminal, which has no EOF. */
  #endInput(): void {
    this.#child.stdin?.end();
  }

  async #write(bytes: Uint8Array): Promise<void> {
    if (!this.#options.stdin || this.#hasExited) throw embeddedError('exec-input-closed');
    if (this.#terminal !== undefined) {
      return await this.#terminal.write([bytes], this.#runcExit.signal).catch((cause: unknown) => {
        throw embeddedError('exec-input-closed', { cause });
      });
    }
    const { stdin } = this.#child;
    if (stdin === null || stdin.destroyed) throw embeddedError('exec-input-closed');
    await new Promise<void>((resolve, reject) => {
      stdin.write(bytes, (cause) => (cause ? reject(embeddedError('exec-input-closed', { cause })) : resolve()));
    });
  }

  async #waitForStart(exited: Promise<number>): Promise<ProcessIdentity> {
    const { directory } = this.#options;
    const changed = Promise.withResolvers<void>();
    this.#watcher = watch(directory, (_event, name) => {
      if (name === 'pid') changed.resolve();
    });
    this.#watcher.on('error', () => changed.resolve());
    const timeoutMs = this.#options.startTimeoutMs ?? START_TIMEOUT_MS;
    let timedOut = false;
    const timer = setTimeout(() => {
      timedOut = true;
      changed.resolve();
    }, timeoutMs);
    try {
      await Promise.race([changed.promise, exited]);
      const pid = Number(await readIfExists(join(directory, 'pid')));
      if (pid > 0) return (await identify(pid)) ?? { pid, startTicks: '' };
      if (timedOut) this.#child.kill('SIGKILL');
      await exited;
      const finalPid = Number(await readIfExists(join(directory, 'pid')));
      if (finalPid > 0) return { pid: finalPid, startTicks: '' };
      const reason = timedOut
        ? `runc did not start the process within ${timeoutMs / 1000} s`
        : await this.#readRuncError();
      throw embeddedError('exec-failed', { reason });
    } finally {
      clearTimeout(timer);
      this.#watcher.close();
    }
  }

  async #readRuncError(): Promise<string> {
    const log = await readIfExists(join(this.#options.directory, 'log'));
    if (log === undefined) return 'the container has stopped, or runc could not be run';
    return runcMessage(log).replace(/^exec failed: /, '');
  }

  /** runc exits with 255 for all of its own failures, so a failed start is mapped to Docker's exit code. */
  async #resolveExitCode(exited: Promise<number>): Promise<number> {
    const code = await exited;
    return await this.started.then(
      () => code,
      () => START_FAILED_EXIT_CODE,
    );
  }
}

async function drain(frames: AsyncIterable<OutputFrame>): Promise<void> {
  for await (const { bytes } of frames) if (bytes.length === 0) continue;
}

/** Formats a start failure as an output frame, as Docker does. */
function failureFrame(failure: string): OutputFrame {
  return { stream: 'stdout', bytes: Buffer.from(`${failure}\r\n`) };
}

/** Returns the client stream for a process that was never started. */
export function failedStream(failure: string): ExecStream {
  async function* output(): AsyncGenerator<OutputFrame> {
    yield failureFrame(failure);
  }
  return {
    output: output(),
    exitCode: Promise.resolve(START_FAILED_EXIT_CODE),
    write: () => Promise.reject(embeddedError('exec-input-closed')),
    endInput: () => undefined,
    resize: () => Promise.resolve(),
    close: () => undefined,
    kill: () => Promise.resolve(),
  };
}
