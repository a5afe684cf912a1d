import {
  AssertionFailed,
  type Clock,
  isRetryable,
  maskPasswords,
  messageOf,
  RucheError,
  wallTime,
} from '../../base/index.ts';
import type { ContainerEvent, ContainerInspect } from '../../engine/index.ts';
import {
  type ContainerId,
  compareStates,
  effectiveTaskSpec,
  equalCanonical,
  isReady,
  isTerminal,
  type NetworkId,
  type NodeId,
  preStopTimeoutMs,
  SERVICE_NAME_LABEL,
  type TaskId,
  type TaskStatus,
  type TaskTemplate,
} from '../../model/index.ts';
import type { AssignedTask, Assignments, Fence, RecordDigest } from '../../rpc/index.ts';
import { ContainerIndex } from '../container/container-index.ts';
import { ContainerInspector } from '../container/inspector.ts';
import { stopGraceMs } from '../container/spec.ts';
import { hasNameOfTask } from '../container/task-name.ts';
import type { AgentLog, DataPlane, TaskFiles } from '../dependencies.ts';
import { agentError } from '../errors.ts';
import type { PullObserver } from '../images/image-puller.ts';
import { isResolving, ResolutionWaiters } from '../images/resolution-waiters.ts';
import { portCheckOf } from '../probes/port-tracker.ts';
import type { TaskProbes } from '../probes/task-probes.ts';
import { AssignmentCache } from '../session/assignment-cache.ts';
import type { PayloadCache } from '../session/payload-cache.ts';
import { isReassigned } from '../session/reconcile.ts';
import type { StatusOutbox } from '../session/status-outbox.ts';
import { StatusReporter } from '../session/status-reporter.ts';
import type { DirtyTracker, StateSource } from '../state/dirty-tracker.ts';
import { Durability } from '../state/saver.ts';
import type { AgentRecord } from '../state/state.ts';
import { type TaskEntry, TaskManagerState } from '../state/task-manager-state.ts';
import { AbortGroup } from './abort-group.ts';
import { TaskCleanup } from './cleanup.ts';
import { toContainerInfo } from './container-info.ts';
import type { StepKind, TaskEffect, TaskEvent, TaskMachine } from './events.ts';
import { HealthPoller } from './health-poller.ts';
import { TaskLeases } from './leases.ts';
import { isToBeRemoved, shouldRun } from './observe.ts';
import { predecessorError } from './predecessor.ts';
import { StartProgress } from './start-progress.ts';
import { advance, newTask, nextDeadline, taskPolicy } from './state-machine.ts';
import type { StepRunner, StepTarget } from './step-runner.ts';
import type { TaskCommands } from './task-commands.ts';

export interface TaskManagerOptions {
  readonly nodeId: NodeId;
  readonly bootId: string;
  readonly clock: Clock;
  readonly hostUptimeMs: () => number;
  readonly log: AgentLog;
  readonly runner: StepRunner;
  readonly probes: TaskProbes;
  readonly commands: TaskCommands;
  /** Whether the engine can stop a container while the agent receives no events, as dockerd does when it restarts. */
  readonly mayMissSignals: boolean;
  readonly dataPlane: DataPlane | undefined;
  readonly files: TaskFiles;
  readonly payloads: PayloadCache;
  readonly outbox: StatusOutbox;
  /** Tracks which parts of the state have changed and need to be saved. */
  readonly marks: DirtyTracker;
  /** Resolves when the current state is durable. */
  readonly save: () => Promise<void>;
  /** Schedules a save without waiting for it. */
  readonly touch: () => void;
  /** Called when `leaseGrants` has changed. */
  readonly onLeaseGrants: () => void;
  /** Requests a new container listing after a failed inspect. */
  readonly relist: (reason: string) => void;
}

/**
 * Runs the tasks assigned to this node. Each task has a state machine driven by assignments, engine events and timers.
 *
 * The agent's status is authoritative. A terminal status is made durable before it is reported to a manager.
 */
