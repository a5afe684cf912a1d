import { type Clock, maskPasswords, messageOf, sleep } from '../../base/index.ts';
import {
  type ContainerCommand,
  type ContainerId,
  commandFailure,
  earlyCheckDelayMs,
  type TaskId,
} from '../../model/index.ts';
import { withDeadline } from '../deadline.ts';
import type { AgentLog, ContainerSandbox, Exec, Prober } from '../dependencies.ts';
import { truncateError } from './container-info.ts';
import type { HookKind, TaskEvent, TaskMachine } from './events.ts';
import type { CheckResult, StartupCheck } from './health.ts';
import { dueHook, shouldRun } from './observe.ts';
import { type CheckLimits, describeOverdueCheck, gracePeriodMs } from './overdue-check.ts';

/** How much of the end of a command's output goes into the task's status, in characters. */
const MAX_OUTPUT_CHARACTERS = 300;

const LISTENER_TIMEOUT_MS = 1_000;
/** How often the agent checks whether the server of a task that is not healthy yet is up, in milliseconds. */
const SERVER_POLL_MS = 2_000;

export interface TaskCommandsOptions {
  readonly clock: Clock;
  readonly log: AgentLog;
  /** Undefined for a simulated engine. */
  readonly exec: Exec | undefined;
  readonly prober: Prober;
  /** Whether the engine may wait for a whole interval before its first health check. */
  readonly checksHealth: boolean;
}

type Activity = HookKind | 'health';

interface Run {
  readonly taskId: TaskId;
  readonly id: ContainerId;
  readonly sandbox: ContainerSandbox | undefined;
  readonly signal: AbortSignal;
  readonly onEvent: (event: TaskEvent) => void;
}

/** Runs the hooks and the early health checks of the node's tasks. A task has at most one of them at a time. */
export class TaskCommands {
  readonly #options: TaskCommandsOptions;
  readonly #running = new Map<TaskId, { readonly activity: Activity; readonly controller: AbortController }>();

  constructor(options: TaskCommandsOptions) {
    this.#options = options;
  }

  /** Starts or cancels the commands of a task to match its state. `onEvent` is never called synchronously. */
  sync(taskId: TaskId, machine: TaskMachine, onEvent: Run['onEvent']): void {
    const check = this.#dueCheck(machine);
    const activity = dueHook(machine) ?? (check && 'health');
    const current = this.#running.get(taskId);
    if (activity === current?.activity) return;
    current?.controller.abort();
    this.#running.delete(taskId);
    if (activity === undefined || machine.container === undefined) return;
    const controller = new AbortController();
    this.#running.set(taskId, { activity, controller });
    const { id, sandbox } = machine.container;
    const run = { taskId, id, sandbox, signal: controller.signal, onEvent };
    const work =
      activity === 'health' ? check && this.#awaitHealth(run, check, machine) : this.#runHook(run, activity, machine);
    work?.catch((error: unknown) => {
      if (error !== run.signal.reason)
        this.#options.log.error({ taskId, activity, error }, 'task command failed unexpectedly');
    });
  }

  stopAll(): void {
    for (const { controller } of this.#running.values()) controller.abort();
    this.#running.clear();
  }

  #dueCheck(machine: TaskMachine): StartupCheck | undefined {
    const { container, stopCause } = machine;
    if (!shouldRun(machine) || stopCause !== undefined) return undefined;
    return container?.phase === 'running' && container.health === 'starting' ? container.startupCheck : undefined;
  }

