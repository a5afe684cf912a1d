import type { NetworkId, NodeId, TaskId } from '../../model/index.ts';
import { agentJoin, agentOutput, agentSession } from './agent-methods.ts';
import { nothing, opaque, packed } from './codec.ts';
import type { LogOptions, LogRecord } from './logs.ts';
import type { CallMethod, Method, StreamMethod } from './method.ts';
import { bool, count, filledText, list, object, text } from './shape.ts';
import { logOptions, logRecord } from './shapes.ts';

const KIB = 1024;
const MIB = 1024 * KIB;

/** Messages of consensus, from who opens it; their form is its own. They may be lost: what finds no room is dropped by `trySend`. */
export const raftMessages: StreamMethod<undefined, Uint8Array, undefined> = {
  kind: 'stream',
  name: 'raft.messages',
  callers: ['manager'],
  lane: 'control',
  // One, and the one that takes its place.
  mostOpen: 2,
  request: nothing,
  up: opaque,
  down: nothing,
  // An entry has 1.5 MB at most, and a message may carry the last of a batch beside it.
  limits: { windowBytes: 4 * MIB, messageBytes: 4 * MIB, queueBytes: 8 * MIB },
};

/** Those of its messages that carry pieces of snapshots. */
export const raftSnapshot: typeof raftMessages = { ...raftMessages, name: 'raft.snapshot', lane: 'bulk' };

/** Output of a task whose node has its session with the manager that is asked. */
export interface TaskLogsRequest {
  readonly nodeId: NodeId;
  readonly taskId: TaskId;
  readonly options: LogOptions;
}

export const taskLogs: StreamMethod<TaskLogsRequest, undefined, { readonly records: readonly LogRecord[] }> = {
  kind: 'stream',
  name: 'task.logs',
  callers: ['manager'],
  lane: 'bulk',
  mostOpen: 1024,
  request: packed(object({ nodeId: filledText, taskId: filledText, options: logOptions })),
  up: nothing,
  down: packed(object({ records: list(logRecord) })),
  limits: { windowBytes: 256 * KIB, messageBytes: 8 * MIB, queueBytes: 256 * KIB },
};

/** An image that no registry has, from the engine of a manager to a node that needs it for a task: an archive as `docker save` writes it. */
export const imageArchive: StreamMethod<{ readonly image: string }, undefined, Uint8Array> = {
  kind: 'stream',
  name: 'image.archive',
  callers: ['worker', 'manager'],
  lane: 'bulk',
  mostOpen: 16,
  request: packed(object({ image: filledText })),
  up: nothing,
  down: opaque,
  limits: { windowBytes: MIB, messageBytes: MIB, queueBytes: MIB },
};

/** Whether a worker has an image of this id to give. */
export const imageHeld: CallMethod<{ readonly image: string }, { readonly isHeld: boolean }> = {
  kind: 'call',
  name: 'image.held',
  callers: ['manager'],
  lane: 'control',
  mostOpen: 64,
  request: imageArchive.request,
  answer: packed(object({ isHeld: bool })),
  timeoutMs: 5_000,
};

/** Its archive, of which the manager believes nothing. */
export const imageById: typeof imageArchive = { ...imageArchive, name: 'image.give', callers: ['manager'] };

/** A new certificate for the node that asks, in the role that it has now. All PEM. */
export const certificateRenew: CallMethod<
  { readonly request: string },
  { readonly certificate: string; readonly rootCertificates: readonly string[] }
> = {
  kind: 'call',
  name: 'certificate.renew',
  // Also one that was off for longer than its certificate lived: the connection has proved its key.
  callers: ['worker', 'manager', 'expired'],
  lane: 'control',
  mostOpen: 1,
  request: packed(object({ request: filledText })),
  answer: packed(object({ certificate: filledText, rootCertificates: list(text, 16) })),
  // It waits for a write of the leader.
  timeoutMs: 20_000,
};

/** Of one container in one network. */
const MAX_NAMES = 256;

/** A network of the cluster as a node needs it to put a container on it. */
export interface AttachableNetwork {
  readonly id: NetworkId;
  readonly name: string;
  readonly subnets: readonly string[];
}

/** A network on which a container may be started by hand, by its name or id; nothing where the cluster has none of that name. */
export const networkFind: CallMethod<{ readonly name: string }, { readonly found: readonly AttachableNetwork[] }> = {
  kind: 'call',
  name: 'network.find',
  callers: ['worker', 'manager'],
  lane: 'control',
  mostOpen: 64,
  request: packed(object({ name: filledText })),
  answer: packed(object({ found: list(object({ id: filledText, name: filledText, subnets: list(text) })) })),
  timeoutMs: 10_000,
};

