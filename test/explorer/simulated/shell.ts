/**
 * Runs the real `ruche` command inside this process, on virtual time.
 *
 * Commands use real files and real Git, and only their timers and connections are simulated. Virtual time stands still while
 * a command computes or waits for such I/O. At most one command is active at a time, so this module can give it the
 * process's directory, environment, output and exit status, much as a kernel switches between processes.
 */
import { syncBuiltinESMExports } from 'node:module';
import { Readable } from 'node:stream';
import timers from 'node:timers/promises';
import { createProgram } from '../../../src/cli/program.ts';
import { runProgram } from '../../../src/cli/root.ts';
import { type Micros, ms, type Timeline, WALL_START } from '../../sim/virtual/index.ts';
import { COMMAND_LIMIT_MS, type Invocation, type Outcome } from '../cluster.ts';

const real = { setTimeout, setImmediate, now: performance.now.bind(performance), exit: process.exit, env: process.env };
const STEPS_PER_BATCH = 128;
const CALM_TURNS = 3;
/** A command that has nothing to wait for, and that has not ended after this much real time, has lost a promise. */
const STALL_MS = 60_000;
/** The names of the resources that Node.js lists while it waits for a file or a program. */
const REAL_IO = /^(FS|FileHandle|Process|Close|Pipe|Write|Shutdown)/;

/** Thrown in place of ending the process. */
class Exited extends Error {}

/** A timer or a connection. As in Node.js, a command runs as long as it has one that is referenced. */
export interface Handle {
  hasRef(): boolean;
  close(): void;
}

export class Job {
  readonly invocation: Invocation;
  readonly handles = new Set<Handle>();
  readonly result = Promise.withResolvers<Outcome>();
  readonly startedAt: Micros;
  readonly environment: NodeJS.ProcessEnv;
  output = '';
  exitCode: typeof process.exitCode;
  hasReturned = false;
  hasEnded = false;

  constructor(invocation: Invocation, startedAt: Micros) {
    this.invocation = invocation;
    this.startedAt = startedAt;
    const home = invocation.directory;
    this.environment = { PATH: real.env.PATH, HOME: home, DOCKER_HOST: 'unix:///simulated', ...invocation.variables };
  }

  get isWaiting(): boolean {
    return [...this.handles].some((handle) => handle.hasRef());
  }

  end(status: Outcome['status']): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    for (const handle of this.handles) handle.close();
    this.result.resolve({ status, output: this.output });
  }
}

let shell: Shell | undefined;

export class Shell {
  readonly timeline: Timeline;
  /** The command that has the process. Any other code belongs to the cluster. */
  active: Job | undefined;
  readonly #onError: (error: unknown) => void;

  constructor(timeline: Timeline, onError: (error: unknown) => void) {
    this.timeline = timeline;
    this.#onError = onError;
    if (shell === undefined) replaceGlobals();
    shell = this;
  }

  /** Starts a command. `main` runs as that command, and the default is the real `ruche`. */
  run(invocation: Invocation, main: (job: Job) => void = runRuche): Promise<Outcome> {
    const job = new Job(invocation, this.timeline.now);
    const { killAfterMs } = invocation;
    const cancel = this.timeline.after(ms(killAfterMs ?? COMMAND_LIMIT_MS), () =>
      job.end(killAfterMs === undefined ? 'hangs' : 'killed'),
    );
    this.schedule(job, 0, () => main(job));
    return job.result.promise.finally(cancel);
  }

  /** Calls a function later, as a part of a command or else of the cluster. */
  schedule(job: Job | undefined, delay: Micros, callback: () => void): () => void {
    return this.timeline.after(delay, () => {
      if (job?.hasEnded) return;
      if (job !== undefined) this.#enter(job);
      callback();
    });
  }

  report(error: unknown): void {
    if (error instanceof Exited) return;
    if (this.active === undefined) this.#onError(error);
    else {
      this.active.output += `${error instanceof Error ? error.stack : error}\n`;
      this.active.end(1);
    }
  }

  /** Handles events until `isDone` returns true. Each one gets its own immediate, so that its promises settle before the next. */
  async drive(isDone: () => boolean): Promise<void> {
    const step = () => {
      if (this.active === undefined && !isDone()) this.timeline.step();
    };
    while (!isDone()) {
      for (let count = 0; count < STEPS_PER_BATCH; count++) real.setImmediate(step);
      await new Promise(real.setImmediate);
      if (this.active !== undefined) await this.#runUntilBlocked(this.active);
    }
  }

  #enter(job: Job): void {
    this.active = job;
    process.chdir(job.invocation.directory);
    process.env = job.environment;
    process.exitCode = job.exitCode;
  }

  async #runUntilBlocked(job: Job): Promise<void> {
    const giveUpAt = real.now() + STALL_MS;
    // Node.js stops listing a pipe before it reports its closing, so the calm must last for some turns of its event loop.
    for (let turnsLeft = 0; ; turnsLeft--) {
      if (countRealIo() > idleIoCount || !(job.hasEnded || job.hasReturned || job.isWaiting)) turnsLeft = CALM_TURNS;
      if (turnsLeft <= 0) break;
      if (real.now() > giveUpAt) throw new Error(`"${job.invocation.line}" waits for nothing:\n${job.output}`);
      await new Promise((resolve) => (hasChild() ? real.setTimeout(resolve, 1) : real.setImmediate(resolve)));
    }
    job.exitCode = process.exitCode;
    this.active = undefined;
    process.env = real.env;
    process.exitCode = undefined;
    process.chdir('/');
    if (job.hasReturned && !job.isWaiting) job.end(Number(job.exitCode ?? 0));
  }
}

