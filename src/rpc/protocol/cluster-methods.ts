import type { Static } from 'typebox';
import { MAX_USAGE_SAMPLES, parseAddress, usageSteps } from '../../model/index.ts';
import { agentJoin, agentOutput, agentSession } from './agent-methods.ts';
import { nothing, opaque, packed } from './codec.ts';
import { logOptions, logRecord, MAX_ROOT_CERTIFICATES } from './messages.ts';
import { callMethod, type Method, streamMethod } from './method.ts';
import { imageDigest, ipAddress, networkId, nodeId, taskId } from './model-schemas.ts';
import { bool, count, formatted, identifier, list, nonEmpty, object, oneOf, text } from './schema.ts';
import { displayLine, pemText } from './untrusted-text.ts';

const KIB = 1024;
const MIB = 1024 * KIB;

/** Raft messages, encoded by the replication layer. They are dropped when the queue is full. */
export const raftMessages = streamMethod({
  name: 'raft.messages',
  callers: ['manager'],
  channel: 'control',
  // A stream and its replacement.
  maxConcurrent: 2,
  request: nothing,
  up: opaque,
  down: nothing,
  // An entry is at most 1.5 MB, and a message may carry one in addition to an almost full batch.
  limits: { windowBytes: 4 * MIB, messageBytes: 4 * MIB, queueBytes: 8 * MIB },
});

/** Raft messages that carry snapshot chunks. */
export const raftSnapshot: typeof raftMessages = { ...raftMessages, name: 'raft.snapshot', channel: 'bulk' };

const taskLogsRequest = object({ nodeId, taskId, options: logOptions });
export type TaskLogsRequest = Static<typeof taskLogsRequest>;

/** Streams the logs of a task whose node has its session with the called manager. */
export const taskLogs = streamMethod({
  name: 'task.logs',
  callers: ['manager'],
  channel: 'bulk',
  maxConcurrent: 1024,
  request: packed(taskLogsRequest),
  up: nothing,
  down: packed(object({ records: list(logRecord) })),
  limits: { windowBytes: 256 * KIB, messageBytes: 8 * MIB, queueBytes: 256 * KIB },
});

/** Carries one HTTP connection to the API of a node, which is the called node or a worker that it relays to. */
export const apiTunnel = streamMethod({
  name: 'api.tunnel',
  callers: ['manager'],
  channel: 'bulk',
  maxConcurrent: 1024,
  request: packed(object({ nodeId })),
  up: opaque,
  down: opaque,
  limits: { windowBytes: MIB, messageBytes: 64 * KIB, queueBytes: 256 * KIB },
});

/** Carries one HTTP connection from a node's read-only socket to a manager, which serves only discovery data on it. */
export const apiViewer = streamMethod({
  name: 'api.viewer',
  callers: ['worker', 'manager'],
  channel: 'bulk',
  maxConcurrent: 64,
  request: nothing,
  up: opaque,
  down: opaque,
  limits: { windowBytes: 256 * KIB, messageBytes: 64 * KIB, queueBytes: 256 * KIB },
});

/** Docker's limit. */
const MAX_LAYERS = 127;

/** Returns the sizes of the blobs of the image with this ID, as soon as the called manager has a copy of it. */
export const imageSizes = callMethod({
  name: 'image.sizes',
  callers: ['worker', 'manager'],
  channel: 'bulk',
  maxConcurrent: 64,
  request: packed(object({ image: imageDigest })),
  response: packed(object({ configBytes: count, layerBytes: list(count, MAX_LAYERS) })),
  // The manager may have to get many gigabytes first.
  timeoutMs: 1_800_000,
});

/**
 * Streams the configuration or an uncompressed layer of an image from the called manager's copy. The manager may compress
 * each message. See `distribution/adaptive-compression.ts`.
 */
export const imageChunks = streamMethod({
  name: 'image.chunks',
  callers: ['worker', 'manager'],
  channel: 'bulk',
  maxConcurrent: 8,
  request: packed(object({ image: imageDigest, digest: imageDigest })),
  up: nothing,
  down: opaque,
  limits: { windowBytes: MIB, messageBytes: MIB, queueBytes: MIB },
});

