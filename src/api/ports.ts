import type { Duplex } from 'node:stream';
import type { Cancel, Clock, Instant, Random } from '../base/index.ts';
import type { UploadProgress } from '../contract/index.ts';
import type { AccountKey, ExamineNode, ImageResolver, SendDelivery } from '../control/index.ts';
import type { ContainerInspect, ContainerLogBatch, ContainerLogOptions, TaskLogs } from '../engine/index.ts';
import type { AuditLog, History } from '../history/index.ts';
import type {
  Cluster,
  DnsChallenge,
  DnsProvider,
  ImageSettings,
  ManagerProbe,
  NetworkId,
  Node,
  NodeExamination,
  NodeId,
  NodeNetworkAttachment,
  NodeQuery,
  NodeRole,
  OwnHealth,
  PortProber,
  PullCredentials,
  RegistryAccount,
  SwarmInitRequest,
  SwarmJoinRequest,
  SwarmSpec,
  Task,
  UsageQuery,
  UsageReport,
} from '../model/index.ts';
import type { StatusSource } from '../status/index.ts';
import type { Commit, Outcome, Store, Transaction, View } from '../store/index.ts';
import type { EngineBackend } from './engine-routes.ts';
import type { TunnelCaller } from './http/exchange.ts';
import type { Middleware, TimeRequest } from './http/pipeline.ts';
import type { ApiLog } from './log.ts';
import type { VolumesPort } from './volumes-port.ts';

/** Read and write access to the cluster state. It is available only while this node is a running manager. */
export interface ManagerPort extends Pick<StatusSource, 'stats'> {
  /** Returns a view of the local store, valid until the next `await`. */
  view(): View;
  /** Resolves when `view()` includes all earlier commits, which makes subsequent reads linearizable. */
  readBarrier(signal: AbortSignal): Promise<void>;
  /**
   * Calls `build` with the current view and store time, and proposes the transaction. Resolves when the transaction is
   * applied or fails a precondition. Errors thrown by `build` propagate unchanged.
   *
   * @throws {RucheError} A retryable error if there is no leader or the outcome is unknown.
   */
  update(build: (view: View, now: Instant) => Transaction, signal: AbortSignal): Promise<Outcome>;
  /** Calls `listener` synchronously for each future commit, in order. The listener must not throw or block. */
  watch(listener: (commit: Commit) => void): Cancel;
  /** Returns the current leader as seen by this node. */
  leader(): NodeId | undefined;
  /** Calls each of the other managers, and returns whether it responds and has a leader. */
  probeManagers(signal: AbortSignal): Promise<readonly ManagerProbe[]>;
  /**
   * Resolves when the nodes have applied the current records of a network, or after `timeoutMs`. On the ingress network,
   * this includes the routes of the HTTP proxies.
   */
  waitForNetwork(id: NetworkId, timeoutMs: number): Promise<void>;
  /** Returns this manager's estimate of the current store time, in milliseconds. */
  storeNow(): Instant;
}

/** This node's swarm membership state. */
export type SwarmMembership =
  | { readonly kind: 'inactive' }
  /** The node is joining, or is a manager that is starting or disconnected from its cluster. */
  | {
      readonly kind: 'pending';
      readonly nodeId?: NodeId;
      readonly nodeAddr?: string;
      readonly isManager?: boolean;
      readonly error?: string | undefined;
    }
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
      /** The address that this node advertises, without the port. */
      readonly nodeAddr: string;
      readonly remoteManagers: ReadonlyArray<{ readonly NodeID: NodeId; readonly Addr: string }>;
      readonly addresses: NodeAddresses;
    };

/** A validated host and port. The host is an IP address, or a hostname where Swarm accepts one. */
export interface HostPort {
  readonly host: string;
  readonly port: number;
}

/** The addresses that a node listens on as a manager and advertises to other nodes. */
export interface NodeAddresses {
  readonly listen: HostPort;
  readonly advertise: HostPort;
  readonly dataPathHost?: string;
}

