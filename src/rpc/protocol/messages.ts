import type {
  DesiredState,
  NetworkFact,
  NodeDescription,
  NodeId,
  NodeRole,
  NodeSpec,
  Payload,
  Task,
  TaskId,
  TaskStatus,
  TaskTemplate,
} from '../../model/index.ts';
import type { LogOptions, LogRecord } from './logs.ts';

/** Where in the cluster's history something was computed. An agent refuses what is older than what it obeyed. */
export interface Fence {
  readonly epoch: number;
  readonly term: number;
  readonly index: number;
}

/** A task as its node needs it: without the server's secrets but for what this node must know to run it. */
export interface AssignedTask {
  readonly ID: TaskId;
  readonly ServiceID: Task['ServiceID'];
  readonly Slot: number;
  readonly NodeID: NodeId;
  readonly SpecVersion: number;
  readonly DesiredState: DesiredState;
  /** The status as the store had it; the agent's own is canonical once it has one. */
  readonly Status: TaskStatus;
  readonly NetworksAttachments?: Task['NetworksAttachments'];
  readonly GenericResources?: Task['GenericResources'];
}

/** What a node should run. A `complete` set replaces all; an `incremental` one builds on the fence it names. */
export interface Assignments {
  readonly kind: 'complete' | 'incremental';
  readonly fence: Fence;
  /**
   * For an increment: the fence of the set that it changes; an agent at another one asks for a complete set. Equal to `fence` in all
   * but the last part of a change that is too large for one message.
   */
  readonly appliesTo?: Fence;
  /** For a complete set: counts those of a session, from 1. Whoever got a newer one passes over what comes of an older one. */
  readonly set?: number;
  /**
   * For a complete set that is too large for one message: its parts come in order, from 1, all with the same fence. The tasks of each
   * may be obeyed at once; what none of them names goes when the last has come.
   */
  readonly part?: { readonly number: number; readonly isLast: boolean };
  readonly tasks: readonly AssignedTask[];
  /** Tasks no longer assigned: stop, remove the container, forget. */
  readonly removedTasks: readonly TaskId[];
  /** Templates that the tasks above name and the agent was not sent yet in this session. */
  readonly templates: readonly TaskTemplate[];
  readonly removedTemplates: readonly string[];
  /** Secrets and configs of the tasks that may be started, ahead of the first that needs them, */
  readonly payloads?: readonly Payload[];
  /** and the ids of those that none needs any more. */
  readonly removedPayloads?: readonly string[];
  /** Of the networks that the node is part of: what is new or different, */
  readonly facts?: readonly NetworkFact[];
  /** and what is no more, by `networkFactKey`. With a network itself all that is in it goes. */
  readonly removedFacts?: readonly string[];
}

/** A manager as agents are told of it. */
export interface RemoteManager {
  readonly nodeId: NodeId;
  /** Host and port. */
  readonly address: string;
}

/** `FeatureLevel` and `FeatureVersion` of the cluster. */
export interface ClusterLevel {
  readonly featureLevel: number;
  readonly featureVersion?: string;
}

/** Whom a node is to trust now. */
export interface Trust {
  /** PEM. */
  readonly rootCertificates: readonly string[];
  /** Whoever has a certificate of another issuer is to get a new one: `CertIssuerPublicKey` of `TLSInfo`. */
  readonly wantedIssuer?: string;
}

/**
 * What an agent may say. A connection begins with `openSession`, or, of a machine that wants to be a node, with `askTrust` and `join`.
 * Everything after `openSession` carries the session's id.
 */
