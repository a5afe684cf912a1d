// The messages between agents and managers. To add one, see docs/checklists/new-message.md.
import type { Static, TSchema } from 'typebox';
import { type ExpectedVolume, equalCanonical, type GenericResource } from '../../model/index.ts';
import {
  endpointRecord,
  ipAddress,
  networkId,
  nodeDescription,
  nodeId,
  payload,
  releaseCheck,
  serviceId,
  taskId,
  taskStatus,
  taskTemplate,
  timestamp,
} from './model-schemas.ts';
import {
  bool,
  bytes,
  count,
  type Flatten,
  formatted,
  identifier,
  list,
  nonEmpty,
  object,
  oneOf,
  plainObject,
  text,
} from './schema.ts';
import { displayLine, pemText } from './untrusted-text.ts';

export const MAX_ROOT_CERTIFICATES = 16;
/** Maximum statuses per batch. A full batch fits in one message even with the longest error messages. */
export const MAX_BATCH_STATUSES = 1024;
/** An agent sends at most 1,024 records in a batch. */
const MAX_BATCH_RECORDS = 8192;

const fence = object({ epoch: count, term: count, index: count });
/** A position in the cluster's history. An agent rejects anything computed at an older position than it has applied. */
export type Fence = Static<typeof fence>;

const assignedTask = object(
  {
    ID: taskId,
    ServiceID: serviceId,
    Slot: count,
    NodeID: nodeId,
    SpecVersion: count,
    DesiredState: oneOf('ready', 'running', 'complete', 'shutdown', 'remove'),
    /** The status in the store. Once the agent has a status of its own, that one is authoritative. */
    Status: taskStatus,
  },
  {
    NetworksAttachments: list(object({ Network: networkId, Addresses: list(text) })),
    GenericResources: list(plainObject<GenericResource>()),
    /** Set on the tasks of replicated jobs, whose slots start at 0. */
    HasSlot: bool,
    /** The required data of the task. */
    Volumes: list(plainObject<ExpectedVolume>()),
    /** The hostname that the replica keeps with its data. */
    Hostname: text,
    /** Set if the leader has given the task a lease, although its service has no label for that. */
    LeaseGrant: text,
    /** Set if the task's service has a standby, although its template has no label for that. */
    HasStandby: bool,
    /** Set if the task must not reach a cloud's metadata service. */
    BlocksMetadata: bool,
    /** Set if the task's host-mode ports must refuse IPv6 clients. */
    BlocksIpv6Clients: bool,
    /** Set in the rehearsal of a recovery, whose tasks have real secrets, and must not connect to anything outside the cluster. */
    BlocksOutbound: bool,
    /** The result of `signTask`, for a task that may still get a container. */
    LogSignature: text,
    /** What the task must do before it is first ready. */
    ReleaseCheck: releaseCheck,
    /** Set on a stopping task in a very large cluster. The managers may take this much longer to confirm its drain. */
    ExtraDrainMs: count,
  },
);
/** The fields of a task that its node needs to run it. */
export type AssignedTask = Static<typeof assignedTask>;

/** Whether two assignments require the same from a node. The status is ignored, because the node reported it. */
export function isSameAssignment(a: AssignedTask, b: AssignedTask): boolean {
  return (
    a.DesiredState === b.DesiredState &&
    a.SpecVersion === b.SpecVersion &&
    a.ServiceID === b.ServiceID &&
    a.Slot === b.Slot &&
    a.LeaseGrant === b.LeaseGrant &&
    a.HasStandby === b.HasStandby &&
    a.BlocksMetadata === b.BlocksMetadata &&
    a.BlocksOutbound === b.BlocksOutbound &&
    a.BlocksIpv6Clients === b.BlocksIpv6Clients &&
    equalCanonical(a.NetworksAttachments, b.NetworksAttachments) &&
    equalCanonical(a.GenericResources, b.GenericResources) &&
    equalCanonical(a.ReleaseCheck, b.ReleaseCheck)
  );
}

/** Keeps the digests of a node below 40 kB. The groups beyond the limit are sent in full. */
export const MAX_RECORD_DIGESTS = 512;

const recordGroupFields = { Network: networkId, Kind: oneOf('service', 'task', 'node') };
const recordGroup = object(recordGroupFields);
/** The endpoint records of one kind on one network. */
export type RecordGroup = Static<typeof recordGroup>;

const recordDigest = object({ ...recordGroupFields, digest: count });
/** Identifies the content of a group of records. `digestRecords` computes it. */
export type RecordDigest = Static<typeof recordDigest>;

