import type { Instant } from '../../base/index.ts';
import type { ContainerId, NetworkId, NodeId, ServiceId, TaskId } from '../ids.ts';
import type { CheckedPort } from '../ingress/serving.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import type { NetworkAttachment } from '../spec/network.ts';
import type { GenericResource, PortConfig } from '../spec/service-spec.ts';
import type { Timestamp } from '../timestamp.ts';
import { parseInstant } from '../timestamp.ts';
import type { ExpectedVolume } from '../volume/volume-record.ts';
import type { UserNamespaceCaveat } from './caveats.ts';
import type { TaskErrorReason, TaskReason } from './reasons.ts';
import { compareStates, type DesiredState, isTerminal, type TaskState } from './states.ts';

export interface ContainerStatus {
  readonly ContainerID: ContainerId;
  readonly PID?: number;
  readonly ExitCode?: number;
  /**
   * The `sha256:…` ID of the container's image. Nodes report it only for a tag that the cluster has not pinned. It needs
   * no feature level, because every version stores unknown fields of this object. The API does not expose it.
   */
  readonly ImageID?: string;
  /** Set if the node could not pull such a tag and used its local copy. The API reports it as the task's error. */
  readonly ImageWarning?: string;
  /** The files of the image that do not work in the task's user namespace. Like `ImageID`, it needs no feature level. */
  readonly UserNamespaceCaveats?: readonly UserNamespaceCaveat[];
  /** The kernel has killed one of the container's processes for lack of memory. Like `ImageID`, it needs no feature level. */
  readonly HasOomKill?: true;
}

export type ProbeKind = 'Readiness' | 'Liveness' | 'Primary';

/** The last reported result of a probe. Nodes report only changes, at a limited rate. */
export interface ProbeStatus {
  /** `pending` until the probe first passes. Only a readiness probe never goes from `pending` to `failing`. */
  readonly State: 'pending' | 'passing' | 'failing';
  /** The result, such as `HTTP status 503`. */
  readonly Message: string;
  /** The node cannot run the probe, for the reason in `Message`. The state is the last known one. */
  readonly CannotRun?: true;
}

/**
 * Whether the ports of a task's HTTP routes accept connections at its address on the ingress network. The check begins
 * once the health check and the readiness probe have passed. A running task is unready only in the state `failing`.
 */
export interface PortCheckStatus extends ProbeStatus {
  /** A port without a result is in neither list. */
  readonly Open: readonly CheckedPort[];
  readonly Closed: readonly CheckedPort[];
}

export interface ProbeStatuses extends Readonly<Partial<Record<ProbeKind, ProbeStatus>>> {
  readonly Ports?: PortCheckStatus;
  /** The comparison with the previous release. A task has it only until it is first ready. */
  readonly Release?: ProbeStatus;
}

export interface TaskStatus {
  /** When the state was observed, by the clock of the node that observed it. */
  readonly Timestamp: Timestamp;
  readonly State: TaskState;
  /** Explains the current state. Never empty. */
  readonly Message: string;
  /** Read it with `reasonOf`. Whoever replaces `Message` also replaces this field. */
  readonly Reason?: TaskReason;
  readonly Err?: string;
  /** Read it with `errorReasonOf`. Whoever replaces `Err` also replaces this field. */
  readonly ErrReason?: TaskErrorReason;
  readonly ContainerStatus?: ContainerStatus;
  readonly PortStatus?: { readonly Ports?: readonly PortConfig[] };
  /**
   * The task is still running, but receives no new connections, because it failed its health check or its node is
   * leaving the swarm. The API does not expose this field.
   */
  readonly IsFailing?: true;
  /** Set once the container of a task with probes has started. The Docker API reports problems as the task's error. */
  readonly Probes?: ProbeStatuses;
}

/** The service ID of network attachment tasks, which represent standalone containers. */
export const NO_SERVICE = '' as ServiceId;

/** The network attachment that a standalone container requests. */
export interface TaskAttachment {
  readonly Network: NetworkId;
  /** Empty until the container runs. */
  readonly ContainerID: string;
  /** The container's DNS names on the network: its own name, then its aliases. */
  readonly Names?: readonly string[];
  /** The container's custom DNS servers, if any. The node forwards queries for external names to them. */
  readonly NameServers?: readonly string[];
  /** The requested IP addresses. Any free address is allocated for a family that is not listed. */
  readonly Addresses?: readonly string[];
}

/** Reports that a task waits for the node with its local volumes, left it, or stops its predecessor to fit there. */
export interface VolumeNotice {
  readonly Kind: 'waiting' | 'moved' | 'stop-first';
  readonly ServiceName: string;
  /** The node that has the data. */
  readonly NodeID: NodeId;
  readonly Hostname: string;
  readonly Volumes: readonly string[];
  readonly Message: string;
}