export type AgentMessage =
  /** Whom does the manager trust? Asked before the token is told, so that it is told to none but the cluster that made it. */
  | { readonly kind: 'askTrust'; readonly version: 1 }
  | {
      readonly kind: 'join';
      readonly version: 1;
      readonly token: string;
      /** For a certificate: PKCS #10, PEM. */
      readonly request: string;
      readonly availability: NonNullable<NodeSpec['Availability']>;
      readonly description: NodeDescription;
      /** Where the node is reached, without port; absent: the manager is to find out. */
      readonly address?: string;
      /** Why it could not serve others as a manager now. */
      readonly listenProblem?: string;
    }
  | {
      readonly kind: 'openSession';
      readonly version: 1;
      readonly nodeId: NodeId;
      readonly description: NodeDescription;
      readonly bootId: string;
      /** Where the node is reached, without port; absent: where its connection comes from. */
      readonly address?: string;
      /** Set when the agent goes on with assignments it holds. */
      readonly holds?: Fence;
    }
  | { readonly kind: 'heartbeat'; readonly sessionId: string }
  | { readonly kind: 'description'; readonly sessionId: string; readonly description: NodeDescription }
  /** The daemon is being stopped, and its tasks run on: the node has longer to come back than one that falls silent. The session ends with it. */
  | { readonly kind: 'stopping'; readonly sessionId: string }
  /** The assignments up to this fence are durable, and the node's kernel holds what they say of networks: acknowledged, not merely received. */
  | { readonly kind: 'applied'; readonly sessionId: string; readonly fence: Fence }
  /** `request` counts those of the session, from 1: each is answered once. */
  | { readonly kind: 'needComplete'; readonly sessionId: string; readonly request: number }
  | {
      readonly kind: 'statuses';
      readonly sessionId: string;
      /** Counts batches of this session, from 1; acknowledged by number. */
      readonly batch: number;
      readonly statuses: ReadonlyArray<{ readonly taskId: TaskId; readonly status: TaskStatus }>;
    }
  /** Output of a task that the manager asked for with `openLogs`; one batch for each that was granted. */
  | {
      readonly kind: 'logs';
      readonly sessionId: string;
      readonly stream: number;
      readonly records: readonly LogRecord[];
    }
  /** The stream is over: `error` says why it is not complete. */
  | { readonly kind: 'logsEnded'; readonly sessionId: string; readonly stream: number; readonly error?: string };

/** What a manager may say to an agent. */
export type ManagerMessage =
  /** The cluster's root certificate, PEM. */
  | { readonly kind: 'trust'; readonly version: 1; readonly rootCertificate: string }
  /** The machine is a node now: it opens its session next, on a connection of its own. */
  | {
      readonly kind: 'joined';
      readonly epoch?: number;
      readonly nodeId: NodeId;
      /** What the node's address is taken for, without port. */
      readonly address: string;
      /** Its own, with intermediates, and the roots that it is to trust; PEM. */
      readonly certificate: string;
      readonly rootCertificates: readonly string[];
      readonly managers: readonly RemoteManager[];
    }
  /** No node was made: the token is none of this cluster, or `text` says what else. */
  | { readonly kind: 'joinRefused'; readonly why: 'token' | 'other'; readonly text: string }
  | {
      readonly kind: 'session';
      readonly version: 1;
      readonly sessionId: string;
      readonly heartbeatPeriodMs: number;
      /** Of the manager's state: a node that obeyed a later one takes no word from it. */
      readonly epoch?: number;
      /** All that there are; absent where the sender knows of none but itself. */
      readonly managers?: readonly RemoteManager[];
      /** What the node is to the cluster now. */
      readonly role?: NodeRole;
      readonly trust?: Trust;
      readonly level?: ClusterLevel;
    }
  /** The same again when it is different. */
  | {
      readonly kind: 'cluster';
      readonly managers: readonly RemoteManager[];
      readonly role: NodeRole;
      readonly trust?: Trust;
      readonly level?: ClusterLevel;
    }
  | { readonly kind: 'heartbeatAck'; readonly heartbeatPeriodMs: number }
  | { readonly kind: 'assignments'; readonly assignments: Assignments }
  /** No node sends new connections to these tasks any more, which are to be stopped. */
  | { readonly kind: 'withdrawn'; readonly tasks: readonly TaskId[] }
  /** The batch is in the store; the agent may forget it. */
  | { readonly kind: 'statusesAck'; readonly batch: number }
  /**
   * The session is over; `reason` is for people. The agent opens a new one, unless it was removed: `fence` then tells which state of the
   * cluster knows nothing of it, for an older one than the agent obeyed decides nothing.
   */
  | { readonly kind: 'sessionEnded'; readonly reason: string; readonly removed: boolean; readonly fence?: Fence }
  /** Send this task's output, as many batches as were granted. `stream` counts from 1 in a session. */
  | {
      readonly kind: 'openLogs';
      readonly stream: number;
      readonly taskId: TaskId;
      readonly options: LogOptions;
      readonly batches: number;
    }
  /** So many batches more. */
  | { readonly kind: 'moreLogs'; readonly stream: number; readonly batches: number }
  /** Nobody reads the stream any more. */
  | { readonly kind: 'closeLogs'; readonly stream: number };
