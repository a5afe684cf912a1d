import { messageOf } from '../../../base/index.ts';
import {
  type ExecOptions,
  type ExecResult,
  findHelperProcesses,
  HelperSupervisor,
  helperProgram,
  killNow,
  osError,
  startHelperProcess,
  TOOL_ENVIRONMENT,
  TOOL_TIMEOUT_MS,
} from '../../../os/index.ts';
import type { CheckRequest, CheckResult } from '../exec/check.ts';
import { START_TIMEOUT_MS } from '../exec/session.ts';
import type { StagePlan } from '../user-namespace/stage.ts';

/** The launcher kills programs that time out. If it has not responded after this extra time, it is hung itself. */
const RESPONSE_GRACE_MS = 10_000;
/** Longer timeouts of health checks are reduced to 24 days, because a Node.js timer overflows at 24.8 days. */
const MAX_CHECK_TIMEOUT_MS = 24 * 86_400_000;
/** The second launcher ends after this time without a start, so that an idle node does not pay for its memory. */
const STAGING_IDLE_MS = 30_000;

/** A long-running program that reports its startup status as one line on descriptor 3. */
export interface SupervisedProgram {
  readonly file: string;
  readonly args: readonly string[];
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
  /** The file that receives the program's standard error. */
  readonly errorPath: string;
  /** The namespaces and mounts in which the program starts. If they are not possible, the status line is a `StageError` as JSON. */
  readonly stage?: StagePlan;
}

/** The options of `exec` that can be sent to another process. */
interface RunOptions extends Pick<ExecOptions, 'timeoutMs' | 'maxOutputBytes'> {
  readonly input?: string;
}

export type LaunchRequest =
  | { readonly kind: 'run'; readonly file: string; readonly args: readonly string[]; readonly options: RunOptions }
  | { readonly kind: 'supervise'; readonly program: SupervisedProgram; readonly timeoutMs: number }
  | { readonly kind: 'fingerprint'; readonly files: readonly string[] }
  | { readonly kind: 'check'; readonly check: CheckRequest };

/** The cgroups and OOM score of the launcher, which every program that it starts inherits. */
export interface LauncherPlacement {
  /** Returns the `cgroup.procs` files to join. It is called whenever a launcher starts. */
  readonly groups: () => Promise<readonly string[]>;
  /** The value for `oom_score_adj`. Defaults to the daemon's. */
  readonly oomScore?: string;
}

const INHERITED_PLACEMENT: LauncherPlacement = { groups: () => Promise.resolve([]) };

/**
 * Starts programs through a small helper process. If the helper exits, the next request starts a new one.
 *
 * Forking the daemon copies its page tables and blocks it for 2.5 ms at 100 MB and 7.7 ms at 250 MB. A request to the
 * launcher takes 0.1 ms, and the launcher uses 13 MB (see the `lifecycle` benchmark).
 */
export class Launcher {
  readonly #owner: string;
  readonly #helper: HelperSupervisor<LaunchRequest, ExecResult | CheckResult>;
  /** Preparing a stage changes the namespaces of a thread and waits for the disk, so it has a process of its own. */
  readonly #stagingHelper: HelperSupervisor<LaunchRequest, ExecResult | CheckResult>;
  /** Counts the starts of containers and the failed health checks. Both can be the first sign of a broken program. */
  #reasonsToRecheck = 0;

  /** `owner` is passed as a process argument, so that `killStale` can find the launchers of a previous daemon. */
  constructor(owner: string, placement = INHERITED_PLACEMENT) {
    this.#owner = owner;
    const start = async () =>
      startHelperProcess(helperProgram('launcher'), {
        args: [owner, placement.oomScore ?? '', ...(await placement.groups())],
        env: TOOL_ENVIRONMENT,
        execArgv: ['--max-semi-space-size=1', '--expose-gc'],
        stderr: 'inherit',
      });
    this.#helper = new HelperSupervisor('launcher', start);
    this.#stagingHelper = new HelperSupervisor('launcher', start, STAGING_IDLE_MS);
  }

  /** Kills launchers left by a crashed daemon. Call this before recovery, because they may have queued requests. */
  async killStale(): Promise<void> {
    for (const pid of await findHelperProcesses('launcher', this.#owner)) killNow(pid);
  }

  /**
   * Like `runCommand`, but runs each program in its own process group.
   *
   * Rejects with a retryable `RucheError` if the program cannot start, if it times out, or if the launcher fails. A
   * timeout kills only that program's process group.
   */
  run(
    file: string,
    args: readonly string[],
    timeoutMs = TOOL_TIMEOUT_MS,
    options: Omit<RunOptions, 'timeoutMs'> = {},
  ): Promise<ExecResult> {
    return this.#call(file, timeoutMs, { kind: 'run', file, args, options: { timeoutMs, ...options } });
  }

  /**
   * Starts a long-running program and returns its status line, or `''` if it exits without one. Rejects like `run`.
   *
   * @param what Names the operation in errors.
   */
  async supervise(program: SupervisedProgram, timeoutMs: number, what = program.file): Promise<string> {
    this.#reasonsToRecheck++;
    return (await this.#call(what, timeoutMs, { kind: 'supervise', program, timeoutMs })).stdout;
  }

  /**
   * Returns a text that changes with each of the files, with each start of a container and with each failed health
   * check. It also shows that the launcher responds. Rejects like `run`.
   */
  async fingerprint(files: readonly string[], timeoutMs: number): Promise<string> {
    const { stdout } = await this.#call('the launcher', timeoutMs, { kind: 'fingerprint', files });
    return `${this.#reasonsToRecheck} ${stdout}`;
  }

  /** Runs a health check command in a container. Rejects with a retryable `RucheError` if the launcher fails. */
  async check(request: CheckRequest): Promise<CheckResult> {
    const check = { ...request, timeoutMs: Math.min(request.timeoutMs, MAX_CHECK_TIMEOUT_MS) };
    // A command that times out can be killed only after the runtime has started it.
    const timeoutMs = check.timeoutMs + START_TIMEOUT_MS;
    let hasPassed = false;
    try {
      const result = await this.#call<CheckResult>(`${check.runtime.name} exec`, timeoutMs, { kind: 'check', check });
      hasPassed = result.exitCode === 0;
      return result;
    } finally {
      if (!hasPassed) this.#reasonsToRecheck++;
    }
  }

  /** Kills the launcher and resolves when it has exited. Programs that are still running are left to finish. */
  async close(): Promise<void> {
    await Promise.all([this.#helper.close(), this.#stagingHelper.close()]);
  }

  async #call<Result extends ExecResult | CheckResult = ExecResult>(
    tool: string,
    timeoutMs: number,
    request: LaunchRequest,
  ): Promise<Result> {
    const helper = request.kind === 'supervise' && request.program.stage ? this.#stagingHelper : this.#helper;
    try {
      // The kind of the request determines the type of the result.
      return (await helper.call(request, timeoutMs + RESPONSE_GRACE_MS)) as Result;
    } catch (cause) {
      throw osError('engine-tool-failed', { tool, reason: messageOf(cause) });
    }
  }
}