/** A validated `SwarmInitRequest` with its addresses resolved on this host. */
export interface ResolvedInit {
  readonly request: SwarmInitRequest;
  readonly listen: HostPort;
  readonly advertise: HostPort;
  /** The address for container traffic, without a port. Defaults to the advertised address. */
  readonly dataPathHost?: string;
  /** The CA configuration as sent by the client, including the key of a user-supplied root CA. */
  readonly caConfig?: SwarmSpec['CAConfig'];
}

/** A `SwarmJoinRequest` with its addresses resolved. If `advertise` is absent, the managers detect the address. */
export interface ResolvedJoin {
  readonly request: SwarmJoinRequest;
  readonly listen: HostPort;
  readonly advertise?: HostPort;
  readonly dataPathHost?: string;
}

/** Swarm membership operations, such as init, join and leave. The daemon implements them. */
export interface SwarmControl {
  membership(): SwarmMembership;
  /** Returns access to the cluster state, or `undefined` unless this node is a running manager. */
  manager(): ManagerPort | undefined;
  /** Returns what this node has found out about itself, which the cluster may have been unable to store. */
  ownHealth?(): OwnHealth | undefined;
  /** Returns this manager's durable history of the cluster. */
  history?(): History | undefined;
  /** Creates a swarm with this node as its only manager. Resolves with the node ID once the manager is serving. */
  init(init: ResolvedInit, signal: AbortSignal): Promise<NodeId>;
  /** Makes this node the only manager, keeping its copy of the cluster state. Resolves with the node ID. */
  forceNewCluster(init: ResolvedInit, signal: AbortSignal): Promise<NodeId>;
  /**
   * Returns whether this node cannot reach any manager and `token` belongs to its swarm. If so, `join` reconnects it
   * under its existing identity.
   */
  hasLostManagers(token: string): boolean;
  join(join: ResolvedJoin, signal: AbortSignal): Promise<void>;
  /** Stops this node's tasks, removes their containers and deletes the local swarm state. */
  leave(signal: AbortSignal): Promise<void>;
  /**
   * Applies a CA configuration change, such as `docker swarm ca --rotate`. Returns the same object if the root CA is
   * unchanged.
   *
   * @param config The configuration as sent by the client, including the key of a user-supplied root CA.
   */
  changeRoot(cluster: Cluster, config: SwarmSpec['CAConfig']): Promise<Cluster>;
  /** Updates the unlock key to match the cluster's settings. Returns the same object if nothing changes. */
  changeUnlockKey(cluster: Cluster, isRotated: boolean): Cluster;
  /** Unlocks and starts a locked manager. If the key is wrong, the call fails and the manager stays locked. */
  unlock(unlockKey: string, signal: AbortSignal): Promise<void>;
  /** Generates a join token for the current root certificate. The API stores it in the cluster object. */
  newJoinToken(role: NodeRole): string;
  /** Returns the addresses of the host's interfaces, to resolve requests that name an interface or omit the address. */
  interfaces(): ReadonlyArray<{ readonly name: string; readonly address: string; readonly isLoopback: boolean }>;
  /** Calls `listener` for every commit while this node is a manager, even after it leaves and rejoins. */
  watchCommits(listener: (commit: Commit) => void): Cancel;
}

/** Access to the logs of tasks on any node. */
export interface LogsPort {
  /**
   * Streams the log of one task in batches, oldest first. With `follow`, the stream waits for the container to be created
   * and lasts as long as the container does. Otherwise it ends after the existing records. Records are read only as
   * fast as they are consumed.
   *
   * @throws A user-facing error if the task's node is unreachable.
   */
  taskLogs(task: Task, options: ContainerLogOptions, signal: AbortSignal): AsyncIterable<ContainerLogBatch>;
}

/** Access to the resource usage that each node samples. */
export interface UsagePort {
  /** Rejects with a user-facing error within seconds if the node is unreachable. */
  queryUsage(nodeId: NodeId, query: UsageQuery): Promise<UsageReport>;
}

/** Finds out how tasks respond, and how their visitors' requests have ended. */
export interface ExaminerPort {
  /** Asks any node. It works only on a manager. */
  readonly examineNode: ExamineNode;
  examineLocally(query: NodeQuery): Promise<NodeExamination>;
}

