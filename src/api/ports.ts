import type { Cancel, Clock, Instant, Random } from '../base/index.ts';
import type { ContainerLogOptions, ContainerLogRecord } from '../engine/index.ts';
import type {
  Cluster,
  NodeEnd,
  NodeId,
  NodeRole,
  SwarmInitRequest,
  SwarmJoinRequest,
  SwarmSpec,
  Task,
} from '../model/index.ts';
import type { Commit, Outcome, Transaction, View } from '../store/index.ts';
import type { EngineEndpoint, EngineEndpointInfo } from './engine-routes.ts';
import type { Middleware } from './http/pipeline.ts';
import type { RouteHandlers } from './http/route.ts';

/** The cluster's state as a manager holds it, and the one way to change it. Present only while this node is a working manager. */
export interface ManagerPort {
  /** The local store; valid until the next `await`. */
  view(): View;
  /** Resolves when everything that was committed before this call is in `view()`: reads after it are linearizable. */
  readBarrier(signal: AbortSignal): Promise<void>;
  /**
   * Calls `build` with the current view and store time, proposes what it returns and resolves when that is applied or refused by a precondition.
   * What `build` throws comes out unchanged. Rejects with a retryable `RucheError` when there is no leader or the outcome is unknown.
   */
  update(build: (view: View, now: Instant) => Transaction, signal: AbortSignal): Promise<Outcome>;
  /** Every commit from now on, in log order, within the turn that applied it. The listener must not throw and must not block. */
  watch(listener: (commit: Commit) => void): Cancel;
  /** The node that leads, as this one knows it. */
  leader(): NodeId | undefined;
  /** Store time now, ms, as far as this manager knows it. */
  storeNow(): Instant;
}

/** Where this node stands towards a swarm. */
export type SwarmMembership =
  | { readonly kind: 'inactive' }
  /** Joining, or a manager that is starting or cut off from its cluster. */
  | { readonly kind: 'pending'; readonly nodeId?: NodeId; readonly nodeAddr?: string; readonly isManager?: boolean }
  | {
      readonly kind: 'error';
      readonly error: string;
      readonly certificatesExpired?: boolean;
      readonly isManager?: boolean;
    }
  | { readonly kind: 'locked' }
  | {
      readonly kind: 'active';
      readonly role: NodeRole;
      readonly nodeId: NodeId;
      /** Address without port that this node advertises. */
      readonly nodeAddr: string;
      readonly remoteManagers: ReadonlyArray<{ readonly NodeID: NodeId; readonly Addr: string }>;
      readonly place: Place;
    };

/** A host and port that were checked: an IP address, an interface's address, or a host name where Swarm takes one. */
export interface HostPort {
  readonly host: string;
  readonly port: number;
}

/** Where a node listens as a manager, and where the others look for it. */
export interface Place {
  readonly listen: HostPort;
  readonly advertise: HostPort;
  readonly dataPathHost?: string;
}

/** `SwarmInitRequest` with its addresses resolved on this machine and its checks passed. */
export interface ResolvedInit {
  readonly request: SwarmInitRequest;
  readonly listen: HostPort;
  readonly advertise: HostPort;
  /** Address without port for traffic between containers; absent = the advertised one. */
  readonly dataPathHost?: string;
  /** As sent: with the key of a root that the user brings. */
  readonly authority?: SwarmSpec['CAConfig'];
}

/** `SwarmJoinRequest` with its addresses resolved on this machine. `advertise` is absent when the managers are to find out. */
export interface ResolvedJoin {
  readonly request: SwarmJoinRequest;
  readonly listen: HostPort;
  readonly advertise?: HostPort;
  readonly dataPathHost?: string;
}

/** Becoming a member of a swarm and ceasing to be one. Implemented by the daemon. */
export interface SwarmControl {
  membership(): SwarmMembership;
  /** The cluster's state; present only while this node is a working manager. */
  manager(): ManagerPort | undefined;
  /** Makes a swarm with this node as its only manager; resolves with the node's id once the manager serves. */
  init(init: ResolvedInit, signal: AbortSignal): Promise<NodeId>;
  /** Has this manager go on as the only one of its swarm, with all that it knows; resolves with the node's id. */
  forceNewCluster(init: ResolvedInit, signal: AbortSignal): Promise<NodeId>;
  /** Whether this member reaches no manager, and the token is of its own swarm: `join` then leads it back as the node that it is. */
  hasLostManagers(token: string): boolean;
  join(join: ResolvedJoin, signal: AbortSignal): Promise<void>;
  /** Stops this node's tasks, removes their containers and erases the swarm's state here. */
  leave(signal: AbortSignal): Promise<void>;
  /**
   * The cluster as `docker swarm ca --rotate` changes it, and any update of its settings; the same object where its root stays. `config` is as
   * it was sent: with the key of a root that the user brings.
   */
  changeRoot(cluster: Cluster, config: SwarmSpec['CAConfig']): Promise<Cluster>;
  /** The cluster with the unlock key that its settings ask for, another one where it is rotated; the same object where nothing changes. */
  changeUnlockKey(cluster: Cluster, isRotated: boolean): Cluster;
  /** Starts a locked manager. Refuses another key than that of its swarm, and leaves it locked then. */
  unlock(unlockKey: string, signal: AbortSignal): Promise<void>;
  /** A fresh join token for the cluster's present root certificate; the API writes it into the cluster object. */
  newJoinToken(role: NodeRole): string;
  /** Addresses of this machine's interfaces, for requests that name an interface or none. */
  interfaces(): ReadonlyArray<{ readonly name: string; readonly address: string; readonly isLoopback: boolean }>;
  /** Calls back with every commit while this node is a manager, across leaving and joining. */
  watchCommits(listener: (commit: Commit) => void): Cancel;
}

