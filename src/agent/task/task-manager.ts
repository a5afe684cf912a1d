import { AssertionFailed, type Clock, isRetryable, messageOf, RucheError } from '../../base/index.ts';
import type { ContainerEvent, ContainerInspect } from '../../engine/index.ts';
import { type ContainerId, compareStates, isTerminal, type NodeId, type TaskId } from '../../model/index.ts';
import type { AssignedTask, Assignments, Fence } from '../../rpc/index.ts';
import { KnownContainers } from '../container/container-index.ts';
import { Looks } from '../container/inspector.ts';
import type { AgentLog, DataPlane, TaskFiles } from '../dependencies.ts';
import { agentError } from '../errors.ts';
import { HeldAssignments } from '../session/assignment-cache.ts';
import type { HeldPayloads } from '../session/payload-cache.ts';
import { isPlacedAnew } from '../session/reconcile.ts';
import type { StatusOutbox } from '../session/status-outbox.ts';
import { StatusReports } from '../session/status-reporter.ts';
import type { StateMarks, StateSource } from '../state/dirty-tracker.ts';
import { Durability } from '../state/saver.ts';
import type { AgentRecord } from '../state/state.ts';
import type { TaskEntry } from '../state/task-manager-state.ts';
import { WorkerState } from '../state/task-manager-state.ts';
import { StopGroup } from './abort-group.ts';
import { TaskRemains } from './cleanup.ts';
import { containerFacts } from './container-info.ts';
import type { StepKind, TaskEffect, TaskEvent, TaskMachine } from './events.ts';
import { isToBeRemoved } from './observe.ts';
import { advance, newTask, nextDeadline, taskPolicy } from './state-machine.ts';
import type { StepRunner, StepSubject } from './step-runner.ts';

export interface WorkerOptions {
  readonly nodeId: NodeId;
  readonly bootId: string;
  readonly clock: Clock;
  readonly log: AgentLog;
  readonly runner: StepRunner;
  readonly dataPlane: DataPlane | undefined;
  readonly files: TaskFiles;
  readonly payloads: HeldPayloads;
  readonly outbox: StatusOutbox;
  /** What changes is marked here before it is saved. */
  readonly marks: StateMarks;
  /** Resolves when the worker's state as it is now is durable. */
  readonly save: () => Promise<void>;
  /** The state has changed; nobody waits for it. */
  readonly touch: () => void;
  /** A look failed: the engine is to be listed again. */
  readonly relist: (reason: string) => void;
}

/**
 * The tasks of this node: one machine each, driven by assignments, by the engine's events and by time. The agent's own status is
 * canonical; an ended task's status is durable before a manager hears of it.
 */
export class Worker {
  readonly #options: WorkerOptions;
  readonly #reports: StatusReports;
  readonly #durability: Durability;
  readonly #entries = new Map<TaskId, TaskEntry>();
  readonly #stopping = new StopGroup();
  readonly #containers: KnownContainers;
  readonly #remains: TaskRemains;
  readonly #looks: Looks;
  readonly #held: HeldAssignments;
  /** What of this is to be remembered. */
  readonly state: StateSource;
  #bootOfState: string;
  #isManagerReached = false;
  /** The held tasks are all that this node may run: containers of others are stale. Not so before the first set of a new state. */
  #hasWholePicture = false;
  #isOutage: string | undefined;
  /** What earlier processes left of tasks was looked for. */
  #isSwept = false;
  #whenEmpty: (() => void) | undefined;

