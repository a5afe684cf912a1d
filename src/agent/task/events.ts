import type { Instant } from '../../base/index.ts';
import type {
  ContainerCommand,
  DesiredState,
  Probe,
  ProbeStatuses,
  ReleaseCheck,
  TaskErrorReason,
  TaskStatus,
} from '../../model/index.ts';
import type { PortCheck } from '../probes/port-tracker.ts';
import type { ContainerInfo } from './container-info.ts';
import type { CheckLimits } from './overdue-check.ts';

/** An engine operation. Only one runs per task at a time. `inspect` determines what a failed step left behind. */
export type StepKind = 'pull' | 'create' | 'start' | 'stop' | 'remove' | 'inspect';

/** An error for the task's status. */
export interface TaskError {
  readonly reason: TaskErrorReason;
  readonly text: string;
}

export type HookKind = 'post_start' | 'pre_stop';

export interface HookResult {
  readonly error?: string;
}

/** An input to the task state machine. */
export type TaskEvent =
  | { readonly kind: 'desired'; readonly state: DesiredState; readonly extraDrainMs?: number | undefined }
  /** The task is no longer assigned to this node. It is stopped, its container is removed, and it is forgotten. */
  | { readonly kind: 'unassigned' }
  /** The engine listed its containers. No step runs before the first listing. */
  | { readonly kind: 'listed'; readonly container: ContainerInfo | undefined; readonly isAfterReboot: boolean }
  /** The container was inspected after an engine event. `container` is `undefined` if it no longer exists. */
  | { readonly kind: 'inspected'; readonly container: ContainerInfo | undefined }
  | { readonly kind: 'done'; readonly token: number; readonly container: ContainerInfo | undefined }
  /** A step failed. `temporary` means that a retry may succeed. */
  | {
      readonly kind: 'failed';
      readonly token: number;
      readonly text: string;
      readonly reason?: TaskErrorReason;
      readonly temporary: boolean;
    }
  /** A step is waiting for the task's image. Without `text`, that wait is over. */
  | { readonly kind: 'waiting'; readonly token: number; readonly text: string | undefined }
  /** The pull failed, and the task uses the node's copy of its tag. `text` is shown to users. */
  | { readonly kind: 'imageFallback'; readonly text: string }
  /** The engine is not responding. `text` is shown to users. */
  | { readonly kind: 'engineLost'; readonly text: string }
  /** These probes have a new status. */
  | { readonly kind: 'probed'; readonly statuses: ProbeStatuses }
  /** The agent has run the health check itself. */
  | { readonly kind: 'healthChecked'; readonly health: 'healthy' | 'unhealthy' }
  /** The health check still fails, although its server is up. `text` is shown to users. */
  | { readonly kind: 'healthOverdue'; readonly text: string }
  | { readonly kind: 'hookEnded'; readonly hook: HookKind; readonly result: HookResult }
  /** The engine has sent a signal to the container, or it may have done so unnoticed. */
  | { readonly kind: 'signaled' }
  /** The ports of the task's routes have changed. */
  | { readonly kind: 'routed'; readonly portCheck: PortCheck | undefined }
  /** The managers have changed or removed what the task must do before it is first ready. */
  | { readonly kind: 'releaseCheckChanged'; readonly releaseCheck: ReleaseCheck | undefined }
  /** The endpoint is drained: no node sends new connections to the task. */
  | { readonly kind: 'drained' }
  /** The agent has a session with a manager and can report statuses. */
  | { readonly kind: 'managerReached' }
  /** The agent has received its full assignment set, so a step that was missing a secret can be retried immediately. */
  | { readonly kind: 'assignmentsComplete' }
  /** The cluster has confirmed the node, so an exclusive task may run until this time. */
  | { readonly kind: 'leaseStarted' | 'leaseRenewed'; readonly until: Instant }
  | { readonly kind: 'leaseWithdrawn' }
  /** The deadline returned by `nextDeadline` has passed. */
  | { readonly kind: 'wake' };

/** An action that the state machine requests. Effects are performed in order. */
export type TaskEffect =
  | { readonly kind: 'run'; readonly step: StepKind; readonly token: number }
  /** Cancels the step. The step still finishes with a `done` or `failed` event. */
  | { readonly kind: 'cancel'; readonly token: number }
  | { readonly kind: 'report'; readonly status: TaskStatus }
  /** The task has finished, so its network namespace and secrets can be released. */
  | { readonly kind: 'release' }
  /** The task has no resources left on the node and can be dropped. */
  | { readonly kind: 'forget' };

