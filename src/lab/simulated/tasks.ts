import { DRAIN_TIMEOUT_MS, type StatusOutbox } from '../../agent/index.ts';
import { type Cancel, type Clock, type Instant, type Random, wallTime } from '../../base/index.ts';
import {
  type ContainerId,
  compareStates,
  isTerminal,
  type TaskId,
  type TaskState,
  type TaskStatus,
  timestamp,
} from '../../model/index.ts';
import type { AssignedTask } from '../../rpc/index.ts';

/** How long a simulated container takes to start, in milliseconds. A small real container takes about as long. */
export const START_MS = 100;
/** How long the task of a job runs before it succeeds, in milliseconds. */
export const JOB_MS = 1_000;

const CONTAINER_ID_BYTES = 32;
const SIMULATED_PID = 1;

interface Entry {
  assigned: AssignedTask;
  status: TaskStatus;
  /** Whether the managers have confirmed that no load balancer uses the task anymore. */
  isDrained: boolean;
  /** When the task began to wait for that confirmation. */
  drainingSince?: Instant;
  hasRestartedDrain?: true;
  /** Cancels the transition that the task is waiting for. */
  cancel: Cancel | undefined;
}

export interface SimulatedTasksOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly outbox: Pick<StatusOutbox, 'put' | 'forget'>;
}

/**
 * The engine of a simulated worker. It runs no containers, but it reports the states that a healthy container goes
 * through. Like a real agent, it stops a task on a network only after the task's endpoint has been drained.
 */
export class SimulatedTasks {
  /** The number of tasks that have been started. */
  startedCount = 0;
  /** The number of tasks that were stopped without the managers' confirmation of their drain. */
  undrainedCount = 0;
  /** The longest time that a task has waited for the confirmation of its drain, in milliseconds. */
  longestDrainMs = 0;
  readonly #options: SimulatedTasksOptions;
  readonly #entries = new Map<TaskId, Entry>();

  constructor(options: SimulatedTasksOptions) {
    this.#options = options;
  }

  /** Adds or updates a task. A new task continues from the status that the manager has stored. */
  assign(assigned: AssignedTask): void {
    const entry = this.#entries.get(assigned.ID) ?? {
      assigned,
      status: assigned.Status,
      isDrained: false,
      cancel: undefined,
    };
    const isChanged = entry.assigned.DesiredState !== assigned.DesiredState;
    entry.assigned = assigned;
    this.#entries.set(assigned.ID, entry);
    if (isChanged || entry.cancel === undefined) this.#advance(entry);
  }

  remove(id: TaskId): void {
    this.#entries.get(id)?.cancel?.();
    this.#entries.delete(id);
    this.#options.outbox.forget(id);
  }

  onDrained(id: TaskId): void {
    const entry = this.#entries.get(id);
    if (entry === undefined) return;
    if (!entry.isDrained && entry.drainingSince !== undefined)
      this.longestDrainMs = Math.max(this.longestDrainMs, this.#options.clock.now() - entry.drainingSince);
    entry.isDrained = true;
    if (shouldStop(entry.assigned)) this.#advance(entry);
  }

  /** Restarts the timeout of each drain once, as a real agent does. */
  onSessionOpened(): void {
    for (const entry of this.#entries.values()) {
      if (entry.drainingSince === undefined || entry.hasRestartedDrain) continue;
      entry.hasRestartedDrain = true;
      this.#advance(entry);
    }
  }

  get runningCount(): number {
    let count = 0;
    for (const { status } of this.#entries.values()) if (status.State === 'running') count++;
    return count;
  }

  #advance(entry: Entry): void {
    entry.cancel?.();
    entry.cancel = undefined;
    const { DesiredState, NetworksAttachments = [], ExtraDrainMs = 0 } = entry.assigned;
    const { State } = entry.status;
    if (isTerminal(State)) return;
    if (shouldStop(entry.assigned)) {
      const isServing = State === 'running' && NetworksAttachments.length > 0 && !entry.isDrained;
      if (isServing) {
        entry.drainingSince ??= this.#options.clock.now();
        this.#after(entry, DRAIN_TIMEOUT_MS + ExtraDrainMs, 'shutdown', 'shutdown');
      } else this.#report(entry, 'shutdown', 'shutdown');
    } else if (State === 'running') {
      if (DesiredState === 'complete') this.#after(entry, JOB_MS, 'complete', 'finished');
    } else {
      if (compareStates(State, 'preparing') < 0) this.#report(entry, 'preparing', 'preparing');
      if (DesiredState !== 'ready') this.#after(entry, START_MS, 'running', 'started');
      else if (State !== 'ready') this.#after(entry, START_MS, 'ready', 'prepared');
    }
  }

  #after(entry: Entry, delayMs: number, state: TaskState, message: string): void {
    entry.cancel = this.#options.clock.after(delayMs, () => {
      if (state === 'shutdown') this.undrainedCount++;
      this.#report(entry, state, message);
      this.#advance(entry);
    });
  }

  #report(entry: Entry, State: TaskState, Message: string): void {
    const { clock, random, outbox } = this.#options;
    const status = { Timestamp: timestamp(wallTime(clock)), State, Message };
    if (State === 'preparing') entry.status = status;
    else {
      const ContainerID =
        entry.status.ContainerStatus?.ContainerID ??
        (Buffer.from(random.bytes(CONTAINER_ID_BYTES)).toString('hex') as ContainerId);
      const PID = State === 'running' ? SIMULATED_PID : 0;
      entry.status = { ...status, ContainerStatus: { ContainerID, PID, ExitCode: 0 } };
    }
    if (State === 'running') this.startedCount++;
    outbox.put(entry.assigned.ID, entry.status);
  }
}

function shouldStop({ DesiredState }: AssignedTask): boolean {
  return compareStates(DesiredState, 'complete') > 0;
}