/** Output of tasks, wherever in the cluster they run. */
export interface LogsPort {
  /**
   * The records of one task, oldest first. With `follow` it waits for the container to come and ends when it is gone; without, it
   * ends after what is there. Pull-based: nothing is read ahead of what the consumer takes. Rejects with a text for people when the
   * task's node can't be reached.
   */
  taskLogs(task: Task, options: ContainerLogOptions, signal: AbortSignal): AsyncIterable<ContainerLogRecord>;
}

/** What this machine and its container engine say of themselves. */
export interface EngineInfoPort {
  /** Fields of the Engine API's `GET /info` but for `Swarm`; `Name` (the host name) is always among them. */
  info(signal: AbortSignal): Promise<EngineInfo>;
  /** For `GET /version`. */
  version(): ServerVersion;
  /** Events of the engine (containers, images, …) in the Engine API's shape; absent when there are none to tell. */
  watchEvents?(listener: (event: ApiEvent) => void): Cancel;
}

export type EngineInfo = Readonly<Record<string, unknown>> & {
  readonly Name: string;
  readonly Warnings?: readonly string[];
};

export interface ServerVersion {
  /** Our version. */
  readonly version: string;
  readonly gitCommit: string;
  /** RFC 3339. */
  readonly buildTime: string;
  readonly kernelVersion: string;
  /** Go's name of the architecture, e.g. `amd64`. */
  readonly arch: string;
  readonly runtime: string;
  /** Parts under us that have versions: the container engine, runc, … */
  readonly components: ReadonlyArray<{
    readonly Name: string;
    readonly Version: string;
    readonly Details?: Readonly<Record<string, string>>;
  }>;
}

/** One message of `GET /events`. */
export interface ApiEvent {
  readonly Type: string;
  readonly Action: string;
  readonly Actor: { readonly ID: string; readonly Attributes: Readonly<Record<string, string>> };
  readonly scope: 'swarm' | 'local';
  readonly time: number;
  readonly timeNano: number | bigint;
  readonly status?: string;
  readonly id?: string;
  readonly from?: string;
}

/** Implements the container, image and volume endpoints: either the embedded engine or a proxy to a Docker Engine. */
export interface EngineBackend {
  /** Called once per endpoint when the route table is built. An endpoint without handlers responds with 501. */
  handlersFor(endpoint: EngineEndpoint, info: EngineEndpointInfo): RouteHandlers | undefined;
  /** Answers a question about the networks of the machine's own engine, in the Engine API's shape; rejects with its refusal. */
  askNetworks?(question: NetworkQuestion): Promise<unknown>;
}

/** A request about networks that are not the swarm's. */
export interface NetworkQuestion {
  readonly method: 'GET' | 'POST' | 'DELETE';
  /** Below `/networks`, encoded. */
  readonly path: string;
  /** With its question mark, or empty. */
  readonly query: string;
  /** JSON. */
  readonly body: string | undefined;
  readonly apiMinor: number;
  readonly signal: AbortSignal;
}

/** What the API notes for operators; the daemon gives its logger. */
export interface ApiLog {
  warn(facts: Readonly<Record<string, unknown>>, event: string): void;
  error(facts: Readonly<Record<string, unknown>>, event: string): void;
}

/**
 * Backs up the state of the swarm, everything that was committed before the call: bytes for a file, sealed with the passphrase, or without
 * one with the unlock key. Refuses with `backup-without-key` where there is neither.
 */
export type BackupPort = (passphrase: string | undefined, signal: AbortSignal) => Promise<AsyncIterable<Uint8Array>>;

/** Everything that the API stands on. */
export interface ApiPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: ApiLog;
  readonly swarm: SwarmControl;
  readonly logs: LogsPort;
  readonly backup: BackupPort;
  readonly engineInfo: EngineInfoPort;
  readonly engine?: EngineBackend;
  /** Runs for every request, before the built-in middleware. */
  readonly middleware?: readonly Middleware[];
  /** The networks of the swarm in which this node has addresses of its own, as it was told. */
  readonly nodeEnds?: (() => readonly NodeEnd[]) | undefined;
  readonly timeRequest?: TimeRequest;
}

/**
 * Begins to measure a request, given its method and the path of its route; what it returns is told the status once the answer is out. Asked for
 * all that is to be answered at once, and not for what follows something or belongs to the engine.
 */
export type TimeRequest = (method: string, path: string) => ((status: number) => void) | undefined;