  async #runHook(
    { taskId, id, signal, onEvent }: Run,
    hook: HookKind,
    { policy: { hooks } }: TaskMachine,
  ): Promise<void> {
    const timeoutMs = hook === 'pre_stop' ? hooks?.preStopTimeoutMs : undefined;
    const failure = await this.#attempt(id, hooks?.[hook] ?? [], timeoutMs, signal);
    const result =
      failure === undefined ? {} : { error: truncateError(maskPasswords(`the ${hook} hook failed: ${failure}`)) };
    if (failure !== undefined) this.#options.log.warn({ taskId, reason: result.error }, 'task hook failed');
    onEvent({ kind: 'hookEnded', hook, result });
  }

  async #awaitHealth(run: Run, check: StartupCheck, { policy, status }: TaskMachine): Promise<void> {
    const { checksHealth, exec } = this.#options;
    const limits = exec !== undefined && status.State !== 'running' ? policy.checkLimits : undefined;
    await Promise.all([
      checksHealth && this.#checkHealth(run, check),
      limits && this.#findOverdueCheck(run, check, limits),
    ]);
  }

  /** Reports a check that still fails when its server has been up for as long as its retries take. */
  async #findOverdueCheck(run: Run, check: StartupCheck, limits: CheckLimits): Promise<void> {
    await this.#pause(run, limits.startPeriodMs);
    let message: string | undefined;
    while (message === undefined) {
      await this.#pause(run, SERVER_POLL_MS);
      if (!(await this.#isServerUp(run, check, limits))) continue;
      await this.#pause(run, gracePeriodMs(check));
      if (!(await this.#isServerUp(run, check, limits))) continue;
      message = describeOverdueCheck(await this.#runCheck(run, check.command, check.timeoutMs), limits);
    }
    run.onEvent({ kind: 'healthOverdue', text: message });
  }

  /** A listener proves nothing about a database, because PostgreSQL also has one during its recovery. */
  async #isServerUp(run: Run, { timeoutMs }: StartupCheck, { database }: CheckLimits): Promise<boolean> {
    if (!(await this.#isListening(run))) return false;
    return database === undefined || (await this.#runCheck(run, database.readinessCommand, timeoutMs)).ExitCode === 0;
  }

  async #pause({ signal }: Run, delayMs: number): Promise<void> {
    await sleep(this.#options.clock, delayMs, signal);
    signal.throwIfAborted();
  }

  /** It throws only if it is canceled. */
  async #runCheck({ id, signal }: Run, Cmd: readonly string[], timeoutMs: number): Promise<CheckResult> {
    signal.throwIfAborted();
    const deadline = { what: 'the command', timeoutMs, signal };
    const work = withDeadline(this.#options.clock, deadline, (inner) => this.#exec(id, { Cmd }, inner));
    const result = await work.catch((error: unknown) => ({ ExitCode: -1, Output: messageOf(error) }));
    signal.throwIfAborted();
    return result;
  }

  /** The checks continue after a success, because the engine counts no failure until one of its own checks has passed. */
  async #checkHealth(run: Run, check: StartupCheck): Promise<void> {
    const { onEvent } = run;
    const { clock } = this.#options;
    const passes = async () => (await this.#runCheck(run, check.command, check.timeoutMs)).ExitCode === 0;
    const startedAt = clock.now();
    let checkedAt = startedAt;
    let isHealthy = false;
    while (!isHealthy) {
      await this.#pause(run, check.startIntervalMs ?? earlyCheckDelayMs(clock.now() - startedAt, check.intervalMs));
      const isEarly = clock.now() < checkedAt + check.intervalMs;
      if (isEarly && check.awaitsListener && !(await this.#isListening(run))) continue;
      isHealthy = await passes();
      checkedAt = clock.now();
    }
    onEvent({ kind: 'healthChecked', health: 'healthy' });
    let failures = 0;
    while (failures < check.retries) {
      await this.#pause(run, check.intervalMs);
      failures = (await passes()) ? 0 : failures + 1;
    }
    onEvent({ kind: 'healthChecked', health: 'unhealthy' });
  }

  async #isListening({ taskId, sandbox }: Run): Promise<boolean> {
    const target = { protocol: 'listener' } as const;
    const { outcome } = await this.#options.prober.probe({ taskId, sandbox, target, timeoutMs: LISTENER_TIMEOUT_MS });
    return outcome === 'success';
  }

  /** Runs commands in order, and describes the first failure. It throws only if it is canceled. */
  async #attempt(
    id: ContainerId,
    commands: readonly ContainerCommand[],
    timeoutMs: number | undefined,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const runAll = async (inner: AbortSignal) => {
      for (const command of commands) {
        inner.throwIfAborted();
        const { ExitCode, Output } = await this.#exec(id, command, inner);
        if (ExitCode !== 0) return commandFailure('hook', [String(ExitCode)], Output);
      }
      return undefined;
    };
    const work =
      timeoutMs === undefined
        ? runAll(signal)
        : withDeadline(this.#options.clock, { what: 'the command', timeoutMs, signal }, runAll);
    const failure = await work.catch(messageOf);
    signal.throwIfAborted();
    return failure;
  }

  async #exec(id: ContainerId, command: ContainerCommand, signal: AbortSignal): Promise<CheckResult> {
    const output = this.#options.exec?.(id, command, signal);
    if (output === undefined) throw new Error('the engine cannot run commands');
    const decoder = new TextDecoder();
    let tail = '';
    let next = await output.next();
    for (; !next.done; next = await output.next())
      tail = (tail + decoder.decode(next.value.bytes, { stream: true })).slice(-MAX_OUTPUT_CHARACTERS);
    return { ExitCode: next.value, Output: tail.trim() };
  }
}
