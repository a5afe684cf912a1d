import type { Cancel, Clock, Random } from '../../base/index.ts';
import {
  type ContainerId,
  isTerminal,
  type Probe,
  type ProbeKind,
  type ProbeStatus,
  type TaskId,
} from '../../model/index.ts';
import type { ProbeResult, Prober } from '../dependencies.ts';
import type { ContainerInfo } from '../task/container-info.ts';
import type { TaskMachine } from '../task/events.ts';
import { shouldRun } from '../task/observe.ts';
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

type OnStatus = (kind: ProbeKind, status: ProbeStatus) => void;

/** Runs the probes of the node's tasks. Each probe has at most one request in flight. */
export class TaskProbes {
  readonly #options: TaskProbesOptions;
  readonly #running = new Map<TaskId, readonly Cancel[]>();
  readonly #counts = {
    Readiness: { success: 0, failure: 0, error: 0 },
    Liveness: { success: 0, failure: 0, error: 0 },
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
    if (policy.probes === undefined) return;
    const isActive = shouldRun(machine) && stopCause === undefined && !isTerminal(status.State);
    if (!isActive || container?.phase !== 'running') {
      this.stop(taskId);
    } else if (!this.#running.has(taskId)) {
      const start = (probe: Probe) => this.#start(taskId, container, probe, statuses?.[probe.kind], onStatus);
      this.#running.set(taskId, policy.probes.map(start));
    }
  }

  stop(taskId: TaskId): void {
    const cancels = this.#running.get(taskId);
    if (cancels === undefined) return;
    for (const cancel of cancels) cancel();
    this.#running.delete(taskId);
    if (this.#running.size === 0) this.#options.prober.release();
  }

  stopAll(): void {
    for (const taskId of [...this.#running.keys()]) this.stop(taskId);
  }

  #start(
    taskId: TaskId,
    { id, sandbox }: ContainerInfo,
    probe: Probe,
    status: ProbeStatus | undefined,
    onStatus: OnStatus,
  ): Cancel {
    const { clock, random, prober, isPaused } = this.#options;
    const { kind, target, timeoutMs } = probe;
    const tracker = new ProbeTracker(probe, clock.now(), status);
    let isStopped = false;
    let wasPaused = false;
    const schedule = (delayMs: number): Cancel => {
      const dueAt = Math.round((clock.now() + delayMs) / TICK_MS) * TICK_MS;
      return clock.after(Math.max(0, dueAt - clock.now()), () => void run());
    };
    const run = async () => {
      const result = await prober.probe({ taskId, sandbox, target, timeoutMs });
      // A paused container cannot respond, but it is alive. The first probe after a pause may have started during it.
      const isPausedNow = kind === 'Liveness' && result.outcome === 'failure' && (await isPaused(id));
      const isExcused = result.outcome === 'failure' && (isPausedNow || wasPaused);
      wasPaused = isPausedNow;
      if (isStopped) return;
      this.#counts[kind][result.outcome]++;
      const changed = isExcused ? undefined : tracker.record(result, clock.now());
      cancelTimer = schedule(tracker.delayMs);
      if (changed !== undefined) onStatus(kind, changed);
    };
    // The random delay spreads the probes of all tasks over their interval when the daemon restarts.
    let cancelTimer = schedule(random.below(Math.ceil(tracker.delayMs)));
    return () => {
      isStopped = true;
      cancelTimer();
    };
  }
}
