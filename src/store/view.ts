import type { Instant } from '../base/index.ts';
import type { Cluster, IndexName, NetworkId, NodeId, ServiceId, Task, TaskTemplate } from '../model/index.ts';
import type { AddressOwners } from './indexes/network-owners.ts';
import type { TaskTotals } from './indexes/service-totals.ts';
import type { TableName, Tables } from './tables.ts';

/**
 * A read-only view of the state at one Raft log index. It is consistent only until the next `await`, after which it may
 * reflect newer entries. Lists iterate over live indexes, so copy anything that is needed after an `await`.
 */
export interface View {
  /** The index of the last applied entry. */
  readonly index: number;
  /** The store time of the last applied entry, in milliseconds. */
  readonly storeTime: Instant;
  cluster(): Cluster | undefined;
  get<T extends TableName>(table: T, id: string): Tables[T] | undefined;
  list<T extends TableName>(table: T): Iterable<Tables[T]>;
  count(table: TableName): number;
  /** Returns the committed number of nodes that are not down, in constant time. */
  liveNodeCount(): number;
  /** Returns the smallest data path MTU of all nodes, in bytes. */
  smallestDataPathMtu(): number;
  /** Returns the managers that built or loaded the pinned images of the committed services. They may have left the cluster. */
  buildOrigins(): Iterable<NodeId>;
  /** Returns the committed numbers of a service's tasks, in constant time. */
  taskTotals(serviceId: ServiceId): TaskTotals;
  /** Returns the committed numbers of objects that have an address in a network, in constant time. */
  addressOwners(networkId: NetworkId): AddressOwners;
  /** Returns the objects with this name, ignoring case. Nodes match by hostname. Tasks and templates have no name. */
  byName<T extends TableName>(table: T, name: string): ReadonlyArray<Tables[T]>;
  /** Returns the objects that have `key` in one of the indexes that their kind declares. */
  find<T extends TableName>(table: T, index: IndexName<T>, key: string): Iterable<Tables[T]>;
  /** Returns the objects whose ID starts with `prefix`, in O(log n) plus the size of the result. */
  byIdPrefix<T extends TableName>(table: T, prefix: string): ReadonlyArray<Tables[T]>;
  template(serviceId: ServiceId, specVersion: number): TaskTemplate | undefined;
  /** Returns all tasks of a service, including its task history. */
  tasksOfService(serviceId: ServiceId): Iterable<Task>;
  /** Returns the slots in which a service has current or past tasks. A staged view may also return emptied slots. */
  slotsOfService(serviceId: ServiceId): Iterable<number>;
  /** Returns the tasks in one slot of a replicated service. */
  tasksOfSlot(serviceId: ServiceId, slot: number): Iterable<Task>;
  tasksOfNode(nodeId: NodeId): Iterable<Task>;
}