export class TaskManager {
  readonly #options: TaskManagerOptions;
  readonly #reports: StatusReporter;
  readonly #durability: Durability;
  readonly #entries = new Map<TaskId, TaskEntry>();
  readonly #leases: TaskLeases;
  #leaseGrants: readonly string[] = [];
  readonly #stopping = new AbortGroup();
  readonly #containers: ContainerIndex;
  readonly #cleanup: TaskCleanup;
  readonly #inspector: ContainerInspector;
  readonly #health: HealthPoller;
  readonly #assignments: AssignmentCache;
  readonly #resolutions: ResolutionWaiters;
  /** The part of the task manager's state that is persisted. */
  readonly state: StateSource;
  readonly starts: StartProgress;
  #savedBootId: string;
  #hasSession = false;
  /**
   * Whether the cached assignments are complete, so that containers of other tasks are stale. With no saved state, this
   * is false until the first complete assignment set arrives.
   */
  #hasCompleteSet = false;
  #outageReason: string | undefined;
  /** Whether the leftovers of previous agent processes have been cleaned up. */
  #isSwept = false;
  #onEmpty: (() => void) | undefined;

  constructor(options: TaskManagerOptions) {
    this.#options = options;
    this.starts = new StartProgress(options.clock);
    this.#resolutions = new ResolutionWaiters(options.clock);
    this.#durability = new Durability(options.clock, options.save);
    this.#leases = new TaskLeases({
      ...options,
      dispatch: (entry, event) => this.#dispatch(entry, event),
      save: (ids) => {
        for (const id of ids) options.marks.markTask(id);
        this.#durability.startSave();
      },
    });
    const common = { ...options, stopping: this.#stopping };
    this.#cleanup = new TaskCleanup(common);
    this.#containers = new ContainerIndex({
      ...common,
      onRemoved: (taskId, service) => this.#cleanup.onRemoved(taskId, service),
    });
    this.#inspector = new ContainerInspector({
      ...common,
      onInspected: (taskId, id, found) => this.#onInspected(taskId, id, found),
    });
    this.#health = new HealthPoller(options.clock, (taskId, id) => {
      if (this.#outageReason === undefined) this.#inspector.inspect(taskId, id);
    });
    this.#reports = new StatusReporter({ ...options, isAssigned: (id) => this.#assignments.tasks.has(id) });
    this.#savedBootId = options.bootId;
    this.#assignments = new AssignmentCache(options.marks, (id) => this.#isNetworkInUse(id));
    this.state = new TaskManagerState({
      nodeId: options.nodeId,
      // Keep the old boot ID until the first listing, which reports the containers that the reboot killed.
      bootId: () => (this.#containers.isListed ? options.bootId : this.#savedBootId),
      assignments: this.#assignments,
      getEntry: (id) => this.#entries.get(id),
      isPending: (id) => this.#reports.isPending(id),
      leaseEndOf: (id) => this.#leases.storedEndOf(id),
    });
  }

  get fence(): Fence | undefined {
    return this.#assignments.fence;
  }

  recordDigests(): readonly RecordDigest[] {
    return this.#assignments.recordDigests();
  }

  /** Restores the state saved by a previous agent process. Call it once, before any other method. */
  restore(record: AgentRecord): void {
    this.#savedBootId = record.bootId;
    // Without a fence, no complete assignment set has been received.
    this.#hasCompleteSet = record.fence !== undefined;
    const tasks = record.tasks.map(({ assigned }) => assigned);
    this.#assignments.restore(record.fence, tasks, record);
    this.#updateDataPlane();
    // A reboot has killed all containers, and an uptime from before it has no meaning.
    const isSameBoot = record.bootId === this.#options.bootId;
    for (const { assigned, status, isAcknowledged, leaseEnd } of record.tasks) {
      if (status !== undefined && !isAcknowledged) this.#reports.defer(assigned.ID, status);
      const task = status === undefined ? assigned : { ...assigned, Status: status };
      this.#addTask(task, { leaseEnd: isSameBoot ? leaseEnd : undefined });
    }
    this.#leaseGrants = this.#leases.grants;
    this.#releaseNetworks();
  }

  #isNetworkInUse(id: NetworkId): boolean {
    for (const { task, machine } of this.#entries.values())
      if (!isTerminal(machine.status.State) && task.NetworksAttachments?.some(({ Network }) => Network === id))
        return true;
    return false;
  }

  /** Tears down the removed networks whose last local task has stopped. */
  #releaseNetworks(): void {
    if (!this.#assignments.releaseNetworks()) return;
    this.#updateDataPlane();
    this.#options.touch();
  }

  #updateDataPlane(): void {
    const update = this.#assignments.takeChangedRecords();
    if (update !== undefined) this.#options.dataPlane?.update(update, this.#options.nodeId, this.#assignments.tasks);
  }

  /** Returns the longest stop grace period of the tasks, with their hooks, in milliseconds, or 0 if there are none. */
  longestStopGraceMs(): number {
    let longestMs = 0;
    for (const { template } of this.#entries.values())
      if (template !== undefined)
        longestMs = Math.max(
          longestMs,
          preStopTimeoutMs(effectiveTaskSpec(template).ContainerSpec) + stopGraceMs(template),
        );
    return longestMs;
  }

  /** A live view of the tasks on this node. */
  get tasks(): ReadonlyMap<TaskId, Readonly<Pick<TaskEntry, 'task' | 'template' | 'machine'>>> {
    return this.#entries;
  }

  /**
   * Resolves when the assignments applied so far are on disk.
   *
   * @throws {RucheError} A retryable error if they cannot be written.
   */
  async waitForDurable(signal: AbortSignal): Promise<void> {
    const { grants } = this.#leases;
    await this.#durability.waitForSave(signal);
    if (equalCanonical(grants, this.#leaseGrants)) return;
    this.#leaseGrants = grants;
    this.#options.onLeaseGrants();
  }

  /**
   * The IDs of the leader's grants whose leases this node enforces. A grant is listed only once it is on disk, because
   * the managers rely on it even if the daemon restarts.
   */
  get leaseGrants(): readonly string[] {
    return this.#leaseGrants;
  }

  /** Returns the ID of a task's container, if any. The persisted ID is used until the first container listing. */
  containerOf(taskId: TaskId): ContainerId | undefined {
    const machine = this.#entries.get(taskId)?.machine;
    const remembered = this.#containers.isListed ? undefined : machine?.status.ContainerStatus?.ContainerID;
    return machine?.container?.id ?? (remembered || undefined);
  }

  /** Returns the name of a task's service. The container has it for a task that is no longer assigned. */
  serviceNameOf(taskId: TaskId): string | undefined {
    const template = this.#entries.get(taskId)?.template;
    return template?.ServiceName ?? this.#containers.get(taskId)?.Config.Labels?.[SERVICE_NAME_LABEL];
  }

  /** Resumes the tasks that were waiting for a manager. */
  sessionOpened(): void {
    this.#hasSession = true;
    this.#assignments.dropUnusedTemplates();
    for (const entry of [...this.#entries.values()]) this.#dispatch(entry, { kind: 'managerReached' });
  }

  /** Handles the managers' confirmation that the endpoints of these tasks are drained. */
  onDrained(ids: readonly TaskId[]): void {
    for (const id of ids) {
      const entry = this.#entries.get(id);
      if (entry !== undefined) this.#dispatch(entry, { kind: 'drained' });
    }
  }

  get needsLease(): boolean {
    return !this.#leases.isEmpty;
  }

  /** Extends the leases of all tasks but the revoked ones, from a time at which the node was not considered down. */
  renewLeases(confirmedAt: number, revoked: readonly TaskId[]): void {
    this.#leases.renew(confirmedAt, revoked);
  }

  sessionLost(): void {
    this.#hasSession = false;
  }

  /**
   * Applies assignments and returns how to respond: `acknowledge` once they are durable, `more` if further chunks are
   * expected, `needComplete` to request the full set, or `stale` if they were ignored because newer ones have been
   * applied.
   */
  assign(assignments: Assignments): 'acknowledge' | 'more' | 'needComplete' | 'stale' {
    const decision = this.#assignments.apply(assignments);
    if (decision.kind === 'duplicate') return 'acknowledge';
    if (decision.kind !== 'apply') return decision.kind;
    const { payloads } = this.#options;
    const wasComplete = payloads.isComplete;
    payloads.apply(assignments, decision.isLast);
    this.#durability.startSave();
    this.#updateDataPlane();
    for (const task of assignments.tasks) this.#assignTask(task, assignments.kind === 'complete');
    for (const id of decision.removed) this.#unassign(id);
    for (const record of assignments.records ?? []) if (record.Kind === 'task') this.#updatePortCheck(record.ID);
    if (assignments.templates.length > 0) this.#resolutions.recheck();
    if (assignments.kind === 'complete' && decision.isLast) {
      for (const id of [...this.#entries.keys()]) if (!this.#assignments.tasks.has(id)) this.#unassign(id);
      if (!wasComplete)
        for (const entry of [...this.#entries.values()]) this.#dispatch(entry, { kind: 'assignmentsComplete' });
      this.#hasCompleteSet = true;
      this.#removeOrphans();
    }
    return decision.isLast ? 'acknowledge' : 'more';
  }

  /** Handles the engine's listing of this node's containers. */
  onListed(containers: readonly ContainerInspect[]): void {
    const isFirst = !this.#containers.isListed;
    const isAfterReboot = isFirst && this.#savedBootId !== this.#options.bootId;
    this.#outageReason = undefined;
    this.#containers.replace(containers, (id) => this.#entries.get(id)?.machine.status.ContainerStatus?.ContainerID);
    for (const entry of [...this.#entries.values()]) this.#dispatchListed(entry, isAfterReboot);
    this.#reports.flushDeferred();
    if (this.#hasCompleteSet) this.#removeOrphans();
    if (!isFirst) return;
    this.#options.marks.markHead();
    this.#options.touch();
  }

  /** Handles an engine event by inspecting the container and passing the result to its task. */
  onContainerEvent(event: ContainerEvent): void {
    const taskId = this.#containers.ownerOf(event.labels);
    if (taskId === undefined) return;
    const entry = this.#entries.get(taskId);
    const current = entry?.machine.container;
    if (current !== undefined && current.id !== event.id) return;
    if (event.kind === 'signaled') {
      if (entry !== undefined) this.#dispatch(entry, { kind: 'signaled' });
      return;
    }
    // The start step returns more detail than the event, unless the step was canceled and took effect late.
    if (event.kind === 'started' && entry !== undefined && shouldRun(entry.machine)) return;
    if (entry !== undefined) {
      const { container, step } = entry.machine;
      // If a step caused the event, the step's result reports the outcome.
      const causes: readonly unknown[] = event.kind === 'created' ? ['create'] : ['stop', 'remove'];
      // A removed container needs no inspect, unless an inspect in flight may have just found it.
      const isRemoved = event.kind !== 'created' && container === undefined && !this.#inspector.isInFlight(taskId);
      const isKnown = event.kind === 'created' && container !== undefined;
      if (!isKnown && !isRemoved && !causes.includes(step?.kind)) this.#inspector.inspect(taskId, event.id);
    } else if (event.kind === 'created' && this.#hasCompleteSet) {
      // A canceled create step took effect late.
      this.#containers.removeStray(taskId, event.id);
    }
  }

  /** Handles an engine outage. Tasks keep their states and report the outage as their error. */
  engineLost(reason: string): void {
    this.#outageReason = reason;
    this.#options.log.warn({ reason }, 'lost connection to the container engine');
    for (const entry of [...this.#entries.values()]) this.#dispatch(entry, { kind: 'engineLost', text: reason });
    this.#reports.flushDeferred();
  }

  /** Keeps the ends of the leases as they are stored now. Call it after `stop`, once the session has ended. */
  stopLeases(): void {
    this.#leases.stop();
  }

  /** Stops all activity in the task manager, except for storing the ends of leases. Containers keep running. */
  stop(): void {
    this.#stopping.stop(agentError('agent-stopped'));
    this.#options.probes.stopAll();
    this.#health.stopAll();
    this.#options.commands.stopAll();
    for (const entry of this.#entries.values()) {
      entry.cancelTimer?.();
      entry.stepAbort?.abort(agentError('agent-stopped'));
    }
  }

  /** Stops and removes all tasks, and resolves when none are left. */
  async removeAll(): Promise<void> {
    this.#assignments.clear();
    this.#hasCompleteSet = true;
    for (const id of [...this.#entries.keys()]) this.#unassign(id);
    this.#removeOrphans();
    if (this.#entries.size > 0)
      await new Promise<void>((resolve) => {
        this.#onEmpty = resolve;
      });
  }

  #assignTask(task: AssignedTask, isComplete: boolean): void {
    const entry = this.#entries.get(task.ID);
    if (entry === undefined) {
      this.#addTask(task);
      return;
    }
    // The task was scheduled again after a restore, so its container may use resources that now belong to another task.
    // Remove the container first; the task then starts over.
    if (isReassigned(entry.task, task)) this.#unassign(task.ID);
    entry.template = this.#assignments.templateOf(task) ?? entry.template;
    this.#leases.assign(entry, task);
    this.#dispatch(entry, { kind: 'desired', state: task.DesiredState, extraDrainMs: task.ExtraDrainMs });
    if (!equalCanonical(task.ReleaseCheck, entry.machine.policy.releaseCheck))
      this.#dispatch(entry, { kind: 'releaseCheckChanged', releaseCheck: task.ReleaseCheck });
    // The manager's status is older than the one already reported, for example after a restore. The agent's status is
    // authoritative.
    const { status } = entry.machine;
    const isBehind = compareStates(status.State, task.Status.State) > 0 && compareStates(status.State, 'accepted') >= 0;
    if (isComplete && isBehind && !entry.machine.isRemoved) this.#reports.report(task.ID, status, false);
    else if (isComplete && !entry.machine.isRemoved) this.#reconcileProbes(entry, task.Status);
  }

  #updatePortCheck(id: TaskId): void {
    const entry = this.#entries.get(id);
    if (entry === undefined) return;
    const { policy } = entry.machine;
    const portCheck = portCheckOf(entry.task, this.#assignments.endpointRecords, entry.template);
    if (!equalCanonical(portCheck, policy.portCheck)) this.#dispatch(entry, { kind: 'routed', portCheck });
  }

  /** Resolves a difference from the managers' probe statuses. The previous process may have reported more than it saved. */
  #reconcileProbes(entry: TaskEntry, stored: TaskStatus): void {
    const { status } = entry.machine;
    if (stored.State !== 'running' || stored.Probes === undefined || equalCanonical(stored.Probes, status.Probes))
      return;
    if (status.State === 'running') {
      this.#reports.report(entry.task.ID, status, entry.isRestored);
    } else if (status.State === 'starting' && isReady(stored)) {
      // Managers discard reports about a starting task that they know as running, so it could never lose its readiness.
      this.#options.probes.stop(entry.task.ID);
      this.#dispatch(entry, { kind: 'probed', statuses: stored.Probes });
    }
  }

  /** @param restored Set for a task from the state file. */
  #addTask(task: AssignedTask, restored?: { readonly leaseEnd: number | undefined }): void {
    const template = this.#assignments.templateOf(task);
    const fixedPolicy = taskPolicy(task, template, this.#options.dataPlane !== undefined);
    const policy = {
      ...fixedPolicy,
      portCheck: portCheckOf(task, this.#assignments.endpointRecords, template),
    };
    const isRestored = restored !== undefined;
    const machine = newTask({ desired: task.DesiredState, status: task.Status, policy });
    const entry: TaskEntry = { task, isRestored, template, machine, stepAbort: undefined, cancelTimer: undefined };
    if (isTerminal(task.Status.State)) this.#cleanup.clearFiles(task.ID);
    this.#entries.set(task.ID, entry);
    this.#leases.assign(entry, task, restored?.leaseEnd);
    if (this.#containers.isListed) this.#dispatchListed(entry, false);
    else if (this.#outageReason !== undefined) this.#dispatch(entry, { kind: 'engineLost', text: this.#outageReason });
    else this.#dispatch(entry, { kind: 'wake' });
  }

  #unassign(id: TaskId): void {
    this.#reports.forget(id);
    const entry = this.#entries.get(id);
    if (entry !== undefined && !entry.machine.isRemoved) this.#dispatch(entry, { kind: 'unassigned' });
  }

  #dispatchListed(entry: TaskEntry, isAfterReboot: boolean): void {
    const found = this.#containers.get(entry.task.ID);
    const cached = entry.machine.container;
    const container = found === undefined ? cached : toContainerInfo(found);
    const isUnexplainedExit = this.#options.mayMissSignals && container?.phase === 'exited';
    if (isUnexplainedExit && entry.machine.policy.mayComplete) this.#dispatch(entry, { kind: 'signaled' });
    this.#dispatch(entry, { kind: 'listed', container, isAfterReboot });
    // The listing may predate a container that a step has just created. Inspect it to confirm that it no longer exists.
    if (found === undefined && cached !== undefined) this.#inspector.inspect(entry.task.ID, cached.id);
    if (this.#hasSession) this.#dispatch(entry, { kind: 'managerReached' });
  }

  #dispatch(entry: TaskEntry, event: TaskEvent): void {
    if (this.#stopping.isStopped) return;
    const before = entry.machine;
    const { clock } = this.#options;
    const { machine, effects } = advance(before, event, clock.now(), wallTime(clock));
    entry.machine = machine;
    for (const effect of effects) this.#perform(entry, effect);
    if (!isWaitingToStart(entry.machine)) this.starts.forget(entry.task.ID);
    if (before.status.State !== machine.status.State)
      this.#options.log.info(
        { taskId: entry.task.ID, from: before.status.State, to: machine.status.State, reason: machine.status.Err },
        'task state changed',
      );
    if (before.failures === 0 && machine.failures > 0)
      this.#options.log.info({ taskId: entry.task.ID, reason: machine.blockedReason?.text }, 'task step failed');
    this.#scheduleWake(entry);
    this.#health.sync(entry.task.ID, entry.machine);
    this.#options.commands.sync(entry.task.ID, entry.machine, (result) => this.#dispatch(entry, result));
    this.#options.probes.sync(entry.task.ID, entry.machine, (kind, status) => {
      this.#options.log.info({ taskId: entry.task.ID, probe: kind, ...status }, 'probe status changed');
      this.#dispatch(entry, { kind: 'probed', statuses: { [kind]: status } });
    });
  }

  #perform(entry: TaskEntry, effect: TaskEffect): void {
    switch (effect.kind) {
      case 'run':
        this.#run(entry, effect.step, effect.token);
        return;
      case 'cancel':
        entry.stepAbort?.abort(agentError('step-canceled', { what: 'a step' }));
        return;
      case 'report':
        if (!entry.machine.isRemoved) this.#reports.report(entry.task.ID, entry.machine.status, entry.isRestored);
        return;
      case 'release':
        this.#leases.release(entry.task.ID);
        this.#cleanup.onFinished(entry.task.ID);
        this.#releaseNetworks();
        return;
      case 'forget':
        this.#forget(entry);
        return;
    }
  }

  #run(entry: TaskEntry, step: StepKind, token: number): void {
    const { log, runner } = this.#options;
    const controller = new AbortController();
    entry.stepAbort = controller;
    const { task, template, machine } = entry;
    const { container } = machine;
    const { signal } = controller;
    const observer: PullObserver = {
      onWaiting: (text) => this.#dispatch(entry, { kind: 'waiting', token, text }),
      onFallback: (text) => this.#dispatch(entry, { kind: 'imageFallback', text }),
    };
    const isUrgent = machine.lease?.phase === 'expired';
    const subject: StepTarget = {
      task,
      template,
      container,
      isToBeRemoved: isToBeRemoved(machine),
      isUrgent,
      observer,
    };
    const runStep = () =>
      isResolving(template) && (step === 'pull' || step === 'create')
        ? this.#waitForImage(entry, observer, signal).then((resolved) =>
            runner.run(step, { ...subject, template: resolved }, signal),
          )
        : runner.run(step, subject, signal);
    // Persist the task first. Otherwise, the next agent process would remove the new container as stale.
    const saved = step === 'create' ? this.#durability.waitForSave(signal) : undefined;
    const obstacle = step === 'start' ? predecessorError(entry, this.#entries.values()) : undefined;
    const work = obstacle === undefined ? (saved?.then(runStep) ?? runStep()) : Promise.reject(obstacle);
    const isStartStep = step === 'create' || step === 'start';
    if (isStartStep) this.starts.begin(task.ID, step, template);
    work.then(
      (container) => {
        if (isStartStep) this.starts.succeed(task.ID, step);
        this.#dispatch(entry, { kind: 'done', token, container });
      },
      (error: unknown) => {
        if (error instanceof AssertionFailed || !(error instanceof RucheError))
          log.error({ taskId: task.ID, step, reason: messageOf(error), error }, 'task step failed unexpectedly');
        const temporary = isRetryable(error);
        const awaitsPredecessor = error instanceof RucheError && error.code === 'data-in-use-by-predecessor';
        // An engine quotes the options of a mount that fails, and viewers can read the error but not the options.
        const text = maskPasswords(messageOf(error));
        this.#dispatch(entry, {
          kind: 'failed',
          token,
          text,
          temporary,
          ...(isImageError(error) && { reason: 'image-unavailable' }),
          ...(awaitsPredecessor && { reason: 'predecessor-running' }),
        });
      },
    );
  }

  /** Waits until the leader has resolved a task's image tag, and gives the task the template with the outcome. */
  async #waitForImage(entry: TaskEntry, { onWaiting }: PullObserver, signal: AbortSignal): Promise<TaskTemplate> {
    const template = await this.#resolutions.wait(() => this.#assignments.templateOf(entry.task), onWaiting, signal);
    entry.template = template;
    onWaiting(undefined);
    return template;
  }

  #forget(entry: TaskEntry): void {
    const { ID } = entry.task;
    const service = this.serviceNameOf(ID);
    entry.cancelTimer?.();
    this.#entries.delete(ID);
    this.#leases.release(ID);
    this.#containers.delete(ID);
    this.#cleanup.onRemoved(ID, service);
    this.#releaseNetworks();
    const reassigned = this.#assignments.tasks.get(ID);
    if (reassigned !== undefined) {
      this.#options.marks.markTask(ID);
      this.#durability.startSave();
      this.#addTask(reassigned);
    }
    if (this.#entries.size === 0) this.#onEmpty?.();
  }

  #scheduleWake(entry: TaskEntry): void {
    entry.cancelTimer?.();
    entry.cancelTimer = undefined;
    const due = nextDeadline(entry.machine);
    if (due === undefined || !this.#entries.has(entry.task.ID)) return;
    const { clock } = this.#options;
    entry.cancelTimer = clock.after(Math.max(0, due - clock.now()), () => {
      entry.cancelTimer = undefined;
      this.#dispatch(entry, { kind: 'wake' });
    });
  }

  #onInspected(taskId: TaskId, id: ContainerId, found: ContainerInspect | undefined): void {
    const entry = this.#entries.get(taskId);
    const cached = entry?.machine.container;
    // Ignore results for an earlier container of the same task.
    if (entry === undefined || (cached !== undefined && cached.id !== id)) return;
    if (cached === undefined && found !== undefined && !hasNameOfTask(found, taskId)) return;
    this.#dispatch(entry, { kind: 'inspected', container: found === undefined ? undefined : toContainerInfo(found) });
  }

  /** Removes the containers, networks and files of unknown tasks. Call it only when the assignment set is complete. */
  #removeOrphans(): void {
    this.#containers.removeStrays((id) => this.#entries.has(id));
    if (this.#isSwept || !this.#containers.isListed) return;
    this.#isSwept = true;
    const isKnown = (id: TaskId) => this.#entries.has(id) || this.#containers.get(id) !== undefined;
    const isFinished = (id: TaskId) => isTerminal(this.#entries.get(id)?.machine.status.State ?? 'new');
    this.#cleanup.sweep(isKnown, isFinished);
  }
}

/** Reports whether a task needs its container to be created or started now. */
function isWaitingToStart(machine: TaskMachine): boolean {
  const { status, container } = machine;
  if (!shouldRun(machine)) return false;
  return status.State === 'preparing' || (status.State === 'starting' && container?.phase === 'created');
}

function isImageError(error: unknown): boolean {
  return error instanceof RucheError && (error.code === 'no-such-image' || error.code === 'pull-stalled');
}