/** Addresses for a container of the node that asks, which is started by hand on a network. */
export const networkAttach: CallMethod<
  { readonly network: NetworkId; readonly addresses: readonly string[] },
  { readonly taskId: TaskId; readonly addresses: readonly string[] }
> = {
  kind: 'call',
  name: 'network.attach',
  callers: ['worker', 'manager'],
  lane: 'control',
  mostOpen: 64,
  request: packed(object({ network: filledText, addresses: list(text, 2) })),
  answer: packed(object({ taskId: filledText, addresses: list(filledText, 2) })),
  // As long as Swarm has for it.
  timeoutMs: 20_000,
};

/** A container that was started by hand, and the task that stands for it in a network. */
export interface ContainerOfAttachment {
  readonly taskId: TaskId;
  readonly containerId: string;
  /** What others call it in this network. */
  readonly names: readonly string[];
  /** Whom its node asks for other names, where it was given any. */
  readonly nameServers?: readonly string[] | undefined;
}

/** Of a container that runs by now, or is called otherwise. */
export const networkDescribe: CallMethod<ContainerOfAttachment, undefined> = {
  kind: 'call',
  name: 'network.describe',
  callers: ['worker', 'manager'],
  lane: 'control',
  mostOpen: 64,
  request: packed(
    object(
      { taskId: filledText, containerId: filledText, names: list(filledText, MAX_NAMES) },
      { nameServers: list(text, MAX_NAMES) },
    ),
  ),
  answer: nothing,
  timeoutMs: 10_000,
};

/** The container has left the network. */
export const networkDetach: CallMethod<{ readonly taskId: TaskId }, undefined> = {
  kind: 'call',
  name: 'network.detach',
  callers: ['worker', 'manager'],
  lane: 'control',
  mostOpen: 64,
  request: packed(object({ taskId: filledText })),
  answer: nothing,
  timeoutMs: 10_000,
};

/** Of a manager that leaves the swarm and can't write so itself: answered when the others go on without it. */
export const managerResign: CallMethod<undefined, undefined> = {
  kind: 'call',
  name: 'manager.resign',
  callers: ['manager', 'worker', 'expired'],
  lane: 'control',
  mostOpen: 1,
  request: nothing,
  answer: nothing,
  timeoutMs: 10_000,
};

/** Whether the node that asks is a manager, by all that was committed before it asked: none gives up its log on an older word. */
export const nodeRole: CallMethod<undefined, { readonly isManager: boolean }> = {
  kind: 'call',
  name: 'node.role',
  callers: ['manager', 'worker', 'expired'],
  lane: 'control',
  mostOpen: 1,
  request: nothing,
  answer: packed(object({ isManager: bool })),
  // Time for an election.
  timeoutMs: 3_000,
};

/** What networks are as of an entry of the log. */
export interface NetworksChange {
  readonly index: number;
  readonly networks: readonly NetworkId[];
}

/**
 * Answered when no node with its session there does without the change, or had some seconds for it; with the index of the newest entry that the
 * manager shows.
 */
export const networksKnown: CallMethod<NetworksChange, { readonly index: number }> = {
  kind: 'call',
  name: 'networks.known',
  callers: ['manager'],
  lane: 'control',
  // One for each turn in which tasks are told to stop; who finds no room asks again.
  mostOpen: 256,
  request: packed(object({ index: count, networks: list(filledText) })),
  answer: packed(object({ index: count })),
  timeoutMs: 15_000,
};

/** To the machine that is connected as a node: a second one came as that node, and was refused. */
export const nodeTwin: CallMethod<{ readonly reason: string }, undefined> = {
  kind: 'call',
  name: 'node.twin',
  callers: ['manager'],
  lane: 'control',
  mostOpen: 1,
  request: packed(object({ reason: text })),
  answer: nothing,
  timeoutMs: 5_000,
};

/** Every method of the cluster: who may call it, where it travels, how much of it there may be. */
export const clusterMethods: readonly Method[] = [
  agentJoin,
  agentSession,
  agentOutput,
  certificateRenew,
  managerResign,
  nodeRole,
  nodeTwin,
  networksKnown,
  networkFind,
  networkAttach,
  networkDescribe,
  networkDetach,
  raftMessages,
  raftSnapshot,
  taskLogs,
  imageArchive,
  imageHeld,
  imageById,
];