/** Returns the cluster's credentials for the registry of a task on the calling node, as an X-Registry-Auth value. */
export const registryCredentials = callMethod({
  name: 'registry.credentials',
  callers: ['worker', 'manager'],
  channel: 'control',
  maxConcurrent: 64,
  request: packed(object({ taskId })),
  response: packed(object({}, { registryAuth: text })),
  timeoutMs: 10_000,
});

/** Streams a whole image from a manager to a node, in `docker save` format. */
export const imageArchive = streamMethod({
  name: 'image.archive',
  callers: ['worker', 'manager'],
  channel: 'bulk',
  maxConcurrent: 16,
  request: packed(object({ image: displayLine })),
  up: nothing,
  down: opaque,
  limits: { windowBytes: MIB, messageBytes: MIB, queueBytes: MIB },
});

/** Checks whether a worker has the image with this ID. */
export const imageExists = callMethod({
  name: 'image.exists',
  callers: ['manager'],
  channel: 'control',
  maxConcurrent: 64,
  request: imageArchive.request,
  response: packed(object({ exists: bool })),
  timeoutMs: 5_000,
});

/** Checks whether a service needs an image with one of these references, now or for a rollback. */
export const imageNeeded = callMethod({
  name: 'image.needed',
  callers: ['worker', 'manager'],
  channel: 'control',
  maxConcurrent: 2,
  request: packed(object({ references: list(displayLine, 128) }, { isLowOnSpace: bool })),
  response: packed(object({ isNeeded: bool })),
  timeoutMs: 10_000,
});

/** Returns the disk budgets of those stacks that are previews. A node deletes the data of no other stack. */
export const previewBudgets = callMethod({
  name: 'preview.budgets',
  callers: ['worker', 'manager'],
  channel: 'control',
  maxConcurrent: 2,
  request: packed(object({ stacks: list(identifier(), 500) })),
  response: packed(object({ previews: list(object({ stack: identifier(), budgetBytes: count }), 500) })),
  timeoutMs: 5_000,
});

/** Removes a preview whose data the caller deletes to free disk space. It does nothing if the removal has begun. */
export const previewEvict = callMethod({
  name: 'preview.evict',
  callers: ['worker', 'manager'],
  channel: 'control',
  maxConcurrent: 2,
  request: packed(object({ stack: identifier() })),
  response: nothing,
  timeoutMs: 10_000,
});

/** Returns the image that has a tag on a manager. `taggedAt` is a wall-clock time in milliseconds. */
export const imageDescribe = callMethod({
  name: 'image.describe',
  callers: ['manager'],
  channel: 'control',
  maxConcurrent: 256,
  request: packed(object({ image: displayLine })),
  response: packed(
    object(
      {},
      { found: object({ id: imageDigest, architecture: displayLine, taggedAt: count, followsRegistry: bool }) },
    ),
  ),
  timeoutMs: 10_000,
});

/** Looks up the digest of a tag in its registry, from the network of another manager. */
export const imageResolve = callMethod({
  name: 'image.resolve',
  callers: ['manager'],
  channel: 'control',
  maxConcurrent: 256,
  request: packed(object({ image: displayLine }, { credentials: object({ RegistryAuth: text }) })),
  response: packed(object({ digest: imageDigest })),
  timeoutMs: 60_000,
});

/** Fetches an image archive from a worker. The manager treats the archive as untrusted. */
export const imageFetch: typeof imageArchive = { ...imageArchive, name: 'image.fetch', callers: ['manager'] };

/** Issues a new certificate for the calling node in its current role. All values are in PEM format. */
export const certificateRenew = callMethod({
  name: 'certificate.renew',
  // A node whose certificate expired while it was offline may renew, because the handshake proved it has the key.
  callers: ['worker', 'manager', 'expired'],
  channel: 'control',
  maxConcurrent: 1,
  request: packed(object({ request: pemText })),
  response: packed(object({ certificate: nonEmpty, rootCertificates: list(text, MAX_ROOT_CERTIFICATES) })),
  // The call waits for a write through the leader.
  timeoutMs: 20_000,
});

/** The limit per container and network. */
const MAX_NAMES = 256;

/** Docker accepts any text as an alias. The length is that of a DNS name, because every node in the network stores it. */
const dnsName = { ...displayLine, minLength: 1, maxLength: 255 };
/** A link-local server has a zone, as in `fe80::1%eth0`. */
const nameServer = formatted(
  'an IP address',
  (value) => parseAddress(value.replace(/%[\w.-]{1,15}$/, '')) !== undefined,
);

