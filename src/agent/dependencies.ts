import type { ContainerCreate, ContainerEndpoint, JoinedNetwork, OciHooks } from '../engine/index.ts';
import type {
  ContainerCommand,
  ContainerId,
  DatabaseServer,
  EndpointRecord,
  ExpectedVolume,
  NetworkId,
  NodeId,
  NodeNetworkAttachment,
  NodeRange,
  PortConfig,
  PortProber,
  ProbeOrigin,
  ProbeTarget,
  RouteRequest,
  TaskId,
  TunnelKey,
  UnreachablePeers,
  VolumeCheck,
  VolumeReference,
} from '../model/index.ts';
import type { AssignedTask } from '../rpc/index.ts';
import type { DnsMode } from './container/dns-config.ts';

/** The agent's structured logger. A pino logger satisfies this interface. */
export interface AgentLog {
  debug(fields: Readonly<Record<string, unknown>>, event: string): void;
  info(fields: Readonly<Record<string, unknown>>, event: string): void;
  warn(fields: Readonly<Record<string, unknown>>, event: string): void;
  error(fields: Readonly<Record<string, unknown>>, event: string): void;
}

/** A host-mode port on one address of the node, or on all of them. */
export interface HostPortBinding extends PortConfig {
  readonly HostIp?: string;
  /** Set if the service has the label `ruche.ports.yield`. */
  readonly Yields?: true;
}

export interface ContainerWithDevices {
  readonly create: ContainerCreate;
  readonly hooks?: OciHooks;
}

/** Adds the CDI devices with these names, such as `nvidia.com/gpu=0`, to a container. Throws if one is missing. */
export type AddDevices = (create: ContainerCreate, names: readonly string[]) => ContainerWithDevices;

/** A task's network sandbox and its published host ports, with their assigned port numbers. */
export interface TaskSandbox {
  /** The path of the network namespace. Omitted if the engine creates the namespace itself. */
  readonly path?: string;
  readonly ports: readonly HostPortBinding[];
  /** The task's own IP addresses. */
  readonly addresses?: readonly string[];
  /** The address at which the task reaches its node. Omitted if the engine knows it. */
  readonly hostAddress?: string;
  /** Whether the node has added a link through which the task reaches the DNS server. */
  readonly hasGatewayBridge?: boolean;
  /** The networks that the task is attached to, as the engine should report them. */
  readonly networks?: readonly JoinedNetwork[];
  /** A limitation of the sandbox, for the daemon's log. */
  readonly warning?: string;
  /**
   * Set if network setup continues while the container is created. Resolves when the container may start, and rejects
   * if the setup fails.
   */
  readonly linked?: Promise<void>;
}

/** The embedded DNS server that resolves service names for tasks. */
export interface TaskDns {
  readonly address: string;
  /** Whether containers query the server themselves, or the engine's own resolver forwards to it. */
  readonly mode: DnsMode;
}

/** Sets up and removes the networking of tasks. All calls are idempotent, and the agent retries failed calls. */
export interface TaskNetwork {
  /** `undefined` if tasks use the engine's DNS configuration. */
  readonly dns: TaskDns | undefined;
  /**
   * Creates the task's sandbox unless it exists. Resolves when the task is attached to its networks and `ports` are
   * published, or will be once `linked` resolves. Rejects if a port is in use, and soon after `signal` aborts; anything
   * created so far remains until `release`.
   *
   * @returns The same sandbox on every call, or `undefined` if the engine provides the task's network and ports.
   */
  prepare(
    taskId: TaskId,
    networks: readonly NetworkId[],
    ports: readonly HostPortBinding[],
    signal: AbortSignal,
  ): Promise<TaskSandbox | undefined>;
  /** The endpoints that the engine must connect the container to. Empty if it joins a prepared namespace instead. */
  endpoints(task: Pick<AssignedTask, 'ServiceID' | 'NetworksAttachments'>): readonly ContainerEndpoint[];
  /** Returns the MAC address for a task that names no network. Omitted if the engine may choose it. */
  readonly defaultMacAddress?: (taskId: TaskId) => string;
  /** Removes the task's sandbox, if it has one. */
  release(taskId: TaskId): Promise<void>;
  /** The tasks that have a namespace on this node, including namespaces that an earlier process left behind. */
  list(): Promise<readonly TaskId[]>;
}

