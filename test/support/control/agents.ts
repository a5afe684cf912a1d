import type { Cancel } from '../../../src/base/index.ts';
import { checkedPorts, releaseCheckOf } from '../../../src/control/index.ts';
import { announcementJob } from '../../../src/control/replicas/announcement/index.ts';
import { needsExamination } from '../../../src/control/replicas/tasks/index.ts';
import {
  BRIEF_LISTENER_WAIT_MS,
  type CheckedPort,
  type ContainerId,
  equalCanonical,
  hasHttpRoutes,
  hasPrimaryProbe,
  isRegression,
  maxUnavailable,
  type NodeId,
  observedAt,
  type PortCheckStatus,
  type ProbeStatus,
  type ProbeStatuses,
  reportedAt,
  type ServiceId,
  type Task,
  type TaskId,
  type TaskState,
  type TaskStatus,
  taskStateOrder,
  timestamp,
} from '../../../src/model/index.ts';
import type { Commit } from '../../../src/store/index.ts';
import type { World } from './world.ts';

const announcement = announcementJob(async () => undefined);

const STANDBY: ProbeStatus = { State: 'failing', Message: 'HTTP status 503' };

/** Describes how the containers of an image behave. */
export interface ImageBehavior {
  /** The time that the download takes, while the old task of a stop-first update still runs. */
  readonly fetchMs?: number;
  readonly prepareMs?: number;
  /** The time from the start request until the task is running. */
  readonly startMs?: number;
  /** The time from the shutdown request until the task has stopped. */
  readonly stopMs?: number;
  /** The task ignores its stop signal, and is killed after `stopMs`. */
  readonly isKilled?: boolean;
  /** The download fails. */
  readonly failsToFetch?: boolean;
  /** The node rejects the task once it has been assigned. */
  readonly missing?: boolean;
  /** The container exits after running for this long. With 0, it exits without reaching the running state. */
  readonly exitsAfterMs?: number;
  readonly exitCode?: number;
  /** Reports an exit with code 0 as the end of the task's work. */
  readonly completes?: true;
  /** The ports on which the container listens. By default, it listens on all. */
  readonly ports?: readonly CheckedPort[];
  /** The ports that the image exposes. */
  readonly exposes?: readonly number[];
  /** Returns the HTTP status of a response, given the time since the container started. The default is 200. */
  readonly respond?: (path: string, ageMs: number) => number;
  /** The lasting result of the readiness probe. By default, the task reports none. */
  readonly readiness?: 'passing' | 'pending';
}

/**
 * Simulates the agents of all nodes. They run assigned tasks with the timing configured for each image, and report
 * status changes immediately.
 */
export class FakeAgents {
  readonly #world: World;
  readonly #behaviors = new Map<string, ImageBehavior>();
  readonly #next = new Map<TaskId, { readonly state: TaskState; readonly cancel: Cancel }>();
  readonly #startedAt = new Map<TaskId, number>();
  readonly #instantFetches: Array<() => void> = [];
  readonly #poweredOff = new Set<NodeId>();
  /** How long the nodes take to acknowledge the endpoint of a new task. */
  acknowledgmentMs = 0;

  constructor(world: World) {
    this.#world = world;
  }

  setBehavior(image: string, behavior: ImageBehavior): void {
    this.#behaviors.set(image, behavior);
  }

  /** Powers off a node. It does nothing and reports nothing until `powerOn` is called. */
  powerOff(id: NodeId): void {
    this.#poweredOff.add(id);
  }

