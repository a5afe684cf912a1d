import type { ContainerEndpoint, JoinedNetwork } from '../engine/index.ts';
import type { NetworkFact, NetworkId, NodeEnd, NodeId, PortConfig, TaskId, TunnelKey } from '../model/index.ts';
import type { AssignedTask } from '../rpc/index.ts';
import type { Asking } from './container/dns-config.ts';

/** Where the agent logs: events with fields. A pino logger is one. */
export interface AgentLog {
  debug(fields: Readonly<Record<string, unknown>>, event: string): void;
  info(fields: Readonly<Record<string, unknown>>, event: string): void;
  warn(fields: Readonly<Record<string, unknown>>, event: string): void;
  error(fields: Readonly<Record<string, unknown>>, event: string): void;
}

/** Where a task runs, and the ports of its node that lead to it, with their numbers. */
export interface TaskPlace {
  /** Of its network namespace; absent where the engine makes that itself. */
  readonly path?: string;
  readonly ports: readonly PortConfig[];
  /** Of its own, by which others know it. */
  readonly addresses?: readonly string[];
  /** Those that it is in, as the engine is to show them. */
  readonly networks?: readonly JoinedNetwork[];
  /** Where there is more to do than a container has to wait for to be made: resolves when it may start, rejects when that can't be done. */
  readonly linked?: Promise<void>;
}

/** The embedded DNS server that resolves service names for tasks. */
export interface TaskDns {
  readonly address: string;
  /** Whether containers query the server themselves, or the engine's own resolver forwards to it. */
  readonly mode: Asking;
}

/** Sets up and removes the networking of individual tasks. All calls are idempotent, and the agent retries a call that fails. */
export interface TaskNetwork {
  /** `undefined` if tasks use the engine's DNS configuration. */
  readonly dns: TaskDns | undefined;
  /**
   * Creates the task's sandbox unless it exists. Resolves when the task is attached to its networks and `ports` are published, or will be once
   * `linked` resolves. Rejects if a port is in use, and soon after `signal` aborts; anything created so far remains until `release`.
   *
   * @returns The same sandbox on every call, or `undefined` if the engine provides the task's network and ports.
   */
  prepare(
    taskId: TaskId,
    networks: readonly NetworkId[],
    ports: readonly PortConfig[],
    signal: AbortSignal,
  ): Promise<TaskPlace | undefined>;
  /** The endpoints that the engine must connect the container to. Empty if the container joins a prepared namespace instead. */
  endpoints(task: Pick<AssignedTask, 'ServiceID' | 'NetworksAttachments'>): readonly ContainerEndpoint[];
  /** Removes the task's sandbox, if it has one. */
  release(taskId: TaskId): Promise<void>;
  /** The tasks that have a namespace on this node, including namespaces that an earlier process left behind. */
  list(): Promise<readonly TaskId[]>;
}

/** Programs the cluster's networks and load balancers into this node's kernel. */
export interface DataPlane {
  /** Sets the desired state. The agent calls this with the first assignments and after every change. The map is live, not a copy. */
  update(facts: ReadonlyMap<string, NetworkFact>, nodeId: NodeId): void;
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
  /** The networks in which the node itself has addresses. */
  nodeEndpoints(): readonly NodeEnd[];
  /** The node's WireGuard public keys, or `undefined` if it does not support encrypted networks. */
  tunnelKeys(): readonly TunnelKey[] | undefined;
  /** Ingress ports, such as `tcp/22`, that this node cannot publish because a process on the host uses them. */
  portConflicts(): readonly string[];
  /** Sets the listener for changes to `portConflicts`, replacing the previous listener. */
  onPortConflictsChanged(listener: () => void): void;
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
  },
};

/** A secret or config as one task is to see it. */
export interface TaskFile {
  readonly bytes: Uint8Array;
  readonly uid: number;
  readonly gid: number;
  readonly mode: number;
}

/**
 * Where the secrets and configs of tasks stand for their containers. They outlive this process, and not the machine's boot. Calls take effect
 * in their order, and may name tasks without files.
 */
export interface TaskFiles {
  /** On the node, of the file at this place in the task's list. */
  pathOf(taskId: TaskId, place: number): string;
  /** In place of what the task had. Rejects with a `RucheError`, and leaves none of them then. */
  write(taskId: TaskId, files: readonly TaskFile[]): Promise<void>;
  /** Whether they were all written, and not emptied since. */
  isWhole(taskId: TaskId): Promise<boolean>;
  /** Leaves files that hold nothing: engines want the mounts of an ended container for `docker cp`. */
  empty(taskId: TaskId): Promise<void>;
  remove(taskId: TaskId): Promise<void>;
  /** Removes those of all other tasks. */
  keepOnly(isKept: (taskId: TaskId) => boolean): Promise<void>;
}

/** The agent's one file. One call at a time; parts are asked for one by one as they are written. */
export interface AgentStateStorage {
  /** `undefined` when there is none. */
  read(): Promise<Uint8Array | undefined>;
  /** Durable and atomic: after a crash `read` gives the old or the new content, whole. */
  replace(parts: Iterable<Uint8Array>): Promise<void>;
  /**
   * Adds to the content, durably. After a crash in between, or a failure, anything may stand behind the content before; the next
   * write must then be a `replace`.
   */
  append(parts: Iterable<Uint8Array>): Promise<void>;
  /** Lets go of what it holds open; a later write opens it again. */
  close(): Promise<void>;
}