const assignments = object(
  {
    kind: oneOf('complete', 'incremental'),
    fence,
    tasks: list(assignedTask),
    /** Tasks that are no longer assigned. The agent stops them and removes their containers. */
    removedTasks: list(taskId),
    /** The templates of `tasks` that have not been sent in this session yet. */
    templates: list(taskTemplate),
    removedTemplates: list(nonEmpty),
  },
  {
    /**
     * Incremental only: the fence that the change builds on. An agent at a different fence requests a complete set. If
     * a change is split across messages, this equals `fence` in all but the last one.
     */
    appliesTo: fence,
    /** Complete only: numbers the complete sets of a session, from 1. The agent ignores chunks of an older set. */
    set: count,
    /**
     * Complete only: present if the set is split across messages. Chunks are numbered from 1, arrive in order and share
     * one fence. The agent may apply each chunk immediately. After the last one, it removes the tasks that no chunk
     * listed.
     */
    chunk: object({ number: count, isLast: bool }),
    /** Secrets and configs. Each is sent before the first task that needs it. */
    payloads: list(payload),
    /** The IDs of secrets and configs that no task needs anymore. */
    removedPayloads: list(nonEmpty),
    /** New or changed records of the networks that the node is attached to. `message-codec.ts` encodes them. */
    records: list(endpointRecord),
    /** The keys of removed records. Removing a network also removes all of its records. */
    removedRecords: list(nonEmpty),
    /**
     * Only in the last chunk of a session's first set, and only for groups in the agent's `recordDigests`. The set
     * contains just the changes to these groups, so the agent keeps their other records.
     */
    keptRecords: list(recordGroup),
  },
);
/** What a node should run. A `complete` set replaces all assignments, and an `incremental` one changes them. */
export type Assignments = Static<typeof assignments>;

export const logOptions = object(
  {
    stdout: bool,
    stderr: bool,
    /** Keeps streaming until the task's container exits. */
    follow: bool,
  },
  {
    /** RFC 3339, or fractional seconds since the epoch. */
    since: text,
    until: text,
    /** Limits the output to this many of the most recent records. */
    tail: count,
  },
);
/** Selects part of a task's logs. */
export type LogOptions = Static<typeof logOptions>;

/** The docker CLI stops reading all logs of a service if one line has attributes that it cannot parse. */
const logAttributes = formatted('URL-encoded attributes', (value) =>
  value.split(',').every((pair) => /^[^=]*=/.test(pair) && !/[^!-~]|%(?![0-9a-f]{2})/i.test(pair)),
);

export const logRecord = object(
  {
    stream: oneOf('stdout', 'stderr'),
    /** RFC 3339 with nanoseconds. */
    at: timestamp,
    bytes,
  },
  {
    /** The log driver's attributes, as URL-encoded `name=value` pairs that are separated by commas. */
    attributes: logAttributes,
  },
);
/** One line of a task's logs, or part of a long line. */
export type LogRecord = Static<typeof logRecord>;

const remoteManager = object({ nodeId, address: text });
/** A manager and the `host:port` at which agents reach it. */
export type RemoteManager = Static<typeof remoteManager>;

const level = object({ featureLevel: count }, { featureVersion: text });
/** The cluster's `FeatureLevel` and `FeatureVersion`. */
export type ClusterLevel = Static<typeof level>;

const trust = object(
  { rootCertificates: list(text, MAX_ROOT_CERTIFICATES) },
  {
    /** `TLSInfo.CertIssuerPublicKey` of the current CA. A node whose certificate has another issuer must renew it. */
    desiredIssuer: text,
  },
);
/** The root certificates, in PEM format, that a node must trust. */
export type Trust = Static<typeof trust>;

const retry = object({ manager: nodeId, afterMs: count });
/** Where and when an agent should open its next session. */
export type SessionRetry = Static<typeof retry>;

/** Present while managers are behind. The agent waits this much longer for them. */
const extraTimeoutMs = count;

const managers = list(remoteManager);
const role = oneOf('worker', 'manager');
const version = oneOf(1);
const sessionId = identifier();

/** The union of the messages in a table. Each key of the table is the `kind` of one message. */
export type MessageOf<Table extends Readonly<Record<string, TSchema>>> = {
  [Kind in keyof Table]: Flatten<{ readonly kind: Kind } & Static<Table[Kind]>>;
}[keyof Table];