/** Programs the cluster's networks and load balancers into this node's kernel. */
export interface DataPlane {
  /** Sets the desired state, for the first assignments and after every change. The maps are live, not copies. */
  update(records: ReadonlyMap<string, EndpointRecord>, nodeId: NodeId, tasks?: ReadonlyMap<TaskId, AssignedTask>): void;
  /** Resolves when the kernel reflects every earlier call to `update`. */
  applied(): Promise<void>;
  /** Removes all networks when the node leaves the cluster. The node's tasks must already be removed. */
  leave(): Promise<void>;
  /** Stops reconciling and leaves the networks in place. */
  close(): void;
}

/** Read-only network state for the node's description and the API. */
export interface NetworkStatus {
  readonly supportsOverlay: boolean;
  /** Absent if the host has no overlay networks. */
  readonly portProber?: PortProber;
  /** The networks in which the node itself has addresses. */
  nodeEndpoints(): readonly NodeNetworkAttachment[];
  /** The subnets of local networks that the host's routes do not reveal. The cluster avoids them. */
  localRanges?(): readonly NodeRange[];
  /** Whether the last attempt to separate the tasks on a Docker Engine's default bridge failed. */
  isBridgeUnfiltered?(): boolean;
  /** The node's WireGuard public keys, or `undefined` if it does not support encrypted networks. */
  tunnelKeys(): readonly TunnelKey[] | undefined;
  /** Ingress ports, such as `tcp/22`, that this node cannot publish because a process on the host uses them. */
  portConflicts(): readonly string[];
  /** Sets the listener for changes to `portConflicts`, replacing the previous listener. */
  onPortConflictsChanged(listener: () => void): void;
  /** Why the last attempt to configure the node's networks failed, or `undefined` if it succeeded. */
  setupProblem(): string | undefined;
  /** Rejects if the node needs netd and it does not work. */
  checkNetd(): Promise<void>;
  unreachablePeers(): UnreachablePeers | undefined;
}

/** The networking that a container runtime provides to the agent. */
export interface AgentNetwork {
  readonly tasks: TaskNetwork;
  /** `undefined` if the node has no load balancers. Tasks then stop without waiting for their endpoints to drain. */
  readonly dataPlane: DataPlane | undefined;
  readonly status: NetworkStatus;
}

/** Leaves all networking to the engine. */
export const noNetwork: AgentNetwork = {
  tasks: {
    dns: undefined,
    prepare: () => Promise.resolve(undefined),
    endpoints: () => [],
    release: () => Promise.resolve(),
    list: () => Promise.resolve([]),
  },
  dataPlane: undefined,
  status: {
    supportsOverlay: true,
    nodeEndpoints: () => [],
    tunnelKeys: () => undefined,
    portConflicts: () => [],
    onPortConflictsChanged: () => undefined,
    setupProblem: () => undefined,
    checkNetd: () => Promise.resolve(),
    unreachablePeers: () => undefined,
  },
};

/** Where the engine has put a running container. The container cannot change these values. */
export interface ContainerSandbox {
  /** The path of the network namespace. */
  readonly path: string;
  /** The IPv4 address at which clients reach the container, or the loopback address if it has none. */
  readonly address: string;
}

export interface ProbeRequest {
  readonly taskId: TaskId;
  /** Undefined if the engine reports no network namespace. */
  readonly sandbox: ContainerSandbox | undefined;
  readonly target:
    | ProbeTarget
    | { readonly protocol: 'h2c'; readonly port: number }
    /** Sends the request of a route or a published port, and follows the redirects that stay within it. */
    | { readonly protocol: 'site'; readonly request: RouteRequest }
    /**
     * Succeeds if the task listens on a TCP port. The loopback address does not count. It opens no connection, which
     * some databases would count as a failed login.
     */
    | { readonly protocol: 'listener' };
  /** Makes an HTTP probe look like a request from the proxy. Without it, the host name is `localhost`. */
  readonly origin?: (ProbeOrigin & Pick<RouteRequest, 'Prefix' | 'UsesTls'>) | undefined;
  /** Makes a probe that cannot connect name the addresses on which the task listens. */
  readonly namesListeners?: true;
  readonly timeoutMs: number;
}