const attachableNetwork = object({ id: networkId, name: nonEmpty, subnets: list(text) });
/** What a node needs to attach a standalone container to a cluster network. */
export type AttachableNetwork = Static<typeof attachableNetwork>;

/** Finds an attachable network by name or ID. The result is empty if the cluster has no such network. */
export const networkFind = callMethod({
  name: 'network.find',
  callers: ['worker', 'manager'],
  channel: 'control',
  maxConcurrent: 64,
  request: packed(object({ name: displayLine })),
  response: packed(object({ found: list(attachableNetwork) })),
  timeoutMs: 10_000,
});

/** Allocates addresses in a network for a standalone container on the calling node. */
export const networkAttach = callMethod({
  name: 'network.attach',
  callers: ['worker', 'manager'],
  channel: 'control',
  maxConcurrent: 64,
  request: packed(object({ network: networkId, addresses: list(ipAddress, 2) })),
  response: packed(object({ taskId, addresses: list(nonEmpty, 2) })),
  // The same timeout as in Docker Swarm.
  timeoutMs: 20_000,
});

const attachedContainer = object(
  {
    taskId,
    containerId: identifier(),
    /** The container's DNS names in this network. */
    names: list(dnsName, MAX_NAMES),
  },
  {
    /** The container's upstream DNS servers, if it has its own. */
    nameServers: list(nameServer, MAX_NAMES),
  },
);
/** A standalone container and the task that represents it in a network. */
export type AttachedContainer = Static<typeof attachedContainer>;

/** Reports that an attached container has started or has been renamed. */
export const networkDescribe = callMethod({
  name: 'network.describe',
  callers: ['worker', 'manager'],
  channel: 'control',
  maxConcurrent: 64,
  request: packed(attachedContainer),
  response: nothing,
  timeoutMs: 10_000,
});

/** Reports that a container has left the network. */
export const networkDetach = callMethod({
  name: 'network.detach',
  callers: ['worker', 'manager'],
  channel: 'control',
  maxConcurrent: 64,
  request: packed(object({ taskId })),
  response: nothing,
  timeoutMs: 10_000,
});

/**
 * Removes the calling manager, which is leaving the swarm and cannot commit that change itself. Responds once the other
 * managers no longer depend on it.
 */
export const managerResign = callMethod({
  name: 'manager.resign',
  callers: ['manager', 'worker', 'expired'],
  channel: 'control',
  maxConcurrent: 1,
  request: nothing,
  response: nothing,
  timeoutMs: 10_000,
});

/** Records that the caller leaves the swarm and stops its tasks, as the message `leaving` does within a session. */
export const nodeLeave = callMethod({
  name: 'node.leave',
  callers: ['manager', 'worker'],
  channel: 'control',
  maxConcurrent: 1,
  request: nothing,
  response: nothing,
  timeoutMs: 3_000,
});

/** Returns whether the caller is a manager. It is linearizable, so stale data never causes a log to be deleted. */
export const nodeRole = callMethod({
  name: 'node.role',
  callers: ['manager', 'worker', 'expired'],
  channel: 'control',
  maxConcurrent: 1,
  request: nothing,
  response: packed(object({ isManager: bool })),
  // Long enough for a leader election.
  timeoutMs: 3_000,
});

/** Returns whether another node is a manager, according to the called manager's own state. It needs no leader. */
export const managerVerify = callMethod({
  name: 'manager.verify',
  callers: ['manager', 'worker', 'expired'],
  channel: 'control',
  maxConcurrent: 4,
  request: packed(object({ nodeId })),
  response: nodeRole.response,
  // The agent's deadline for connecting includes this time.
  timeoutMs: 2_500,
});

/** Returns whether the standbys of the caller, whose host is shutting down, have taken over. It is linearizable. */
export const nodeHandover = callMethod({
  name: 'node.handover',
  callers: ['manager', 'worker'],
  channel: 'control',
  maxConcurrent: 1,
  request: nothing,
  response: packed(object({ state: oneOf('done', 'moving', 'blocked'), message: displayLine })),
  timeoutMs: 3_000,
});