/** The settings from a task's template that affect its state machine. */
export interface TaskPolicy {
  /** Whether the node restarts the task after a reboot when no manager is reachable. This never applies to jobs. */
  readonly restartsOffline: boolean;
  /** Whether the task receives traffic through load balancers, so that its endpoint must be drained before it stops. */
  readonly isLoadBalanced: boolean;
  /** How long the managers may extend the drain for HTTP requests in progress. Absent if the task has no routes. */
  readonly requestWaitMs?: number;
  /** See `AssignedTask.ExtraDrainMs`. */
  readonly extraDrainMs?: number | undefined;
  /** Set if the image tag is not known to be pinned. The node then reports the image, so that managers can compare replicas. */
  readonly reportsImage?: true;
  /** Absent if the task has no hooks. */
  readonly hooks?: Readonly<Record<HookKind, readonly ContainerCommand[] | undefined>> & {
    readonly preStopTimeoutMs: number;
  };
  /** Absent unless the task starts as under Compose. */
  readonly checkLimits?: CheckLimits;
  /** Set if the managers need to know whether a clean exit was the end of the task's work. */
  readonly mayComplete?: true;
  /** Absent if the task has no probes. */
  readonly probes?: readonly Probe[];
  /** Absent if the task has no routes. It comes from the task's endpoint record, and it can change while the task runs. */
  readonly portCheck?: PortCheck | undefined;
  /** What the task must do before it is first ready, because the previous release did. It comes from the assignment. */
  readonly releaseCheck?: ReleaseCheck | undefined;
}

/** The state of one task on this node. It is immutable: each event produces a new value. */
export interface TaskMachine {
  readonly policy: TaskPolicy;
  readonly status: TaskStatus;
  readonly desired: DesiredState;
  readonly isRemoved: boolean;
  /** Whether the engine has listed its containers at least once. */
  readonly isListed: boolean;
  readonly hasImage: boolean;
  /** Why the task's image may be outdated. */
  readonly imageWarning: string | undefined;
  readonly container: ContainerInfo | undefined;
  /** Whether a step failed or was canceled partway, leaving the container's state unknown. */
  readonly needsInspect: boolean;
  readonly step: { readonly kind: StepKind; readonly token: number; readonly isCanceled: boolean } | undefined;
  readonly nextToken: number;
  /** Number of consecutive step failures. */
  readonly failures: number;
  /** Number of stop attempts that the engine rejected. Too many lead to a forced removal. */
  readonly stopFailures: number;
  readonly retryAt: Instant | undefined;
  /** Why the task is blocked. It is reported as `Err` until the task makes progress. */
  readonly blockedReason: TaskError | undefined;
  /** A permanent error that prevents the task from running. */
  readonly fatalError: TaskError | undefined;
  /** Why the container is being stopped even though the task should be running. */
  readonly stopCause: TaskError | undefined;
  /** The statuses of the probes for the current run of the container. Undefined if the task has no probes. */
  readonly probes: ProbeStatuses | undefined;
  readonly healthDeadline: Instant | undefined;
  /** The result of the agent's own health checks. It counts until the engine has one. */
  readonly earlyHealth?: 'healthy' | 'unhealthy' | undefined;
  /** Why the first success of the health check is no longer expected. See `overdue-check.ts`. */
  readonly overdueCheck?: string | undefined;
  /** The hooks that have ended in this process. The reason in the status covers earlier processes. */
  readonly hookResults?: Readonly<Partial<Record<HookKind, HookResult>>>;
  readonly wasSignaled?: true;
  /** The endpoint drain before a stop. It lasts until the managers confirm it or the `until` deadline passes. */
  readonly drain: { readonly until: Instant; readonly hasRestarted?: true } | 'complete' | undefined;
  /**
   * The lease of a task that must stop when its node is cut off. Its end is final. Steps with a token below `firstToken` began before that, so they
   * are canceled.
   */
  readonly lease:
    | { readonly phase: 'held'; readonly until: Instant }
    | { readonly phase: 'expired'; readonly firstToken: number }
    | undefined;
  /** Whether the container appears to have exited because the host went down. */
  readonly killedByReboot: boolean;
  /** Set while a task that a reboot killed is waiting for a manager, or is being restarted without one. */
  readonly offlineRestart:
    | { readonly phase: 'waiting'; readonly until: Instant }
    | { readonly phase: 'starting' }
    | undefined;
}