export interface ProbeResult {
  /** `error` means that the node could not run the probe. */
  readonly outcome: 'success' | 'failure' | 'error';
  /** Describes the result for users. Equal results have equal messages, so it contains no counts or latencies. */
  readonly message: string;
  /** The status of the response to an HTTP probe, if there was one. */
  readonly status?: number;
  /** Set if an HTTP probe has connected, but has got no HTTP response. */
  readonly isSilent?: true;
  /** Set if the task speaks TLS, but has refused the handshake, as it does without a certificate for the host name. */
  readonly isHandshakeRefused?: true;
  /** The ports that a probe for listeners has found. */
  readonly ports?: readonly number[];
  /** The ports that have listeners, but none on a wildcard address. That includes those on the loopback address. */
  readonly singleAddressPorts?: readonly number[];
}

/** Runs HTTP and TCP probes against the node's tasks. */
export interface Prober {
  /** Runs one probe. It never rejects, and it resolves within a bounded time. */
  probe(request: ProbeRequest): Promise<ProbeResult>;
  /** Frees all resources until the next probe. The probes in flight end with an error. */
  release(): void;
}

export const noProber: Prober = {
  probe: () => Promise.resolve({ outcome: 'error', message: 'this node does not support probes' }),
  release: () => undefined,
};

/** The content, owner and mode of a secret or config file for one task. */
export interface TaskFile {
  readonly bytes: Uint8Array;
  readonly uid: number;
  readonly gid: number;
  readonly mode: number;
}

/**
 * Stores the secret and config files that task containers mount. The files survive a daemon restart but not a reboot.
 *
 * Calls take effect in order and may name a task that has no files.
 */
export interface TaskFiles {
  /** Returns the host path of the file at `index` in the task's file list. */
  pathOf(taskId: TaskId, index: number): string;
  /**
   * Replaces the task's files. On failure, rejects with a `RucheError` and leaves no files for the task.
   *
   * @param isWritable Whether the task can write to any of them.
   */
  write(taskId: TaskId, files: readonly TaskFile[], isWritable?: boolean): Promise<void>;
  /** Returns whether all of the task's files were written and have not been emptied since. */
  isComplete(taskId: TaskId): Promise<boolean>;
  /** Truncates the files but keeps them, because engines need a stopped container's mount sources for `docker cp`. */
  empty(taskId: TaskId): Promise<void>;
  remove(taskId: TaskId): Promise<void>;
  /** Removes the files of every task for which `shouldKeep` returns false. */
  keepOnly(shouldKeep: (taskId: TaskId) => boolean): Promise<void>;
}

/** Storage for the agent's state file. Calls must not overlap. Chunks are consumed lazily as they are written. */
export interface AgentStateStorage {
  /** Returns the content, or `undefined` if the file does not exist. */
  read(): Promise<Uint8Array | undefined>;
  /** Replaces the content durably and atomically, so a crash leaves either the old or the new content. */
  replace(chunks: Iterable<Uint8Array>): Promise<void>;
  /**
   * Appends to the content durably. After a crash or an error, arbitrary bytes may follow the previous content, so the
   * next write must be a `replace`.
   */
  append(chunks: Iterable<Uint8Array>): Promise<void>;
  /** Closes the file. A later write reopens it. */
  close(): Promise<void>;
}

/** Compares a volume on this node with the data that a task expects, and notes the ID of an `unmarked` one. It applies `StartsEmpty`. */
export type CheckVolume = (expected: ExpectedVolume, signal: AbortSignal) => Promise<VolumeCheck>;

/** Returns the mount point of the disk that had the files of a host path, if it is not mounted and the path is empty. */
export type FindUnmountedDisk = (path: string, signal: AbortSignal) => Promise<string | undefined>;

/** Returns the data directories in a volume or a host path of this node. Their paths are relative to `subpath`. */
export type FindDatabases = (
  search: { readonly volume: VolumeReference; readonly subpath: string; readonly paths: readonly string[] },
  signal: AbortSignal,
) => Promise<ReadonlyArray<{ readonly path: string; readonly server: DatabaseServer }>>;

/** Removes the stand-ins that have opened a volume or a host path. See `startStandIn`. */
export type StopStandIns = (source: string) => Promise<void>;

/** Runs a command in a container, yields its output, and returns its exit code. An abort need not end the process. */
export type Exec = (
  id: ContainerId,
  command: ContainerCommand,
  signal: AbortSignal,
) => AsyncGenerator<{ readonly bytes: Uint8Array }, number>;
