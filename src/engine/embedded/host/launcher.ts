import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { Unavailable } from '../../../base/index.ts';
import { type CommandResult, DEFAULT_TIMEOUT_MS, MAX_OUTPUT_BYTES, TOOL_ENVIRONMENT } from './command.ts';
import { type Answer, type Order, type Supervised, serve } from './launcher-process.ts';
import { findByArgument, killNow } from './process.ts';

export type { Supervised } from './launcher-process.ts';

/**
 * What a launcher may take to answer beyond a program's own time. It ends programs that hang by itself, so that one which is silent
 * for longer hangs itself.
 */
const SLACK_MS = 10_000;

interface Waiting {
  readonly tool: string;
  readonly resolve: (result: CommandResult) => void;
  readonly reject: (error: Error) => void;
  /** Who has the order, once it was sent. */
  process: ChildProcess | undefined;
  timer: NodeJS.Timeout | undefined;
}

/** Where the launcher stands, and with it all that it starts. */
export interface LauncherPlace {
  /** `cgroup.procs` files of the groups, asked for when a launcher starts. */
  readonly groups: () => Promise<readonly string[]>;
  /** Its standing when memory runs out; the daemon's when absent. */
  readonly oomScore?: string;
}

const BESIDE_THE_DAEMON: LauncherPlace = { groups: () => Promise.resolve([]) };

/**
 * Starts short programs through a small process of its own. Starting one from the daemon copies its page tables and marks its
 * memory for copying while nothing else runs there: 2.5 ms at 100 MB, 7.7 ms at 250 MB, against 0.1 ms for an order to the launcher,
 * which costs 13 MB (bench `lifecycle`). A launcher that ended is replaced by the next order.
 */
export class Launcher {
  readonly #owner: string;
  readonly #place: LauncherPlace;
  readonly #waiting = new Map<number, Waiting>();
  #process: Promise<ChildProcess> | undefined;
  #lastId = 0;

  /** `owner` stands among the arguments of the launcher and names those who follow each other, as `endFormer` says. */
  constructor(owner: string, place = BESIDE_THE_DAEMON) {
    this.#owner = owner;
    this.#place = place;
  }

  /** Ends launchers of a daemon of the same owner that was killed: orders may still wait there. Before anything is recovered. */
  async endFormer(): Promise<void> {
    for (const pid of await findByArgument(this.#owner)) killNow(pid);
  }

  /**
   * As `runCommand`, each program in a process group of its own. Rejects with `Unavailable` when the program can't be started, does
   * not end in time (its group is killed then; other programs go on), or nobody can say.
   */
  run(
    file: string,
    args: readonly string[],
    timeoutMs = DEFAULT_TIMEOUT_MS,
    more: Partial<Pick<Order, 'input' | 'maxOutputBytes'>> = {},
  ): Promise<CommandResult> {
    return this.#order({ file, args, timeoutMs, ...more });
  }

  /** The line of a program that goes on by itself; empty when it ended without one. Rejects like `run`. */
  async supervise(supervised: Supervised, timeoutMs: number): Promise<string> {
    return (await this.#order({ file: supervised.file, args: [], timeoutMs, supervised })).stdout;
  }

  #order(order: Omit<Order, 'id' | 'maxOutputBytes'> & Partial<Order>): Promise<CommandResult> {
    return new Promise((resolve, reject) => {
      const id = ++this.#lastId;
      const waiting: Waiting = { tool: order.file, resolve, reject, process: undefined, timer: undefined };
      this.#waiting.set(id, waiting);
      const refuse = (cause: Error) => this.#settle({ id, failure: cause.message });
      this.#ready().then((process) => {
        waiting.process = process;
        waiting.timer = setTimeout(() => process.kill('SIGKILL'), order.timeoutMs + SLACK_MS);
        process.send({ id, maxOutputBytes: MAX_OUTPUT_BYTES, ...order }, (error) => {
          if (error === null) return;
          // It has ended or is about to; that may have been told before it had this order.
          process.kill('SIGKILL');
          refuse(error);
        });
      }, refuse);
    });
  }

  /** Ends the launcher; resolves when it is gone. What still runs comes to its end unheard. */
  async close(): Promise<void> {
    const starting = this.#process;
    this.#process = undefined;
    const process = await starting?.catch(() => undefined); // One that could not start has told its orders so.
    if (process === undefined || process.exitCode !== null || process.signalCode !== null) return;
    process.ref();
    const ended = once(process, 'exit');
    process.kill('SIGKILL');
    await ended;
  }

  #ready(): Promise<ChildProcess> {
    if (this.#process !== undefined) return this.#process;
    const starting = this.#start(() => {
      if (this.#process === starting) this.#process = undefined;
    });
    this.#process = starting;
    // The next order tries anew; those that waited for this one are told.
    starting.catch(() => {
      if (this.#process === starting) this.#process = undefined;
    });
    return starting;
  }

  async #start(onEnd: () => void): Promise<ChildProcess> {
    const { groups, oomScore } = this.#place;
    const place = [JSON.stringify(await groups()), JSON.stringify(oomScore ?? null)].join(', ');
    const child = spawn(process.execPath, ['--max-semi-space-size=1', '--eval', `(${serve})(${place})`, this.#owner], {
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
      env: TOOL_ENVIRONMENT,
    });
    // It must not keep a daemon alive that is done; orders under way have their timers for that.
    child.unref();
    child.channel?.unref();
    let why = 'the launcher of programs ended';
    const lose = () => {
      onEnd();
      this.#lose(child, why);
    };
    child.on('message', (answer: Answer) => {
      if ('broken' in answer) why = `the launcher of programs could not start: ${answer.broken}`;
      else this.#settle(answer);
    });
    child.on('error', (error) => {
      why = error.message;
      lose();
    });
    child.on('exit', lose);
    return child;
  }

  #settle(answer: Exclude<Answer, { readonly broken: string }>): void {
    const waiting = this.#take(answer.id);
    if (waiting === undefined) return;
    if ('failure' in answer)
      waiting.reject(new Unavailable('engine-tool-failed', { tool: waiting.tool, why: answer.failure }));
    else waiting.resolve({ code: answer.code, stdout: answer.stdout, stderr: answer.stderr });
  }

  #lose(process: ChildProcess, why: string): void {
    for (const [id, waiting] of this.#waiting) if (waiting.process === process) this.#settle({ id, failure: why });
  }

  #take(id: number): Waiting | undefined {
    const waiting = this.#waiting.get(id);
    this.#waiting.delete(id);
    clearTimeout(waiting?.timer);
    return waiting;
  }
}