/** Has a manager compare the caller's volumes with the copies on their standbys. The response is an `AncestryProof`. */
export const nodeAncestry = callMethod({
  name: 'node.ancestry',
  callers: ['manager', 'worker'],
  channel: 'control',
  maxConcurrent: 1,
  request: nothing,
  response: packed(
    object({ isComplete: bool }, { supersededIds: list(identifier()), unprovenIds: list(identifier()) }),
  ),
  // A task waits for the response.
  timeoutMs: 5_000,
});

const networksChange = object({ index: count, networks: list(networkId) });
/** Identifies the state of some networks at a Raft log index. */
export type NetworksChange = Static<typeof networksChange>;

/**
 * Waits until every node with a session on the called manager has applied the change or has timed out, which takes at
 * most 28 seconds. Responds with the manager's latest applied index.
 */
export const networksSync = callMethod({
  name: 'networks.sync',
  callers: ['manager'],
  channel: 'control',
  // There is one call for each batch of tasks to stop. A caller that exceeds the limit retries.
  maxConcurrent: 512,
  request: packed(networksChange),
  response: packed(object({ index: count })),
  timeoutMs: 30_000,
});

const loadReport = object(
  {
    /** The sum of the manager's recent delays, in milliseconds. */
    delayMs: count,
    /** The nodes whose registration the manager has deferred. */
    deferredNodes: count,
    sessions: count,
    /** Whether the manager accepts sessions. */
    isAccepting: bool,
  },
  {
    /** The share of the manager's heap limit that is in use. */
    heapPercent: count,
  },
);
/** How busy a manager is. */
export type LoadReport = Static<typeof loadReport>;

export const managerLoad = callMethod({
  name: 'manager.load',
  callers: ['manager'],
  channel: 'control',
  maxConcurrent: 4,
  request: nothing,
  response: packed(loadReport),
  timeoutMs: 15_000,
});

/** Notifies a connected node that a second host tried to connect with its identity and was rejected. */
export const nodeDuplicate = callMethod({
  name: 'node.duplicate',
  callers: ['manager'],
  channel: 'control',
  maxConcurrent: 1,
  request: packed(object({ reason: text })),
  response: nothing,
  timeoutMs: 5_000,
});

/** More tasks would not fit in the size limit of a report. */
const MAX_USAGE_ENTRIES = 20_000;
const usagePoint = { age: { ...count, maximum: MAX_USAGE_SAMPLES }, values: list(count, 16) };
const usageStep = { stepMs: oneOf<readonly number[]>(...usageSteps) };

/**
 * Returns the resource usage of the called node, or of a worker that has its session with the called manager. It is a
 * stream of one message, because the report of a busy node exceeds the size limit of a call.
 */
export const usageQuery = streamMethod({
  name: 'usage.query',
  callers: ['manager'],
  // Reports are small, and a bulk connection to every node would cost a TLS handshake each.
  channel: 'control',
  maxConcurrent: 1024,
  request: packed(
    object({
      nodeId,
      query: object(
        { kind: oneOf('summary', 'node', 'service', 'task'), id: text, maxAge: count, origin: count },
        usageStep,
      ),
      /** The time by the clock that `origin` refers to. */
      sentAt: count,
    }),
  ),
  up: nothing,
  down: packed(
    object(
      {
        points: list(object(usagePoint, { slots: list(count, 16) }), MAX_USAGE_SAMPLES),
        latest: list(object({ ...usagePoint, id: identifier() }), MAX_USAGE_ENTRIES),
      },
      usageStep,
    ),
  ),
  limits: { windowBytes: 256 * KIB, messageBytes: MIB, queueBytes: MIB },
});

/** All RPC methods of the cluster, with their allowed callers, channels and limits. */
export const clusterMethods: readonly Method[] = [
  agentJoin,
  agentSession,
  agentOutput,
  certificateRenew,
  managerResign,
  managerVerify,
  nodeRole,
  nodeHandover,
  nodeAncestry,
  nodeLeave,
  nodeDuplicate,
  usageQuery,
  networksSync,
  managerLoad,
  networkFind,
  networkAttach,
  networkDescribe,
  networkDetach,
  raftMessages,
  raftSnapshot,
  taskLogs,
  apiTunnel,
  apiViewer,
  imageSizes,
  imageChunks,
  registryCredentials,
  imageArchive,
  imageDescribe,
  imageExists,
  imageFetch,
  imageNeeded,
  imageResolve,
  previewBudgets,
  previewEvict,
];
