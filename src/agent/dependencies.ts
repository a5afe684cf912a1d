import type { ContainerEndpoint, JoinedNetwork } from '../engine/index.ts';
import type { NetworkFact, NetworkId, NodeEnd, NodeId, PortConfig, TaskId, TunnelKey } from '../model/index.ts';
import type { AssignedTask } from '../rpc/index.ts';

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

/** The network namespaces of tasks. Both calls are idempotent; what fails throws and is tried again. */
export interface TaskNetwork {
  /** Where tasks in networks of the cluster ask for names; absent: as the engine says. */
  readonly nameServer?: string;
  /**
   * Makes the task's namespace unless it is there and gives its place, the same each time; `undefined` = the engine's own network and ports. Resolves when
   * the task is in its networks, and `ports` of the node lead to it, or will as soon as `linked` says so. Rejects with a `Refusal` where another has one of them, and soon after
   * `signal` aborts: what was made until then is there until `release`.
   */
  prepare(
    taskId: TaskId,
    networks: readonly NetworkId[],
    ports: readonly PortConfig[],
    signal: AbortSignal,
  ): Promise<TaskPlace | undefined>;
  /** Tasks can be in no overlay network. */
  readonly lacksNetworks?: true;
  /** How the engine is to connect the container of a task, where it does that itself. Absent: tasks get a namespace. */
  endpoints?(task: Pick<AssignedTask, 'ServiceID' | 'NetworksAttachments'>): readonly ContainerEndpoint[];
  /** Takes it away; also when there is none. */
  release(taskId: TaskId): Promise<void>;
  /** All that the node knows of its networks, as soon as it does and whenever that changed; the map is live. Absent: there are none. */
  know?(facts: ReadonlyMap<string, NetworkFact>, nodeId: NodeId): void;
  /** Resolves when the kernel holds all that `know` was told before this call. */
  known?(): Promise<void>;
  /** The networks in which the node has addresses of its own, by what `know` was told. */
  readonly ends?: () => readonly NodeEnd[];
  /** The keys by which other nodes reach this one in encrypted networks; absent where it can be in none. */
  tunnelKeys?(): readonly TunnelKey[] | undefined;
  /** Ports such as `tcp/22` that all nodes publish but this one: programs of its machine have them. */
  keptPorts?(): readonly string[];
  /** From now on this one alone hears when they have changed. */
  onKeptPorts?(listener: () => void): void;
  /** Takes away all that there is of networks, for a node that leaves the cluster: its tasks are gone. */
  leave?(): Promise<void>;
  /** Ends this process's part; networks stay as they are. */
  close?(): void;
  /** Tasks of this node that have one, also those that an earlier process made and nobody knows any more. Absent: none outlives a process. */
  list?(): Promise<readonly TaskId[]>;
}

/** For engines that bring their own network. */
export const noTaskNetwork: TaskNetwork = {
  prepare: () => Promise.resolve(undefined),
  release: () => Promise.resolve(),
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
  /** In place of what the task had. Rejects with a `Refusal`, and leaves none of them then. */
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
