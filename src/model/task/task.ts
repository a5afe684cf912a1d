import type { Instant } from '../../base/index.ts';
import type { ContainerId, NetworkId, NodeId, ServiceId, TaskId } from '../ids.ts';
import type { InternalMeta, Meta, Timestamp } from '../meta.ts';
import type { NetworkAttachment } from '../network/network.ts';
import type { GenericResource, PortConfig } from '../service/service-spec.ts';
import type { DesiredState, TaskState } from './states.ts';

export interface ContainerStatus {
  readonly ContainerID: ContainerId;
  readonly PID?: number;
  readonly ExitCode?: number;
}

export interface TaskStatus {
  /** When the observer saw it, by its own clock. */
  readonly Timestamp: Timestamp;
  readonly State: TaskState;
  /** Why the task is where it is; never empty. */
  readonly Message: string;
  readonly Err?: string;
  readonly ContainerStatus?: ContainerStatus;
  readonly PortStatus?: { readonly Ports?: readonly PortConfig[] };
  /** It still runs, and is being stopped because its health check failed: it takes no new connections. Ours, and not shown. */
  readonly IsFailing?: true;
}

/** Whose tasks are containers that were started by hand. */
export const NO_SERVICE = '' as ServiceId; // brands that there is none

/** What a container that was started by hand is to have. */
export interface TaskAttachment {
  readonly Network: NetworkId;
  /** Empty until it runs. */
  readonly ContainerID: string;
  /** What others call it there: its own name first. */
  readonly Names?: readonly string[];
  /** Whom its node asks for all names that are none of its networks, where it was given any. */
  readonly NameServers?: readonly string[];
  /** Those that it asks for; of other families, any. */
  readonly Addresses?: readonly string[];
}

export interface TaskInternal extends InternalMeta {
  /** With ServiceID: the key of the task's template. */
  readonly SpecVersion: number;
  /** Store time when the observed state was reached: later news of the same state leave it. Agents' clocks do not decide. */
  readonly AppliedAt: Instant;
  /** Of one that ran and does no more: store time when it began to. */
  readonly RanSince?: Instant;
  /** A replacement held at desired `ready`: not started before this store time … */
  readonly StartAt?: Instant;
  /** … nor before this older task of the slot has ended, … */
  readonly StartAfter?: TaskId;
  /** … but no later than this store time. */
  readonly StartBy?: Instant;
  /** A task of a replicated job: its slots are numbered from 0, so that its number alone does not tell it from a global service's. */
  readonly HasSlot?: true;
  /** It leaves its drained node once another task of the slot runs, and no later than this store time. */
  readonly LeaveBy?: Instant;
  /** It is a container that somebody started by hand, on one network, and of no service. */
  readonly Attachment?: TaskAttachment;
  /** Created by a roll-out, not by scaling or a restart: its failure counts for the roll-out of the service's version that it is younger than. */
  readonly ByUpdate?: true;
}

/** One attempt to run a slot's container. Its spec is `templates[ServiceID, Internal.SpecVersion]`. */
export interface Task extends Meta {
  readonly ID: TaskId;
  readonly Name?: string;
  readonly Labels?: Readonly<Record<string, string>>;
  readonly ServiceID: ServiceId;
  /** 1 … n in replicated services, 0 … n-1 in replicated jobs; 0 in global ones, whose slot is the node. */
  readonly Slot: number;
  readonly NodeID?: NodeId;
  readonly Status: TaskStatus;
  readonly DesiredState: DesiredState;
  readonly NetworksAttachments?: readonly NetworkAttachment[];
  readonly GenericResources?: readonly GenericResource[];
  /** Of jobs only: the run that it belongs to. */
  readonly JobIteration?: { readonly Index: number };
  readonly Internal: TaskInternal;
}

/** The internal part of a task that is observed in this state at this store time. News of the state that it is in does not make it younger. */
export function observedAt({ Status, Internal }: Task, state: TaskState, now: Instant): TaskInternal {
  if (state === Status.State) return Internal;
  return { ...Internal, ...(Status.State === 'running' && { RanSince: Internal.AppliedAt }), AppliedAt: now };
}

/** Store time when a task was first seen running, whether it still does or not; `undefined` where it never was. */
export function runningSince({ Status, Internal }: Task): Instant | undefined {
  return Status.State === 'running' ? Internal.AppliedAt : Internal.RanSince;
}

/** Labels by which a task's container is found again. They override a user's of the same name, as in Swarm. */
export const TASK_LABEL = 'com.docker.swarm.task';
export const TASK_ID_LABEL = 'com.docker.swarm.task.id';
export const TASK_NAME_LABEL = 'com.docker.swarm.task.name';
export const NODE_ID_LABEL = 'com.docker.swarm.node.id';
export const SERVICE_ID_LABEL = 'com.docker.swarm.service.id';
export const SERVICE_NAME_LABEL = 'com.docker.swarm.service.name';

/** The task of a container with these labels. */
export function taskIdOf(labels: Readonly<Record<string, string>> | undefined): TaskId | undefined {
  // Brands the id that an agent wrote into the label.
  return labels?.[TASK_ID_LABEL] as TaskId | undefined;
}