  constructor(options: WorkerOptions) {
    this.#options = options;
    this.#durability = new Durability(options.clock, options.save);
    const common = { ...options, stopping: this.#stopping };
    this.#remains = new TaskRemains(common);
    this.#containers = new KnownContainers({ ...common, onRemoved: (taskId) => this.#remains.gone(taskId) });
    this.#looks = new Looks({ ...common, onSeen: (taskId, id, found) => this.#seen(taskId, id, found) });
    this.#reports = new StatusReports({ ...options, isHeld: (id) => this.#held.tasks.has(id) });
    this.#bootOfState = options.bootId;
    this.#held = new HeldAssignments(options.marks);
    this.state = new WorkerState({
      nodeId: options.nodeId,
      // Until the engine was listed, containers that died with an earlier boot are not reported yet.
      bootId: () => (this.#containers.isListed ? options.bootId : this.#bootOfState),
      held: this.#held,
      entryOf: (id) => this.#entries.get(id),
      isPending: (id) => this.#reports.isPending(id),
    });
  }

  get fence(): Fence | undefined {
    return this.#held.fence;
  }

  /** Goes on with what an earlier process of this node remembered. Called once, first. */
  restore(record: AgentRecord): void {
    this.#bootOfState = record.bootId;
    // Without fence no set has come whole yet.
    this.#hasWholePicture = record.fence !== undefined;
    const tasks = record.tasks.map(({ assigned }) => assigned);
    this.#held.restore(record.fence, tasks, record);
    this.#tellNetworks();
    for (const { assigned, status, isAcknowledged } of record.tasks) {
      if (status !== undefined && !isAcknowledged) this.#reports.hold(assigned.ID, status);
      this.#begin(status === undefined ? assigned : { ...assigned, Status: status }, true);
    }
  }

  #tellNetworks(): void {
    const facts = this.#held.takeNews();
    if (facts !== undefined) this.#options.dataPlane?.update(facts, this.#options.nodeId);
  }

  /** The tasks of this node as they are now; a live view. */
  get tasks(): ReadonlyMap<TaskId, { readonly machine: TaskMachine }> {
    return this.#entries;
  }

  /** Resolves when the assignments obeyed so far are on the disk; a retryable `RucheError` when they can't be written. */
  durable(signal: AbortSignal): Promise<void> {
    return this.#durability.reached(signal);
  }

  /** The container of a task, once it has one. What an earlier process knew counts until the engine was listed. */
  containerOf(taskId: TaskId): ContainerId | undefined {
    const machine = this.#entries.get(taskId)?.machine;
    const remembered = this.#containers.isListed ? undefined : machine?.status.ContainerStatus?.ContainerID;
    return machine?.container?.id ?? (remembered || undefined);
  }

  /** A manager can be told: what waited for its decision goes on. */
  sessionOpened(): void {
    this.#isManagerReached = true;
    this.#held.dropIdleTemplates();
    for (const entry of [...this.#entries.values()]) this.#tell(entry, { kind: 'managerReached' });
  }

  /** The managers say that balancers leave these tasks out. */
  withdrawn(ids: readonly TaskId[]): void {
    for (const id of ids) {
      const entry = this.#entries.get(id);
      if (entry !== undefined) this.#tell(entry, { kind: 'withdrawn' });
    }
  }

  sessionLost(): void {
    this.#isManagerReached = false;
  }

  /**
   * Obeys assignments. Tells what to answer: `acknowledge` (once durable), nothing yet when there is `more` to come,
   * `needComplete`, or `stale` when they are older than what was obeyed and nothing was done.
   */
  assign(assignments: Assignments): 'acknowledge' | 'more' | 'needComplete' | 'stale' {
    const decided = this.#held.take(assignments);
    if (decided.kind === 'duplicate') return 'acknowledge';
    if (decided.kind !== 'apply') return decided.kind;
    const { payloads } = this.#options;
    const wasSupplied = payloads.isWhole;
    payloads.take(assignments, decided.isLast);
    this.#durability.begin();
    this.#tellNetworks();
    for (const task of assignments.tasks) this.#assignTask(task, assignments.kind === 'complete');
    for (const id of decided.removed) this.#unassign(id);
    if (assignments.kind === 'complete' && decided.isLast) {
      for (const id of [...this.#entries.keys()]) if (!this.#held.tasks.has(id)) this.#unassign(id);
      if (!wasSupplied) for (const entry of [...this.#entries.values()]) this.#tell(entry, { kind: 'supplied' });
      this.#hasWholePicture = true;
      this.#removeStrays();
    }
    return decided.isLast ? 'acknowledge' : 'more';
  }

  /** The engine told which containers of this node there are. */
  listed(containers: readonly ContainerInspect[]): void {
    const isFirst = !this.#containers.isListed;
    const isAfterReboot = isFirst && this.#bootOfState !== this.#options.bootId;
    this.#isOutage = undefined;
    this.#containers.replace(containers);
    for (const entry of [...this.#entries.values()]) this.#tellListed(entry, isAfterReboot);
    this.#reports.release();
    if (this.#hasWholePicture) this.#removeStrays();
    if (!isFirst) return;
    this.#options.marks.markHead();
    this.#options.touch();
  }

  /** Something happened to a container: it is looked at, and the look told to its task. */
  happened(event: ContainerEvent): void {
    const taskId = this.#containers.ownerOf(event.labels);
    if (taskId === undefined) return;
    // Starts are this agent's own, and their step tells more.
    if (event.kind === 'started') return;
    const entry = this.#entries.get(taskId);
    if (entry !== undefined) {
      const { container, step } = entry.machine;
      // A step that causes the event tells what came of it.
      const causes: readonly unknown[] = event.kind === 'created' ? ['create'] : ['stop', 'remove'];
      // Of a container that is gone there is nothing more to learn, unless a look may just have found it.
      const isGone = event.kind !== 'created' && container === undefined && !this.#looks.isUnderWay(taskId);
      const isKnown = event.kind === 'created' && container !== undefined;
      if (!isKnown && !isGone && !causes.includes(step?.kind)) this.#looks.begin(taskId, event.id);
    } else if (event.kind === 'created' && this.#hasWholePicture) {
      // Late effect of a creation that was given up.
      this.#containers.removeStray(taskId, event.id);
    }
  }

  /** The engine does not answer. Tasks keep their states and say so. */
  engineLost(reason: string): void {
    this.#isOutage = reason;
    this.#options.log.warn({ reason }, 'container engine lost');
    for (const entry of [...this.#entries.values()]) this.#tell(entry, { kind: 'engineLost', text: reason });
    this.#reports.release();
  }

  /** Ends all activity of this process; containers run on. */
  stop(): void {
    this.#stopping.stop(agentError('agent-stopped'));
    for (const entry of this.#entries.values()) {
      entry.cancelAlarm?.();
      entry.giveUp?.abort(agentError('agent-stopped'));
    }
  }

  /** Stops and removes everything; resolves when nothing is left. */
  async removeAll(): Promise<void> {
    this.#held.clear();
    this.#hasWholePicture = true;
    for (const id of [...this.#entries.keys()]) this.#unassign(id);
    this.#removeStrays();
    if (this.#entries.size > 0)
      await new Promise<void>((resolve) => {
        this.#whenEmpty = resolve;
      });
  }

  #assignTask(task: AssignedTask, isComplete: boolean): void {
    const entry = this.#entries.get(task.ID);
    if (entry === undefined) {
      this.#begin(task);
      return;
    }
    // Placed once more after a restore: its container has what is another's now, and it begins anew when that is gone.
    if (isPlacedAnew(entry.task, task)) this.#unassign(task.ID);
    entry.template = this.#held.templateOf(task) ?? entry.template;
    this.#tell(entry, { kind: 'desired', state: task.DesiredState });
    // The manager knows less than it was told, e.g. after a restore: ours is the truth.
    const { status } = entry.machine;
    const isBehind = compareStates(status.State, task.Status.State) > 0 && compareStates(status.State, 'accepted') >= 0;
    if (isComplete && isBehind && !entry.machine.isRemoved) this.#reports.report(task.ID, status, false);
  }

  #begin(task: AssignedTask, isRestored = false): void {
    const template = this.#held.templateOf(task);
    const policy = taskPolicy(task, template, this.#options.dataPlane !== undefined);
    const machine = newTask({ desired: task.DesiredState, status: task.Status, policy });
    const entry: TaskEntry = { task, isRestored, template, machine, giveUp: undefined, cancelAlarm: undefined };
    if (isTerminal(task.Status.State)) this.#remains.endedBefore(task.ID);
    this.#entries.set(task.ID, entry);
    if (this.#containers.isListed) this.#tellListed(entry, false);
    else if (this.#isOutage !== undefined) this.#tell(entry, { kind: 'engineLost', text: this.#isOutage });
    else this.#tell(entry, { kind: 'wake' });
  }

  #unassign(id: TaskId): void {
    this.#reports.forget(id);
    const entry = this.#entries.get(id);
    if (entry !== undefined && !entry.machine.isRemoved) this.#tell(entry, { kind: 'unassigned' });
  }

  #tellListed(entry: TaskEntry, isAfterReboot: boolean): void {
    const found = this.#containers.of(entry.task.ID);
    const known = entry.machine.container;
    const container = found === undefined ? known : containerFacts(found);
    this.#tell(entry, { kind: 'listed', container, isAfterReboot });
    // A list may be older than what a step has made since: whether the container is gone, a look decides.
    if (found === undefined && known !== undefined) this.#looks.begin(entry.task.ID, known.id);
    if (this.#isManagerReached) this.#tell(entry, { kind: 'managerReached' });
  }

  #tell(entry: TaskEntry, event: TaskEvent): void {
    if (this.#stopping.isStopped) return;
    const before = entry.machine;
    const { machine, effects } = advance(before, event, this.#options.clock.now());
    entry.machine = machine;
    for (const effect of effects) this.#perform(entry, effect);
    if (before.status.State !== machine.status.State)
      this.#options.log.info(
        { taskId: entry.task.ID, from: before.status.State, to: machine.status.State, reason: machine.status.Err },
        'task state',
      );
    this.#setAlarm(entry);
  }

  #perform(entry: TaskEntry, effect: TaskEffect): void {
    switch (effect.kind) {
      case 'run':
        this.#run(entry, effect.step, effect.token);
        return;
      case 'cancel':
        entry.giveUp?.abort(agentError('step-cancelled', { what: 'a step' }));
        return;
      case 'report':
        if (!entry.machine.isRemoved) this.#reports.report(entry.task.ID, entry.machine.status, entry.isRestored);
        return;
      case 'release':
        this.#remains.ended(entry.task.ID);
        return;
      case 'forget':
        this.#forget(entry);
        return;
    }
  }

  #run(entry: TaskEntry, step: StepKind, token: number): void {
    const { log, runner } = this.#options;
    const giveUp = new AbortController();
    entry.giveUp = giveUp;
    const { task, template, machine } = entry;
    const { container } = machine;
    const subject: StepSubject = { task, template, container, isToBeRemoved: isToBeRemoved(machine) };
    const { signal } = giveUp;
    // A container whose task the next process would not know would be stale to it: durable first.
    const isReady = step === 'create' ? this.#durability.reached(signal) : undefined;
    const work =
      isReady === undefined ? runner.run(step, subject, signal) : isReady.then(() => runner.run(step, subject, signal));
    work.then(
      (container) => this.#tell(entry, { kind: 'done', token, container }),
      (error: unknown) => {
        if (error instanceof AssertionFailed || !(error instanceof RucheError))
          log.error({ taskId: task.ID, step, reason: messageOf(error), error }, 'task step broke');
        const temporary = isRetryable(error);
        this.#tell(entry, { kind: 'failed', token, text: messageOf(error), temporary });
      },
    );
  }

  #forget(entry: TaskEntry): void {
    const { ID } = entry.task;
    entry.cancelAlarm?.();
    this.#entries.delete(ID);
    this.#containers.forget(ID);
    this.#remains.gone(ID);
    const again = this.#held.tasks.get(ID);
    if (again !== undefined) {
      this.#options.marks.markTask(ID);
      this.#durability.begin();
      this.#begin(again);
    }
    if (this.#entries.size === 0) this.#whenEmpty?.();
  }

  #setAlarm(entry: TaskEntry): void {
    entry.cancelAlarm?.();
    entry.cancelAlarm = undefined;
    const due = nextDeadline(entry.machine);
    if (due === undefined || !this.#entries.has(entry.task.ID)) return;
    const { clock } = this.#options;
    entry.cancelAlarm = clock.after(Math.max(0, due - clock.now()), () => {
      entry.cancelAlarm = undefined;
      this.#tell(entry, { kind: 'wake' });
    });
  }

  #seen(taskId: TaskId, id: ContainerId, found: ContainerInspect | undefined): void {
    const entry = this.#entries.get(taskId);
    const known = entry?.machine.container;
    // An earlier container of the task, if ever there was one, tells nothing about the one it has.
    if (entry === undefined || (known !== undefined && known.id !== id)) return;
    this.#tell(entry, { kind: 'seen', container: found === undefined ? undefined : containerFacts(found) });
  }

  /** To be called when all tasks of the node are known. */
  #removeStrays(): void {
    this.#containers.removeStrays((id) => this.#entries.has(id));
    if (this.#isSwept || !this.#containers.isListed) return;
    this.#isSwept = true;
    const isKnown = (id: TaskId) => this.#entries.has(id) || this.#containers.of(id) !== undefined;
    const hasEnded = (id: TaskId) => isTerminal(this.#entries.get(id)?.machine.status.State ?? 'new');
    this.#remains.sweep(isKnown, hasEnded);
  }
}
