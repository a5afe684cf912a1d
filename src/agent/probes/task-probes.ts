import type { Cancel, Clock, Random } from '../../base/index.ts';
import {
  type CheckedPort,
  type ContainerId,
  isTerminal,
  type PortCheckStatus,
  type Probe,
  type ProbeKind,
  type ProbeOrigin,
  type ProbeStatus,
  type ProbeStatuses,
  type ReleaseCheck,
  type TaskId,
} from '../../model/index.ts';
import type { ProbeResult, Prober } from '../dependencies.ts';
import type { ContainerInfo } from '../task/container-info.ts';
import type { TaskMachine } from '../task/events.ts';
import { dueHook, shouldRun } from '../task/observe.ts';
import { withOriginFallback } from './origin-fallback.ts';
import { PORT_TIMEOUT_MS, type PortCheck, PortTracker, pendingResponse } from './port-tracker.ts';
import { type ProbedTask, ReleaseCheckRunner } from './release-check.ts';
import { ProbeTracker } from './tracker.ts';

/** The number of probes that have run on a node, by kind and outcome. */
export type ProbeCounts = Readonly<Record<ProbeKind, Readonly<Record<ProbeResult['outcome'], number>>>>;

export interface TaskProbesOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly prober: Prober;
  /** Reports whether a container is paused, for example for a backup. It never rejects. */
  readonly isPaused: (id: ContainerId) => Promise<boolean>;
}

/** Probes start at multiples of this time, in milliseconds. A batch of probes costs much less than separate ones. */
const TICK_MS = 100;

type OnStatus = (kind: keyof ProbeStatuses, status: ProbeStatus) => void;