/** Messages from an agent to a manager. A connection starts with `openSession`, or with `trustRequest` and `join`. */
export const agentMessageSchemas = {
  /** Requests the root certificate, so that the node can verify the manager before it sends the join token. */
  trustRequest: object({ version }),
  join: object(
    {
      version,
      token: displayLine,
      /** A PKCS #10 certificate signing request in PEM format. */
      request: pemText,
      availability: oneOf('active', 'pause', 'drain'),
      description: nodeDescription,
    },
    {
      /** The node's advertised address, without a port. By default the manager detects it. */
      address: ipAddress,
      /** The reason why the node could not currently accept connections as a manager. */
      listenProblem: displayLine,
      /** The address for overlay traffic, if it is not the advertised one. */
      dataPathAddress: ipAddress,
      /** Set once the node has passed the `portProbe` of a rejection, to the path MTU that it has measured, in bytes. */
      probedMtu: count,
    },
  ),
  openSession: object(
    { version, nodeId, description: nodeDescription, bootId: displayLine },
    {
      /** The node's advertised address, without a port. Defaults to the connection's source address. */
      address: ipAddress,
      /** The fence of the assignments that the agent already has. */
      appliedFence: fence,
      /** The endpoint records that the agent already has. */
      recordDigests: list(recordDigest, MAX_RECORD_DIGESTS),
      /** It is always set. Without it, a manager of the previous release sends records in another encoding. */
      readsCompactRecords: bool,
    },
  ),
  /** `sentAt` requests a lease for exclusive tasks. It is in milliseconds on the node's own clock. */
  heartbeat: object({ sessionId }, { sentAt: count }),
  /** The daemon is stopping. Its tasks keep running, and the node gets a longer grace period than a silent one. */
  stopping: object({ sessionId }),
  /** The node is leaving the swarm. The manager closes the session when its tasks no longer receive new connections. */
  leaving: object({ sessionId }),
  description: object({ sessionId, description: nodeDescription }),
  /** The assignments up to this fence are durable, and their networks are programmed into the kernel. */
  applied: object({ sessionId, fence }),
  /** Requests a complete set. Requests are numbered from 1 in each session, and the manager responds to each once. */
  needComplete: object({ sessionId, request: count }),
  /** Batches are numbered from 1 in each session and acknowledged by number. */
  statuses: object({
    sessionId,
    batch: count,
    statuses: list(object({ taskId, status: taskStatus }), MAX_BATCH_STATUSES),
  }),
  /** One batch of the logs that `openLogs` requested. It uses one batch of credit. */
  logs: object({ sessionId, stream: count, records: list(logRecord, MAX_BATCH_RECORDS) }),
  /** Ends a log stream. `error` is set if the logs are incomplete. */
  logsEnded: object({ sessionId, stream: count }, { error: displayLine }),
};
export type AgentMessage = MessageOf<typeof agentMessageSchemas>;

/** Messages from a manager to an agent. Certificates are in PEM format. */
export const managerMessageSchemas = {
  trust: object({ version, rootCertificate: text }),
  /** The node has joined. It opens its session on a new connection. */
  joined: object(
    {
      nodeId,
      /** The address that the cluster recorded for the node, without a port. */
      address: text,
      /** The node's certificate, followed by any intermediates. */
      certificate: nonEmpty,
      rootCertificates: list(nonEmpty, MAX_ROOT_CERTIFICATES),
      managers,
    },
    { epoch: count },
  ),
  /** The join failed, either because the token is invalid or for the reason in `text`. */
  joinRejected: object(
    { reason: oneOf('token', 'ca', 'other'), text },
    {
      /** An encrypted cluster asks the node to test the WireGuard ports with the manager at `address`, and then to try again. */
      portProbe: object({ id: identifier(), dataPathPort: count, address: ipAddress }),
    },
  ),
  session: object(
    { version, sessionId, heartbeatPeriodMs: count },
    {
      /** The epoch of the manager's state. A node that has seen a later epoch ignores this manager. */
      epoch: count,
      /** All managers. Absent if the sender only knows itself. */
      managers,
      role,
      trust,
      level,
      extraTimeoutMs,
    },
  ),
  /** Updates the cluster information that `session` carried. */
  cluster: object({ managers, role }, { trust, level }),
  /**
   * `lease` has the heartbeat's time, and how long ago a quorum last confirmed that the node is not down. It renews the
   * leases of all tasks except those in `revoked`.
   */
  heartbeatAck: object(
    { heartbeatPeriodMs: count },
    { lease: object({ sentAt: count, confirmedAgoMs: count }, { revoked: list(taskId) }), extraTimeoutMs },
  ),
  assignments: object(
    { assignments },
    {
      /** Set if the manager may hold back the next endpoint changes for this long. */
      broadcastPauseMs: count,
    },
  ),
  /** No node sends new connections to these tasks anymore, so they can be stopped. */
  drained: object({ tasks: list(taskId) }),
  /** A `CertificateUpdate` for the HTTP proxy. Only ingress nodes receive it. */
  certificates: object(
    { put: list(object({ Host: text, Pem: text })) },
    { hosts: list(text), passwordFiles: list(object({ Secret: text, Data: text })) },
  ),
  /** The batch is committed, so the agent can discard it. */
  statusesAck: object({ batch: count }),
  /**
   * The agent opens a new session unless the node was `removed`. In that case `fence` identifies the cluster state that
   * lacks the node, and the agent ignores the removal if it has already applied a newer state.
   */
  sessionEnded: object({ reason: text, removed: bool }, { fence, retry, extraTimeoutMs }),
  /** Requests a task's logs and grants credit for `batches` batches. Streams are numbered from 1 in each session. */
  openLogs: object({ stream: count, taskId, options: logOptions, batches: count }),
  /** Grants credit for more batches. */
  moreLogs: object({ stream: count, batches: count }),
  /** Cancels a log stream. */
  closeLogs: object({ stream: count }),
};
export type ManagerMessage = MessageOf<typeof managerMessageSchemas>;