/** This manager's copies of the images without a registry. The stack `undefined` stands for the whole cluster. */
export interface ImagesPort {
  /** Verifies and stores a layer, which may be compressed. It is deleted unless an image uses it within an hour. */
  addLayer(
    stack: string | undefined,
    diffId: string,
    chunks: AsyncIterable<Buffer>,
    signal: AbortSignal,
    limit?: { readonly view: View; readonly maxBytes: number },
  ): Promise<void>;
  /** Stores the images with these configurations, if the stack has all of their layers on this manager. */
  addImages(stack: string | undefined, configs: readonly Buffer[]): Promise<UploadProgress>;
  /** Copies an image to the other managers. Resolves when it has that many copies, which is two by default, or after a bounded wait. */
  replicate(id: string, signal: AbortSignal, copies?: 1 | 2): Promise<void>;
  /** Returns the ID that a name in `FROM` has in the cluster, unless it follows a registry. An empty `platform` is that of this node. */
  findBase(name: string, platform: string, signal: AbortSignal): Promise<string | undefined>;
  /** Loads a result of `findBase` into this node's engine, without its name. */
  loadBase(id: string, signal: AbortSignal): Promise<void>;
  /** Streams an image without a registry as an archive for `docker load`. It gets a copy first if this manager has none. */
  exportImage(id: string, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** Verifies and stores the result of `exportImage`. */
  importImage(id: string, archive: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void>;
  /**
   * Returns those of some directories in which an image that was built or loaded in the cluster has other files than an
   * earlier such image. Without an earlier one, every file counts.
   */
  changedPaths(
    id: string,
    earlierId: string | undefined,
    paths: readonly string[],
    signal: AbortSignal,
  ): Promise<readonly string[]>;
  /** Returns the settings of an image, which is given by its ID or with a digest. They are untrusted text. */
  settingsOf(image: string, credentials: PullCredentials | undefined, signal: AbortSignal): Promise<ImageSettings>;
}

/** What the restore of a whole cluster needs from a host that is in no swarm. */
export interface ClusterRestorePort {
  /** Decrypts and validates a backup of the state. The store is private to the caller. */
  readState(backup: AsyncIterable<Uint8Array>, passphrase: string): Promise<Store>;
  /** Returns the addresses of the managers among these nodes that accept connections. */
  reachableManagers(nodes: readonly Node[]): Promise<readonly string[]>;
  /** Applies `changes` to a state one by one, and starts this node as its only manager, with the availability `pause`. */
  startManager(state: Store, changes: Iterable<Transaction>, advertiseAddr: string, signal: AbortSignal): Promise<void>;
}

/** What a registry login needs from this host. Both methods reject with a user-facing error. */
export interface RegistriesPort {
  verifyLogin(account: RegistryAccount & { readonly serveraddress: string }, signal: AbortSignal): Promise<void>;
  runCredentialHelper(helper: string, registry: string, signal: AbortSignal): Promise<RegistryAccount>;
}

/** What a change of the ACME account needs from this host. */
export interface AcmePort {
  createAccountKey(): Promise<AccountKey>;
  /** Rejects with a user-facing error if this host cannot use the provider. */
  checkDnsProvider(provider: DnsProvider, signal: AbortSignal): Promise<void>;
}

/** Information about this host and its container engine. */
export interface EngineInfoPort {
  /** Returns the fields of `GET /info` except `Swarm`. `Name`, the hostname, is always present. */
  info(signal: AbortSignal): Promise<EngineInfo>;
  /** Returns the data for `GET /version`. */
  version(): ServerVersion;
  /** Subscribes to the engine's events, in Engine API format. Absent if the engine emits none. */
  watchEvents?(listener: (event: ApiEvent) => void): Cancel;
}

export type EngineInfo = Readonly<Record<string, unknown>> & {
  readonly Name: string;
  readonly Warnings?: readonly string[];
};

export interface ServerVersion {
  /** The Ruche version. */
  readonly version: string;
  readonly gitCommit: string;
  /** An RFC 3339 timestamp. */
  readonly buildTime: string;
  readonly kernelVersion: string;
  /** The architecture in Go's naming, for example `amd64`. */
  readonly arch: string;
  readonly runtime: string;
  /** Versions of the underlying components, such as the container engine and runc. */
  readonly components: ReadonlyArray<{
    readonly Name: string;
    readonly Version: string;
    readonly Details?: Readonly<Record<string, string>>;
  }>;
}

/** One message in the `GET /events` stream. */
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
  /** The position after this cluster event. Only clients that request resumable events receive it. */
  readonly cursor?: string;
  /** The stack of a cluster event's object. It is used for access control and is not sent to clients. */
  readonly stack?: string;
}

/** API connections between nodes, over the cluster's mutual TLS. */
export interface TunnelsPort {
  /** Connects to the API of another node. If the connection fails later, it is destroyed with a `RucheError`. */
  openTunnel(node: Node, signal: AbortSignal): Promise<Duplex>;
  /** Connects to the read-only API of a manager. Workers can call this too. */
  openViewerTunnel(manager: NodeId, signal: AbortSignal): Promise<Duplex>;
  /** Sets the function that serves incoming connections. */
  acceptTunnels(accept: (connection: Duplex, caller: TunnelCaller) => void): void;
}

/** Access to this node's containers that is the same for both engines. */
export interface ContainersPort {
  /** Finds a container by ID, name or ID prefix. Resolves with `undefined` if there is none. */
  inspect(reference: string, signal: AbortSignal): Promise<ContainerInspect | undefined>;
  /** Lists the containers of tasks whose service has this `container_name`, including those that have stopped. */
  listByAlias(alias: string, signal: AbortSignal): Promise<readonly ContainerInspect[]>;
  /** Connects to a TCP port from inside the container's network namespace. Rejects with a user-facing error. */
  connect(container: ContainerInspect, port: number): Promise<Duplex>;
}

/**
 * Streams a backup of all cluster state committed before the call. The backup is encrypted with the passphrase, or with
 * the unlock key if no passphrase is provided.
 *
 * @throws {RucheError} `backup-without-key` if there is neither.
 */
export type BackupPort = (passphrase: string | undefined, signal: AbortSignal) => Promise<AsyncIterable<Uint8Array>>;

/** The API's dependencies. */
export interface ApiPorts {
  readonly clock: Clock;
  /** The time for certificates and the expiry of credentials. Defaults to `clock`. */
  readonly wall?: Pick<Clock, 'now'>;
  readonly random: Random;
  readonly log: ApiLog;
  readonly swarm: SwarmControl;
  readonly logs: LogsPort;
  /** The logs of this node's current and past tasks. */
  readonly taskLogs?: TaskLogs;
  readonly backup: BackupPort;
  readonly usage: UsagePort;
  /** Without it, a release is not compared with the one before it. */
  readonly examiner?: ExaminerPort;
  readonly nameServer?: { publishChallengeLocally(challenge: DnsChallenge): Promise<void> };
  /** Resolves an image tag to a pin without writing anything. It works only on a manager. */
  readonly images?: ImageResolver;
  /** Returns undefined outside a swarm. */
  readonly imageCopies?: () => ImagesPort | undefined;
  readonly acme?: AcmePort;
  readonly registries?: RegistriesPort;
  readonly volumes?: VolumesPort;
  readonly clusterRestore?: ClusterRestorePort;
  readonly sendNotification?: SendDelivery;
  readonly engineInfo: EngineInfoPort;
  readonly engine?: EngineBackend;
  readonly containers?: ContainersPort;
  readonly audit?: AuditLog;
  readonly tunnels?: TunnelsPort;
  readonly portProber?: PortProber | undefined;
  /** Runs for every request, before the built-in middleware. */
  readonly middleware?: readonly Middleware[];
  /** Returns this node's own attachments to swarm networks, as assigned by the managers. */
  readonly nodeAttachments?: (() => readonly NodeNetworkAttachment[]) | undefined;
  /** Resolves when this node's kernel reflects `nodeAttachments`. */
  readonly networksApplied?: () => Promise<void>;
  readonly timeRequest?: TimeRequest;
}