/** Runs the probes, port checks and release checks of the node's tasks. Each probe has at most one request in flight. */
export class TaskProbes {
  readonly #options: TaskProbesOptions;
  readonly #running = new Map<TaskId, ReadonlyMap<ProbeKind, Cancel>>();
  readonly #portChecks = new Map<TaskId, { readonly check: PortCheck; readonly cancel: Cancel }>();
  readonly #releaseChecks = new Map<TaskId, { readonly check: ReleaseCheck; readonly cancel: Cancel }>();
  /** The origins of the running probes, which follow the routes of their tasks. */
  readonly #origins = new Map<TaskId, readonly ProbeOrigin[]>();
  readonly #counts = {
    Readiness: { success: 0, failure: 0, error: 0 },
    Liveness: { success: 0, failure: 0, error: 0 },
    Primary: { success: 0, failure: 0, error: 0 },
  };

  constructor(options: TaskProbesOptions) {
    this.#options = options;
  }

  get counts(): ProbeCounts {
    return this.#counts;
  }

  /** Starts or stops the probes of a task to match its state. `onStatus` is never called synchronously. */
  sync(taskId: TaskId, machine: TaskMachine, onStatus: OnStatus): void {
    const { policy, container, status, stopCause, probes: statuses } = machine;
    const isActive = shouldRun(machine) && stopCause === undefined && !isTerminal(status.State);
    // A `pre_stop` hook may hand the primary's role over, and the traffic must follow while the hook runs.
    const mayHandOver = statuses?.Primary !== undefined && dueHook(machine) === 'pre_stop';
    if (!(isActive || mayHandOver) || container?.phase !== 'running') {
      this.stop(taskId);
      return;
    }
    if (policy.probes !== undefined) this.#origins.set(taskId, policy.portCheck?.origins ?? []);
    if (policy.probes !== undefined && !this.#running.has(taskId)) {
      const start = (probe: Probe) => this.#start(taskId, container, probe, statuses, onStatus);
      this.#running.set(taskId, new Map(policy.probes.map((probe) => [probe.kind, start(probe)])));
    }
    if (mayHandOver) for (const [kind, cancel] of this.#running.get(taskId) ?? []) if (kind !== 'Primary') cancel();
    const awaitsRelease = isActive && statuses?.Release?.State === 'pending' && !policy.releaseCheck?.IsSuperseded;
    this.#syncReleaseCheck({ taskId, container, policy }, awaitsRelease ? policy.releaseCheck : undefined, onStatus);
    const check = isActive ? statuses?.Ports && policy.portCheck : undefined;
    const current = this.#portChecks.get(taskId);
    if (check === current?.check) return;
    current?.cancel();
    this.#portChecks.delete(taskId);
    if (check === undefined || statuses?.Ports === undefined) this.#releaseIfIdle();
    else
      this.#portChecks.set(taskId, {
        check,
        cancel: this.#checkPorts(taskId, container, check, statuses.Ports, onStatus),
      });
  }

  stop(taskId: TaskId): void {
    if (!this.#running.has(taskId) && !this.#portChecks.has(taskId) && !this.#releaseChecks.has(taskId)) return;
    for (const cancel of this.#running.get(taskId)?.values() ?? []) cancel();
    this.#portChecks.get(taskId)?.cancel();
    this.#releaseChecks.get(taskId)?.cancel();
    this.#releaseChecks.delete(taskId);
    this.#running.delete(taskId);
    this.#origins.delete(taskId);
    this.#portChecks.delete(taskId);
    this.#releaseIfIdle();
  }

  stopAll(): void {
    for (const taskId of [...this.#running.keys(), ...this.#portChecks.keys(), ...this.#releaseChecks.keys()])
      this.stop(taskId);
  }

  #releaseIfIdle(): void {
    const activeChecks = this.#running.size + this.#portChecks.size + this.#releaseChecks.size;
    if (activeChecks === 0) this.#options.prober.release();
  }

  #schedule(delayMs: number, run: () => Promise<void>): Cancel {
    const { clock } = this.#options;
    const dueAt = Math.round((clock.now() + delayMs) / TICK_MS) * TICK_MS;
    return clock.after(Math.max(0, dueAt - clock.now()), () => void run());
  }

  #syncReleaseCheck(task: ProbedTask, check: ReleaseCheck | undefined, onStatus: OnStatus): void {
    const current = this.#releaseChecks.get(task.taskId);
    if (check === current?.check) return;
    current?.cancel();
    this.#releaseChecks.delete(task.taskId);
    if (check === undefined) this.#releaseIfIdle();
    else this.#releaseChecks.set(task.taskId, { check, cancel: this.#checkRelease(task, check, onStatus) });
  }

  #checkRelease(task: ProbedTask, check: ReleaseCheck, onStatus: OnStatus): Cancel {
    const { clock, prober } = this.#options;
    const runner = new ReleaseCheckRunner(prober, task, check, clock.now());
    let isStopped = false;
    const run = async () => {
      const result = await runner.probe();
      if (isStopped) return;
      const changed = runner.record(result, clock.now());
      cancelTimer = this.#schedule(runner.delayMs(clock.now()), run);
      if (changed !== undefined) onStatus('Release', changed);
    };
    let cancelTimer = this.#schedule(0, run);
    return () => {
      isStopped = true;
      cancelTimer();
    };
  }

  #checkPorts(
    taskId: TaskId,
    container: ContainerInfo,
    check: PortCheck,
    status: PortCheckStatus,
    onStatus: OnStatus,
  ): Cancel {
    const { clock, random, prober } = this.#options;
    const sandbox = container.sandbox && { ...container.sandbox, address: check.address };
    const tracker = new PortTracker(check, clock.now(), status);
    let isStopped = false;
    const record = (results: ReadonlyMap<CheckedPort, ProbeResult>) => {
      const changed = tracker.record(results, clock.now());
      if (changed !== undefined) onStatus('Ports', changed);
    };
    const run = async () => {
      const results = new Map<CheckedPort, ProbeResult>();
      const probes = check.ports.map(async (port) => {
        const probe = tracker.probeOf(port);
        if (probe.target.protocol === 'http') results.set(port, pendingResponse(port));
        results.set(port, await prober.probe({ ...probe, taskId, sandbox, namesListeners: true }));
      });
      // A first response can take long, and the user should learn meanwhile what the task waits for.
      if (results.size > 0) cancelTimer = clock.after(PORT_TIMEOUT_MS, () => record(results));
      await Promise.all(probes);
      if (isStopped) return;
      cancelTimer();
      record(results);
      if (!isStopped) cancelTimer = this.#schedule(tracker.delayMs(clock.now()), run);
    };
    let cancelTimer = this.#schedule(random.below(Math.ceil(tracker.delayMs(clock.now()))), run);
    return () => {
      isStopped = true;
      cancelTimer();
    };
  }

  #start(
    taskId: TaskId,
    { id, sandbox }: ContainerInfo,
    probe: Probe,
    statuses: ProbeStatuses | undefined,
    onStatus: OnStatus,
  ): Cancel {
    const { clock, random, prober, isPaused } = this.#options;
    const { kind, target, timeoutMs } = probe;
    const status = statuses?.[kind];
    const tracker = new ProbeTracker(probe, clock.now(), status, statuses?.Primary !== undefined);
    const send = withOriginFallback(prober, status);
    let isStopped = false;
    let wasPaused = false;
    const run = async () => {
      const origin = this.#origins.get(taskId)?.find(({ Port }) => Port === target.port);
      const result = await send({ taskId, sandbox, target, origin, timeoutMs });
      // A paused container cannot respond, but it is alive. The first probe after a pause may have started during it.
      const isPausedNow = kind === 'Liveness' && result.outcome === 'failure' && (await isPaused(id));
      const isExcused = result.outcome === 'failure' && (isPausedNow || wasPaused);
      wasPaused = isPausedNow;
      if (isStopped) return;
      this.#counts[kind][result.outcome]++;
      const changed = isExcused ? undefined : tracker.record(result, clock.now());
      cancelTimer = this.#schedule(tracker.delayMs(clock.now()), run);
      if (changed !== undefined) onStatus(kind, changed);
    };
    // The random delay spreads the probes of all tasks over their interval when the daemon restarts.
    let cancelTimer = this.#schedule(random.below(Math.ceil(tracker.delayMs(clock.now()))), run);
    return () => {
      isStopped = true;
      cancelTimer();
    };
  }
}
