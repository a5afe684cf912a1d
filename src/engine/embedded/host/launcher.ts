import { messageOf } from '../../../base/index.ts';
import {
  type ExecOptions,
  type ExecResult,
  findHelperProcesses,
  HelperSupervisor,
  helperProgram,
  killNow,
  startHelperProcess,
} from '../../../os/index.ts';
import { embeddedError } from '../errors.ts';
import { DEFAULT_TIMEOUT_MS, TOOL_ENVIRONMENT } from './command.ts';

/**
 * What a launcher may take to answer beyond a program's own time. It ends programs that hang by itself, so that one which is silent
 * for longer hangs itself.
 */
const SLACK_MS = 10_000;

/** A program that goes on by itself and says on its descriptor 3, in one line, how its beginning went. */
export interface Supervised {
  readonly file: string;
  readonly args: readonly string[];
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
  /** Takes its standard error. */
  readonly errorPath: string;
}

/** The options of `exec` that can be sent to another process. */
interface RunOptions extends Pick<ExecOptions, 'timeoutMs' | 'maxOutputBytes'> {
  readonly input?: string;
}

export type LaunchRequest =
  | { readonly kind: 'run'; readonly file: string; readonly args: readonly string[]; readonly options: RunOptions }
  | { readonly kind: 'supervise'; readonly program: Supervised; readonly timeoutMs: number };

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
  readonly #helper: HelperSupervisor<LaunchRequest, ExecResult>;

  /** `owner` stands among the arguments of the launcher and names those who follow each other, as `endFormer` says. */
  constructor(owner: string, place = BESIDE_THE_DAEMON) {
    this.#owner = owner;
    this.#helper = new HelperSupervisor('launcher', async () =>
      startHelperProcess(helperProgram('launcher'), {
        args: [owner, place.oomScore ?? '', ...(await place.groups())],
        env: TOOL_ENVIRONMENT,
        execArgv: ['--max-semi-space-size=1'],
        stderr: 'inherit',
      }),
    );
  }

  /** Ends launchers of a daemon of the same owner that was killed: orders may still wait there. Before anything is recovered. */
  async endFormer(): Promise<void> {
    for (const pid of await findHelperProcesses('launcher', this.#owner)) killNow(pid);
  }

  /**
   * As `runCommand`, each program in a process group of its own. Rejects with a retryable `RucheError` when the program can't be started, does
   * not end in time (its group is killed then; other programs go on), or nobody can say.
   */
  run(
    file: string,
    args: readonly string[],
    timeoutMs = DEFAULT_TIMEOUT_MS,
    more: Omit<RunOptions, 'timeoutMs'> = {},
  ): Promise<ExecResult> {
    return this.#call(file, timeoutMs, { kind: 'run', file, args, options: { timeoutMs, ...more } });
  }

  /** The line of a program that goes on by itself; empty when it ended without one. Rejects like `run`. */
  async supervise(program: Supervised, timeoutMs: number): Promise<string> {
    return (await this.#call(program.file, timeoutMs, { kind: 'supervise', program, timeoutMs })).stdout;
  }

  /** Kills the launcher and resolves when it has exited. Programs that are still running are left to finish. */
  close(): Promise<void> {
    return this.#helper.close();
  }

  async #call(tool: string, timeoutMs: number, request: LaunchRequest): Promise<ExecResult> {
    try {
      return await this.#helper.call(request, timeoutMs + SLACK_MS);
    } catch (cause) {
      throw embeddedError('engine-tool-failed', { tool, why: messageOf(cause) });
    }
  }
}