/** How far the node of a task's replacement is with its downloads. The task keeps running meanwhile. */
export type Preparation = {
  /** The version that the replacement will run. */
  readonly SpecVersion: number;
  /** The store time of the request. */
  readonly Since: Instant;
} & (
  | { readonly State: 'requested' }
  /** `Err` is the error of the last attempt, which is repeated. */
  | { readonly State: 'fetching'; readonly NodeID: NodeId; readonly Err?: string }
  /** `NodeID` is absent if no node can take the replacement. `IsSilent` is set if this task was found to listen on no port. */
  | { readonly State: 'done'; readonly NodeID?: NodeId; readonly IsSilent?: true }
  | { readonly State: 'failed'; readonly NodeID: NodeId; readonly Err: string; readonly At: Instant }
);

/** Returns what keeps the replacement of a running task from being prepared. */
export function preparationProblem({ DesiredState, Internal: { Preparation } }: Task): string | undefined {
  const error = DesiredState === 'running' && Preparation !== undefined && 'Err' in Preparation && Preparation.Err;
  return error ? `the task keeps running, because its replacement cannot be prepared: ${error}` : undefined;
}

/**
 * Reports whether the proxies let requests wait for a task, if its routes have no other. A task that has failed counts until it
 * is shut down, so that the wait has no gap if its replacement is awaited too.
 */
export function isAwaitedReplacement({ Internal, DesiredState }: Task): boolean {
  return Internal.IsPlanned === true && compareStates(DesiredState, 'running') <= 0;
}

export interface TaskInternal extends InternalMeta {
  /** Together with `ServiceID`, this is the key of the task's template. */
  readonly SpecVersion: number;
  /** Store time at which the task entered its observed state. Repeated reports and agent clocks do not affect it. */
  readonly AppliedAt: Instant;
  /** Store time at which the task started running. Set when the task leaves the `running` state. */
  readonly RanSince?: Instant;
  /** Store time at which the running task first lost its readiness. */
  readonly FirstUnreadyAt?: Instant;
  /** Store time at which it last did so. Only the tasks of a service with an availability budget have it. */
  readonly LastUnreadyAt?: Instant;
  /** Store time at which the running task last regained its readiness. */
  readonly ReadyAgainAt?: Instant;
  /** Set on at most one task of a service. Read it with `isPrimary`. */
  readonly IsPrimary?: true;
  /** For a replacement whose desired state is `ready`: the earliest store time at which it may start. */
  readonly StartAt?: Instant;
  /** For such a replacement: the older task in the slot that must stop first. */
  readonly StartAfter?: TaskId;
  /** For such a replacement: the store time at which it starts even if the older task has not stopped. */
  readonly StartBy?: Instant;
  /** Set on tasks of replicated jobs. Their slots start at 0, so they would otherwise look like global tasks. */
  readonly HasSlot?: true;
  /**
   * The task stops once another task in the slot is running, because its node is drained or its service is being
   * rebalanced. On a drained node, it stops at this store time at the latest.
   */
  readonly LeaveBy?: Instant;
  /** The store time at which the task was asked to stop. It is set only once the stop has taken `SLOW_STOP_MS`. */
  readonly StoppingSince?: Instant;
  /** The node that the scheduler tries first, because a rebalancing has chosen it, or because it is prepared for this task. */
  readonly MoveTo?: NodeId;
  /** Set if the task attaches a standalone container to one network. Such a task belongs to no service. */
  readonly Attachment?: TaskAttachment;
  /**
   * Set if a rolling update created the task, as opposed to scaling or a restart. A failure of the task counts against
   * the update if the task was created after that service version.
   */
  readonly ByUpdate?: true;
  /** Set if the task replaces one that ended on its own. Only such tasks use up restart attempts. */
  readonly IsRestart?: true;
  /** The store time of creation. Only tasks with `ByUpdate` or `IsRestart` have it, because deadlines depend on it. */
  readonly CreatedAt?: Instant;
  /** Set by the scheduler. It is not part of the status, because the agent's reports replace the status. */
  readonly VolumeNotice?: VolumeNotice;
  /** The data that the task uses on its node. It is set when the task is assigned, or when its volumes are adopted. */
  readonly Volumes?: readonly ExpectedVolume[];
  /** The hostname that the replica keeps with its data. It is set together with `Volumes`, unless the spec has a hostname. */
  readonly Hostname?: string;
  /**
   * A random ID, with which the leader gives a lease to a task that needs one to fail over, although its service has no
   * label for that. The lease is in effect once the task's node lists this ID in its `LeaseGrants`.
   */
  readonly LeaseGrant?: string;
  /** The task's service has a standby, although its template is older than that label. */
  readonly HasStandby?: true;
  /** Set on a running task that is to stop before its replacement starts. Read it with `currentPreparation`. */
  readonly Preparation?: Preparation;
  /**
   * Set on a task with clients that replaces one which the cluster has chosen to stop. See `stopAndReplace`. `announcementJob`
   * removes it once the task runs, and the nodes on its networks have acknowledged that.
   */
  readonly IsPlanned?: true;
  /** Set on the task that such a one replaces, if requests to other services may call it. Read it with `awaitsCallers`. */
  readonly AwaitsCallers?: true;
}