  powerOn(id: NodeId): void {
    this.#poweredOff.delete(id);
    for (const task of [...this.#world.view.tasksOfNode(id)]) this.#scheduleStep(task);
  }

  observe(commit: Commit): void {
    for (const changed of commit.changes) {
      if (changed.table === 'service' && changed.after && hasHttpRoutes(changed.after.Spec.Labels)) {
        const { ID } = changed.after;
        this.#world.clock.after(100, () => this.#checkPortsAgain(ID));
      }
      if (changed.table !== 'task') continue;
      if (changed.after === undefined) this.#cancelStep(changed.id as TaskId);
      else this.#scheduleStep(changed.after);
      if (changed.after?.Internal.Preparation !== changed.before?.Internal.Preparation) this.#fetch(changed.after);
      if (announcement.input(this.#world.view, changed.id) !== undefined) this.#announce(changed.id);
    }
  }

  /** Makes a task's container exit on its own. */
  exit(task: Task, exitCode: number): void {
    this.#report(task.ID, exitCode === 0 ? 'complete' : 'failed');
  }

  /** Reports that a task runs, and passes or fails its readiness probe. */
  setReady(task: Task, isReady: boolean): void {
    const Readiness = isReady
      ? ({ State: 'passing', Message: 'HTTP status 200' } as const)
      : ({ State: 'failing', Message: 'HTTP status 503' } as const);
    this.reportReadiness(task, Readiness);
  }

  reportReadiness(task: Task, Readiness: ProbeStatus): void {
    this.#reportProbes(task, { Readiness });
  }

  /** Reports that a task passes or fails its primary probe. It fails until this is called. */
  setPrimary(task: Task, passes: boolean): void {
    this.#reportProbes(task, { Primary: passes ? { State: 'passing', Message: 'HTTP status 200' } : STANDBY });
  }

  #reportProbes({ ID }: Task, statuses: ProbeStatuses): void {
    const task = this.#world.view.get('task', ID) as Task;
    const { Ports: _ports, ...kept } = task.Status.Probes ?? {};
    const Status: TaskStatus = { ...task.Status, State: 'running', Probes: { ...kept, ...statuses } };
    const hasBudget = maxUnavailable(this.#world.service(task.ServiceID).Spec) !== undefined;
    const object = { ...task, Status, Internal: reportedAt(task, Status, this.#world.clock.now(), hasBudget) };
    this.#world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'task', object }] }]);
  }

  listensOn(task: Task, port: CheckedPort): boolean {
    return this.#behaviorOf(task).ports?.includes(port) ?? true;
  }

  exposedPorts(task: Task): readonly number[] {
    return this.#behaviorOf(task).exposes ?? [];
  }

  /** Returns the status with which a task responds to a request. */
  respond(task: Task, path: string): number {
    const now = this.#world.clock.now();
    return this.#behaviorOf(task).respond?.(path, now - (this.#startedAt.get(task.ID) ?? now)) ?? 200;
  }

  /** Returns the status of a task's release check, unless it has none or passes it. */
  #checkRelease(task: Task): ProbeStatus | undefined {
    const check = releaseCheckOf(this.#world.view, task) ?? {};
    const { Listener, Ports = [], Requests = [], AcceptedStatus, IsSuperseded } = check;
    if (IsSuperseded) return task.Status.Probes?.Release;
    const now = this.#world.clock.now();
    const isExcused = Listener === 'briefly' && now >= (this.#startedAt.get(task.ID) ?? now) + BRIEF_LISTENER_WAIT_MS;
    const mustListen = Listener !== undefined && !isExcused && this.exposedPorts(task).length > 0;
    const hasClosedPort = Ports.some((port) => !this.listensOn(task, port));
    if (hasClosedPort || (mustListen && this.#behaviorOf(task).ports?.length === 0))
      return { State: 'pending', Message: 'no port' };
    const failed = Requests.find(({ Path, Status }) => isRegression(Status, this.respond(task, Path), AcceptedStatus));
    return failed && { State: 'pending', Message: `HTTP status ${this.respond(task, failed.Path)}` };
  }

  #behaviorOf({ ServiceID, Internal }: Task): ImageBehavior {
    const image = this.#world.view.template(ServiceID, Internal.SpecVersion)?.Spec.ContainerSpec?.Image ?? '';
    return this.#behaviors.get(image) ?? {};
  }

  #checkPorts(task: Task): PortCheckStatus | undefined {
    const service = this.#world.view.get('service', task.ServiceID);
    const ports = service === undefined ? [] : checkedPorts(this.#world.view, service, task);
    if (ports.length === 0) return undefined;
    const Open = ports.filter((port) => this.listensOn(task, port));
    const Closed = ports.filter((port) => !Open.includes(port));
    const result = { Message: `closed ports: ${Closed}`, Open, Closed };
    if (task.Status.State === 'running') return { ...result, State: Open.length > 0 ? 'passing' : 'failing' };
    return { ...result, State: Closed.length > 0 ? 'pending' : 'passing' };
  }

  #checkPortsAgain(id: ServiceId): void {
    for (const task of this.#world.tasks(id)) {
      const Ports = task.Status.Probes?.Ports && this.#checkPorts(task);
      if (Ports === undefined || equalCanonical(Ports, task.Status.Probes?.Ports)) continue;
      const Status = { ...task.Status, Probes: { ...task.Status.Probes, Ports } };
      const object = { ...task, Status, Internal: reportedAt(task, Status, this.#world.clock.now()) };
      this.#world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'task', object }] }]);
    }
  }

  #cancelStep(id: TaskId): void {
    this.#next.get(id)?.cancel();
    this.#next.delete(id);
  }

  #scheduleStep(task: Task): void {
    const isUnreachable = task.NodeID === undefined || this.#poweredOff.has(task.NodeID);
    const step = isUnreachable ? undefined : this.#nextStep(task);
    if (step !== undefined && this.#next.get(task.ID)?.state === step.state) return;
    this.#cancelStep(task.ID);
    if (step === undefined) return;
    const cancel = this.#world.clock.after(step.afterMs, () => {
      this.#next.delete(task.ID);
      this.#report(task.ID, step.state);
    });
    this.#next.set(task.ID, { state: step.state, cancel });
  }

  /** Stands in for the leader job that prepares the replacement of a task. */
  #fetch(requested: Task | undefined): void {
    const { clock, view } = this.#world;
    const Preparation = requested?.Internal.Preparation;
    if (requested === undefined || Preparation?.State !== 'fetching') return;
    const { ID, ServiceID } = requested;
    const image = view.template(ServiceID, Preparation.SpecVersion)?.Spec.ContainerSpec?.Image ?? '';
    const { failsToFetch, fetchMs } = this.#behaviors.get(image) ?? {};
    const finish = () => {
      const task = view.get('task', ID);
      if (task === undefined || !equalCanonical(task.Internal.Preparation, Preparation)) return;
      const outcome = failsToFetch
        ? ({ ...Preparation, State: 'failed', Err: `No such image: ${image}`, At: clock.now() } as const)
        : ({ ...Preparation, State: 'done', ...(this.#isFoundSilent(task) && { IsSilent: true as const }) } as const);
      const object = { ...task, Internal: { ...task.Internal, Preparation: outcome } };
      this.#world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'task', object }] }]);
    };
    if (fetchMs === undefined) this.#instantFetches.push(finish);
    else clock.after(fetchMs, finish);
  }

  #isFoundSilent(task: Task): boolean {
    const isExamined = needsExamination(this.#world.view, this.#world.view.get('service', task.ServiceID));
    return isExamined && this.#behaviorOf(task).ports?.length === 0;
  }

  /** Stands in for the runner of the leader job that ends the wait for a new task. */
  #announce(id: string): void {
    const { clock, view, random } = this.#world;
    clock.after(this.acknowledgmentMs, () => {
      const write = announcement.record(
        view,
        id,
        { kind: 'succeeded', result: undefined },
        { now: clock.now(), random },
      );
      if (write !== undefined) this.#world.apply([write]);
    });
  }

  /** Ends the downloads that take no time. */
  finishFetches(): void {
    for (const finish of this.#instantFetches.splice(0)) finish();
  }

  #nextStep(task: Task): { readonly state: TaskState; readonly afterMs: number } | undefined {
    const { State } = task.Status;
    if (taskStateOrder[State] < taskStateOrder.assigned || taskStateOrder[State] > taskStateOrder.running)
      return undefined;
    const behavior = this.#behaviorOf(task);
    if (task.DesiredState === 'shutdown' || task.DesiredState === 'remove')
      return { state: 'shutdown', afterMs: State === 'running' ? (behavior.stopMs ?? 1000) : 0 };
    const exitState: TaskState = (behavior.exitCode ?? 0) === 0 ? 'complete' : 'failed';
    switch (State) {
      case 'assigned':
        return { state: behavior.missing === true ? 'rejected' : 'ready', afterMs: behavior.prepareMs ?? 500 };
      case 'ready':
        return task.DesiredState === 'ready' ? undefined : { state: 'starting', afterMs: 0 };
      case 'starting':
        return stepOfStartingTask(task, behavior, exitState);
      case 'running':
        return behavior.exitsAfterMs === undefined ? undefined : { state: exitState, afterMs: behavior.exitsAfterMs };
      default:
        return undefined;
    }
  }

  #report(id: TaskId, state: TaskState): void {
    const task = this.#world.view.get('task', id);
    if (task === undefined || taskStateOrder[state] <= taskStateOrder[task.Status.State]) return;
    const now = this.#world.clock.now();
    if (state === 'starting') this.#startedAt.set(id, now);
    const Ports = state === 'running' ? this.#checkPorts(task) : undefined;
    const Release = state === 'running' ? this.#checkRelease(task) : task.Status.Probes?.Release;
    const readiness = state === 'running' ? this.#behaviorOf(task).readiness : undefined;
    const template = this.#world.view.template(task.ServiceID, task.Internal.SpecVersion);
    const isMember = state === 'running' && hasPrimaryProbe(template?.Spec.ContainerSpec);
    const Probes = {
      ...(isMember && { Primary: STANDBY }),
      ...(Ports && { Ports }),
      ...(Release && { Release }),
      ...(readiness && { Readiness: { State: readiness, Message: readiness } }),
    };
    const isHeld = Ports?.State === 'pending' || readiness === 'pending' || Release !== undefined;
    const State = state === 'running' && isHeld ? 'starting' : state;
    const object: Task = {
      ...task,
      Status: {
        Timestamp: timestamp(now),
        State,
        Message: State,
        ...(State === 'complete' && this.#behaviorOf(task).completes && { Reason: 'completed' }),
        ...(State === 'shutdown' && this.#behaviorOf(task).isKilled && { Reason: 'killed' }),
        ...((Ports || Release || readiness || isMember) && { Probes }),
        ...(isMember && { ContainerStatus: { ContainerID: `container-${id}` as ContainerId } }),
      },
      Internal: observedAt(task, State, now),
    };
    this.#world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'task', object }] }]);
  }
}

function stepOfStartingTask({ Status: { Probes } }: Task, behavior: ImageBehavior, exitState: TaskState) {
  const { exitsAfterMs, startMs = 500 } = behavior;
  if (Probes?.Ports?.State === 'pending' || Probes?.Readiness?.State === 'pending') return undefined;
  if (Probes?.Release !== undefined && exitsAfterMs !== undefined) return { state: exitState, afterMs: exitsAfterMs };
  return { state: exitsAfterMs === 0 ? exitState : 'running', afterMs: startMs };
}
