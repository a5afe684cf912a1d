import type { Static } from 'typebox';
import { agentJoin, agentOutput, agentSession } from './agent-methods.ts';
import { nothing, opaque, packed } from './codec.ts';
import { logOptions, logRecord, MAX_ROOT_CERTIFICATES } from './messages.ts';
import { callMethod, type Method, streamMethod } from './method.ts';
import { networkId, nodeId, taskId } from './model-schemas.ts';
import { bool, count, list, nonEmpty, object, text } from './schema.ts';

const KIB = 1024;
const MIB = 1024 * KIB;

/** Messages of consensus, from who opens it; their form is its own. They may be lost: what finds no room is dropped by `trySend`. */
export const raftMessages = streamMethod({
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
});

/** Those of its messages that carry pieces of snapshots. */
export const raftSnapshot: typeof raftMessages = { ...raftMessages, name: 'raft.snapshot', lane: 'bulk' };

const taskLogsRequest = object({ nodeId, taskId, options: logOptions });
export type TaskLogsRequest = Static<typeof taskLogsRequest>;

/** Streams the logs of a task whose node has its session with the called manager. */
export const taskLogs = streamMethod({
  name: 'task.logs',
  callers: ['manager'],
  lane: 'bulk',
  mostOpen: 1024,
  request: packed(taskLogsRequest),
  up: nothing,
  down: packed(object({ records: list(logRecord) })),
  limits: { windowBytes: 256 * KIB, messageBytes: 8 * MIB, queueBytes: 256 * KIB },
});

/** An image that no registry has, from the engine of a manager to a node that needs it for a task: an archive as `docker save` writes it. */
export const imageArchive = streamMethod({
  name: 'image.archive',
  callers: ['worker', 'manager'],
  lane: 'bulk',
  mostOpen: 16,
  request: packed(object({ image: nonEmpty })),
  up: nothing,
  down: opaque,
  limits: { windowBytes: MIB, messageBytes: MIB, queueBytes: MIB },
});

/** Whether a worker has an image of this id to give. */
export const imageHeld = callMethod({
  name: 'image.held',
  callers: ['manager'],
  lane: 'control',
  mostOpen: 64,
  request: imageArchive.request,
  answer: packed(object({ isHeld: bool })),
  timeoutMs: 5_000,
});

/** Its archive, of which the manager believes nothing. */
export const imageById: typeof imageArchive = { ...imageArchive, name: 'image.give', callers: ['manager'] };

/** A new certificate for the node that asks, in the role that it has now. All PEM. */
export const certificateRenew = callMethod({
  name: 'certificate.renew',
  // Also one that was off for longer than its certificate lived: the connection has proved its key.
  callers: ['worker', 'manager', 'expired'],
  lane: 'control',
  mostOpen: 1,
  request: packed(object({ request: nonEmpty })),
  answer: packed(object({ certificate: nonEmpty, rootCertificates: list(text, MAX_ROOT_CERTIFICATES) })),
  // It waits for a write of the leader.
  timeoutMs: 20_000,
});

/** Of one container in one network. */
const MAX_NAMES = 256;

const attachableNetwork = object({ id: networkId, name: nonEmpty, subnets: list(text) });
/** What a node needs to attach a standalone container to a cluster network. */
export type AttachableNetwork = Static<typeof attachableNetwork>;

/** A network on which a container may be started by hand, by its name or id; nothing where the cluster has none of that name. */
export const networkFind = callMethod({
  name: 'network.find',
  callers: ['worker', 'manager'],
  lane: 'control',
  mostOpen: 64,
  request: packed(object({ name: nonEmpty })),
  answer: packed(object({ found: list(attachableNetwork) })),
  timeoutMs: 10_000,
});

/** Addresses for a container of the node that asks, which is started by hand on a network. */
export const networkAttach = callMethod({
  name: 'network.attach',
  callers: ['worker', 'manager'],
  lane: 'control',
  mostOpen: 64,
  request: packed(object({ network: networkId, addresses: list(text, 2) })),
  answer: packed(object({ taskId, addresses: list(nonEmpty, 2) })),
  // As long as Swarm has for it.
  timeoutMs: 20_000,
});

const attachedContainer = object(
  {
    taskId,
    containerId: nonEmpty,
    /** The container's DNS names in this network. */
    names: list(nonEmpty, MAX_NAMES),
  },
  {
    /** The container's upstream DNS servers, if it has its own. */
    nameServers: list(text, MAX_NAMES),
  },
);
/** A standalone container and the task that represents it in a network. */
export type ContainerOfAttachment = Static<typeof attachedContainer>;

/** Of a container that runs by now, or is called otherwise. */
export const networkDescribe = callMethod({
  name: 'network.describe',
  callers: ['worker', 'manager'],
  lane: 'control',
  mostOpen: 64,
  request: packed(attachedContainer),
  answer: nothing,
  timeoutMs: 10_000,
});

/** The container has left the network. */
export const networkDetach = callMethod({
  name: 'network.detach',
  callers: ['worker', 'manager'],
  lane: 'control',
  mostOpen: 64,
  request: packed(object({ taskId })),
  answer: nothing,
  timeoutMs: 10_000,
});

/** Of a manager that leaves the swarm and can't write so itself: answered when the others go on without it. */
export const managerResign = callMethod({
  name: 'manager.resign',
  callers: ['manager', 'worker', 'expired'],
  lane: 'control',
  mostOpen: 1,
  request: nothing,
  answer: nothing,
  timeoutMs: 10_000,
});

/** Whether the node that asks is a manager, by all that was committed before it asked: none gives up its log on an older word. */
export const nodeRole = callMethod({
  name: 'node.role',
  callers: ['manager', 'worker', 'expired'],
  lane: 'control',
  mostOpen: 1,
  request: nothing,
  answer: packed(object({ isManager: bool })),
  // Time for an election.
  timeoutMs: 3_000,
});

const networksChange = object({ index: count, networks: list(networkId) });
/** Identifies the state of some networks at a Raft log index. */
export type NetworksChange = Static<typeof networksChange>;

/**
 * Answered when no node with its session there does without the change, or had some seconds for it; with the index of the newest entry that the
 * manager shows.
 */
export const networksKnown = callMethod({
  name: 'networks.known',
  callers: ['manager'],
  lane: 'control',
  // One for each turn in which tasks are told to stop; who finds no room asks again.
  mostOpen: 256,
  request: packed(networksChange),
  answer: packed(object({ index: count })),
  timeoutMs: 15_000,
});

/** To the machine that is connected as a node: a second one came as that node, and was refused. */
export const nodeTwin = callMethod({
  name: 'node.twin',
  callers: ['manager'],
  lane: 'control',
  mostOpen: 1,
  request: packed(object({ reason: text })),
  answer: nothing,
  timeoutMs: 5_000,
});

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