const countRealIo = () => process.getActiveResourcesInfo().filter((name) => REAL_IO.test(name)).length;
const hasChild = () => process.getActiveResourcesInfo().includes('ProcessWrap');
/** The pipes of this process itself. */
let idleIoCount = 0;

function runRuche(job: Job): void {
  const program = createProgram();
  const parse = program.parseAsync.bind(program);
  program.parseAsync = async (...request) => {
    await parse(...request);
    job.hasReturned = true;
    return program;
  };
  process.argv = ['node', ...job.invocation.line.split(' ')];
  runProgram(program);
}

function currentShell(): Shell {
  if (shell === undefined) throw new Error('no simulation runs');
  return shell;
}

class VirtualTimer implements Handle {
  readonly #job = currentShell().active;
  readonly #delayMs: number;
  readonly #fire: () => void;
  #cancel: () => void = () => undefined;
  #hasRef = true;

  constructor(callback: () => void, delayMs: number, repeats: boolean) {
    this.#delayMs = Math.max(1, delayMs);
    this.#fire = () => {
      if (repeats) this.refresh();
      else this.close();
      callback();
    };
    this.refresh();
  }

  refresh(): this {
    this.#cancel();
    this.#job?.handles.add(this);
    this.#cancel = currentShell().schedule(this.#job, ms(this.#delayMs), this.#fire);
    return this;
  }

  close(): void {
    this.#cancel();
    this.#job?.handles.delete(this);
  }

  hasRef(): boolean {
    return this.#hasRef;
  }

  ref(): this {
    this.#hasRef = true;
    return this;
  }

  unref(): this {
    this.#hasRef = false;
    return this;
  }
}

function virtualSleep(delayMs = 1, value?: unknown, { signal }: { signal?: AbortSignal } = {}): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const abort = () => {
      timer.close();
      reject(new DOMException('The operation was aborted', { name: 'AbortError', cause: signal?.reason }));
    };
    const wake = () => {
      signal?.removeEventListener('abort', abort);
      resolve(value);
    };
    const timer = new VirtualTimer(wake, delayMs, false);
    if (signal?.aborted) abort();
    else signal?.addEventListener('abort', abort, { once: true });
  });
}

/** Replaces the clocks, the timers, the output and `process.exit` for the rest of this process's life. */
function replaceGlobals(): void {
  const now = () => WALL_START + Math.floor(currentShell().timeline.now / 1_000);
  const clear = (timer?: VirtualTimer) => timer?.close();
  Object.assign(globalThis, {
    setTimeout: (callback: () => void, delayMs = 1) => new VirtualTimer(callback, delayMs, false),
    setInterval: (callback: () => void, delayMs = 1) => new VirtualTimer(callback, delayMs, true),
    clearTimeout: clear,
    clearInterval: clear,
    Date: new Proxy(Date, {
      construct: (target, values) => Reflect.construct(target, values.length === 0 ? [now()] : values),
      get: (target, key) => (key === 'now' ? now : Reflect.get(target, key)),
    }),
  });
  Object.assign(timers, { setTimeout: virtualSleep, setImmediate: () => virtualSleep() });
  syncBuiltinESMExports();
  performance.now = () => (currentShell().timeline.now - (currentShell().active?.startedAt ?? 0)) / 1_000;
  AbortSignal.timeout = (delayMs) => {
    const controller = new AbortController();
    new VirtualTimer(() => controller.abort(new DOMException('timeout', 'TimeoutError')), delayMs, false).unref();
    return controller.signal;
  };

  for (const stream of [process.stdout, process.stderr]) captureOutput(stream);
  process.exit = (code) => {
    const { active } = currentShell();
    if (active === undefined) return real.exit(code);
    active.end(Number(code ?? process.exitCode ?? 0));
    throw new Exited();
  };
  // A command that is killed leaves its handlers of signals behind.
  process.setMaxListeners(0);
  for (const event of ['uncaughtException', 'unhandledRejection'])
    process.on(event, (error) => currentShell().report(error));
  Object.defineProperty(process, 'stdin', { value: Readable.from([]) });
  idleIoCount = process.getActiveResourcesInfo().filter((name) => name === 'PipeWrap').length;
}

function captureOutput(stream: NodeJS.WriteStream): void {
  const write = stream.write.bind(stream);
  stream.setMaxListeners(0);
  stream.write = (chunk: string | Uint8Array, ...rest: unknown[]) => {
    const { active } = currentShell();
    if (active === undefined) return Reflect.apply(write, undefined, [chunk, ...rest]);
    if (!active.hasEnded) active.output += Buffer.from(chunk).toString();
    const onWritten = rest.at(-1);
    if (typeof onWritten === 'function') process.nextTick(onWritten);
    return true;
  };
}