/** One attempt to run a slot's container. Its spec is `templates[ServiceID, Internal.SpecVersion]`. */
export interface Task extends Meta {
  readonly ID: TaskId;
  readonly Name?: string;
  readonly Labels?: Readonly<Record<string, string>>;
  readonly ServiceID: ServiceId;
  /** 1 to n for replicated services, 0 to n-1 for replicated jobs, and 0 for global services. */
  readonly Slot: number;
  readonly NodeID?: NodeId;
  readonly Status: TaskStatus;
  readonly DesiredState: DesiredState;
  readonly NetworksAttachments?: readonly NetworkAttachment[];
  readonly GenericResources?: readonly GenericResource[];
  /** For jobs only: the job execution that the task belongs to. */
  readonly JobIteration?: { readonly Index: number };
  readonly Internal: TaskInternal;
}

/** Returns the task's internal fields after `state` is observed at store time `now`. Repeats change nothing. */
export function observedAt({ Status, Internal }: Task, state: TaskState, now: Instant): TaskInternal {
  if (state === Status.State) return Internal;
  return { ...Internal, ...(Status.State === 'running' && { RanSince: Internal.AppliedAt }), AppliedAt: now };
}

/** Returns the store time at which the task was first seen running, even if it has stopped, or `undefined` if never. */
export function runningSince({ Status, Internal }: Task): Instant | undefined {
  return Status.State === 'running' ? Internal.AppliedAt : Internal.RanSince;
}

/** Most tasks stop within seconds. The status mentions one that takes this long, even within its grace period. */
export const SLOW_STOP_MS = 60_000;

/** Reports whether a task is to stop, but may still have a process. */
export function isStopping({ DesiredState, Status: { State } }: Task): boolean {
  return (DesiredState === 'shutdown' || DesiredState === 'remove') && (State === 'starting' || State === 'running');
}

/** Returns the store time at which a task was created. `offsetMs` is needed if the task has only a timestamp. */
export function creationTime({ CreatedAt, Internal }: Task, offsetMs = 0): Instant {
  return Internal.CreatedAt ?? (parseInstant(CreatedAt) ?? 0) - offsetMs;
}

/** The status messages of tasks that ended because of their node. Nothing is wrong with such a task itself. */
export const interruptionMessages = {
  constraints: 'task rejected by constraint enforcer',
  reboot: 'the host restarted',
} as const;

/** The status message of a task that the leader replaced because its node could not start it. */
export const MOVED_MESSAGE = 'moved to another node because of a node condition';

/** Reports whether a task exited or failed to start, as opposed to being stopped, evicted or killed by a reboot. */
export function endedOnItsOwn({ Status }: Task): boolean {
  const { State } = Status;
  if (State !== 'complete' && State !== 'failed' && State !== 'rejected') return false;
  const reason = Status.Reason;
  return reason !== 'evicted' && reason !== 'host-restarted';
}

/** Returns the volume notice that a change to a task added, for events and the log. */
export function newVolumeNotice(before: Task | undefined, after: Task | undefined): VolumeNotice | undefined {
  const notice = after?.Internal.VolumeNotice;
  return notice === undefined || notice.Message === before?.Internal.VolumeNotice?.Message ? undefined : notice;
}

/** Labels that identify a task's container. As in Swarm, they override user labels with the same name. */
export const TASK_LABEL = 'com.docker.swarm.task';
/** Has the result of `signTask`. The log of a container with this label is kept after its removal. */
export const LOG_SIGNATURE_LABEL = 'ruche.log-signature';
export const TASK_ID_LABEL = 'com.docker.swarm.task.id';
export const TASK_NAME_LABEL = 'com.docker.swarm.task.name';
export const NODE_ID_LABEL = 'com.docker.swarm.node.id';
export const SERVICE_ID_LABEL = 'com.docker.swarm.service.id';
export const SERVICE_NAME_LABEL = 'com.docker.swarm.service.name';

/** Returns the ID of the task that owns a container with these labels. */
export function taskIdOf(labels: Readonly<Record<string, string>> | undefined): TaskId | undefined {
  // The agent wrote a task ID into this label.
  return labels?.[TASK_ID_LABEL] as TaskId | undefined;
}

/** Returns the exit code of a task whose container has run and exited. */
export function exitCodeOf({ Status: { State, ContainerStatus } }: Task): number | undefined {
  const hasExited = isTerminal(State) && State !== 'rejected' && State !== 'orphaned';
  return hasExited && ContainerStatus?.ContainerID ? (ContainerStatus.ExitCode ?? 0) : undefined;
}
