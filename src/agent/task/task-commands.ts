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
import type { StartupCheck } from './health.ts';
import { dueHook, shouldRun } from './observe.ts';

/** How much of the end of a command's output goes into the task's status, in characters. */
const MAX_OUTPUT_CHARACTERS = 300;

const LISTENER_TIMEOUT_MS = 1_000;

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
    const work = activity === 'health' ? check && this.#checkHealth(run, check) : this.#runHook(run, activity, machine);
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
    if (!this.#options.checksHealth || !shouldRun(machine) || stopCause !== undefined) return undefined;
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

  /** The checks continue after a success, because the engine counts no failure until one of its own checks has passed. */
  async #checkHealth(run: Run, check: StartupCheck): Promise<void> {
    const { id, signal, onEvent } = run;
    const { clock } = this.#options;
    const pause = async (delayMs: number) => {
      await sleep(clock, delayMs, signal);
      signal.throwIfAborted();
    };
    const passes = async () =>
      (await this.#attempt(id, [{ Cmd: check.command }], check.timeoutMs, signal)) === undefined;
    const startedAt = clock.now();
    let checkedAt = startedAt;
    let isHealthy = false;
    while (!isHealthy) {
      await pause(check.startIntervalMs ?? earlyCheckDelayMs(clock.now() - startedAt, check.intervalMs));
      const isEarly = clock.now() < checkedAt + check.intervalMs;
      if (isEarly && check.awaitsListener && !(await this.#isListening(run))) continue;
      isHealthy = await passes();
      checkedAt = clock.now();
    }
    onEvent({ kind: 'healthChecked', health: 'healthy' });
    let failures = 0;
    while (failures < check.retries) {
      await pause(check.intervalMs);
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
        const failure = await this.#exec(id, command, inner);
        if (failure !== undefined) return failure;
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

  async #exec(id: ContainerId, command: ContainerCommand, signal: AbortSignal): Promise<string | undefined> {
    const output = this.#options.exec?.(id, command, signal);
    if (output === undefined) return 'the engine cannot run commands';
    const decoder = new TextDecoder();
    let tail = '';
    let next = await output.next();
    for (; !next.done; next = await output.next())
      tail = (tail + decoder.decode(next.value.bytes, { stream: true })).slice(-MAX_OUTPUT_CHARACTERS);
    if (next.value === 0) return undefined;
    return commandFailure('hook', [String(next.value)], tail.trim());
  }
}
