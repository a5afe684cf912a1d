import type { Instant } from '../../../src/base/index.ts';
import {
  type Cluster,
  type ClusterId,
  type DesiredState,
  defaultSwarmSpec,
  type Node,
  type NodeId,
  type NodeSpec,
  type NodeState,
  type Service,
  type ServiceId,
  type ServiceMode,
  type ServiceSpec,
  type SwarmSpec,
  type Task,
  type TaskId,
  type TaskInternal,
  type TaskState,
  type TaskStatus,
  timestamp,
} from '../../../src/model/index.ts';
import { type Change, type Commit, MAX_CHANGES } from '../../../src/store/change.ts';
import { Store } from '../../../src/store/store.ts';
import type { Tables, WritableTable } from '../../../src/store/tables.ts';

/**
 * Input for a test node. The builders in this file supply defaults, so a test specifies only the fields that matter.
 */

export interface NodeInput {
  /** Defaults to `node1`, `node2`, and so on. */
  readonly id?: string;
  readonly hostname?: string;
  readonly role?: 'worker' | 'manager';
  readonly availability?: 'active' | 'pause' | 'drain';
  readonly state?: NodeState;
  readonly labels?: Readonly<Record<string, string>>;
  readonly nanoCpus?: number;
  readonly memoryBytes?: number;
  readonly spec?: Partial<NodeSpec>;
  readonly description?: Node['Description'];
  readonly internal?: Partial<Node['Internal']>;
}

export interface ServiceInput {
  /** Defaults to `service1`, `service2`, and so on. */
  readonly id?: string;
  readonly name?: string;
  /** The replica count of a replicated service. Defaults to 1. */
  readonly replicas?: number;
  readonly mode?: ServiceMode;
  readonly image?: string;
  readonly spec?: Partial<ServiceSpec>;
  readonly internal?: Partial<Service['Internal']>;
}

export interface TaskInput {
  /** Defaults to `task1`, `task2`, and so on. */
  readonly id?: string;
  /** Defaults to the first service. */
  readonly service?: string;
  /** Defaults to the task's position in the list, starting at 1. */
  readonly slot?: number;
  readonly node?: string;
  /** Defaults to `new`. */
  readonly state?: TaskState;
  /** Defaults to `running`. */
  readonly desired?: DesiredState;
  readonly status?: Partial<TaskStatus>;
  readonly internal?: Partial<TaskInternal>;
}

export interface ClusterInput {
  readonly spec?: Partial<SwarmSpec>;
  /** A number creates that many active, ready nodes. */
  readonly nodes?: number | readonly NodeInput[];
  readonly service?: ServiceInput;
  readonly services?: readonly ServiceInput[];
  readonly tasks?: readonly TaskInput[];
  readonly storeTime?: Instant;
}

/**
 * Creates a store with a cluster object and the specified objects. Stored objects are frozen, so mutating one throws.
 */
export function cluster(input: ClusterInput = {}): Store {
  const store = new Store();
  store.onCommit(freezeChanges);
  const storeTime = input.storeTime ?? 0;
  const nodes = typeof input.nodes === 'number' ? Array.from({ length: input.nodes }, () => ({})) : (input.nodes ?? []);
  const services = [...(input.service === undefined ? [] : [input.service]), ...(input.services ?? [])];
  write(store, [{ kind: 'put', table: 'cluster', object: clusterObject(input.spec) }], storeTime);
  write(
    store,
    nodes.map((node, at) => put('node', nodeObject(node, at + 1))),
  );
  write(
    store,
    services.map((service, at) => put('service', serviceObject(service, at + 1))),
  );
  write(
    store,
    (input.tasks ?? []).map((task, at) => put('task', taskObject(store, task, at + 1))),
  );
  return store;
}

/** Applies `changes` as the next log entry. The store time does not advance unless `storeTime` is passed. */
export function write(store: Store, changes: readonly Change[], storeTime: Instant = store.storeTime): Commit {
  const transactions = [];
  for (let from = 0; from < changes.length; from += MAX_CHANGES)
    transactions.push({ preconditions: [], changes: changes.slice(from, from + MAX_CHANGES) });
  return store.apply(store.index + 1, { version: 1, epoch: 1, storeTime, transactions }).commit;
}

export function put<T extends WritableTable>(table: T, object: Tables[T]): Change {
  // The cast is safe because the signature pairs each table with its object type.
  return { kind: 'put', table, object } as Change;
}

export const initialMetadata = { Version: { Index: 0 }, CreatedAt: timestamp(0), UpdatedAt: timestamp(0) };

export function clusterObject(spec: Partial<SwarmSpec> = {}): Cluster {
  return {
    ...initialMetadata,
    ID: 'cluster1' as ClusterId,
    Spec: { ...defaultSwarmSpec, ...spec },
    TLSInfo: { TrustRoot: '', CertIssuerSubject: '', CertIssuerPublicKey: '' },
    RootRotationInProgress: false,
    DefaultAddrPool: ['10.0.0.0/8'],
    SubnetSize: 24,
    DataPathPort: 4789,
    Internal: {
      Revision: 0,
      RootCACert: '',
      RootCAKey: '',
      WorkerJoinToken: '',
      ManagerJoinToken: '',
      Epoch: 1,
      FeatureLevel: 6,
    },
  };
}

export function nodeObject(input: NodeInput = {}, number = 1): Node {
  const id = input.id ?? `node${number}`;
  return {
    ...initialMetadata,
    ID: id as NodeId,
    Spec: {
      Role: input.role ?? 'worker',
      Availability: input.availability ?? 'active',
      ...(input.labels === undefined ? {} : { Labels: input.labels }),
      ...input.spec,
    },
    Description: {
      Hostname: input.hostname ?? id,
      Platform: { Architecture: 'x86_64', OS: 'linux' },
      Resources: { NanoCPUs: input.nanoCpus ?? 4e9, MemoryBytes: input.memoryBytes ?? 8e9 },
      Engine: { EngineVersion: '1.0.0' },
      ...input.description,
    },
    Status: { State: input.state ?? 'ready', Addr: '127.0.0.1' },
    Internal: { Revision: 0, Role: input.role ?? 'worker', Membership: 'accepted', ...input.internal },
  };
}

export function serviceObject(input: ServiceInput = {}, number = 1): Service {
  const id = input.id ?? `service${number}`;
  return {
    ...initialMetadata,
    ID: id as ServiceId,
    Spec: {
      Name: input.name ?? id,
      TaskTemplate: { ContainerSpec: { Image: input.image ?? 'busybox:1.36' } },
      Mode: input.mode ?? { Replicated: { Replicas: input.replicas ?? 1 } },
      ...input.spec,
    },
    Internal: { Revision: 0, SpecVersion: 0, ...input.internal },
  };
}

/**
 * Builds a task for a service in `store`. It uses the service's current template unless `internal` overrides the spec
 * version.
 */
export function taskObject(store: Store, input: TaskInput = {}, number = 1): Task {
  const [first] = store.list('service');
  const service = input.service === undefined ? first : store.get('service', input.service);
  const state = input.state ?? 'new';
  return {
    ...initialMetadata,
    ID: (input.id ?? `task${number}`) as TaskId,
    ServiceID: (input.service ?? service?.ID ?? 'service1') as ServiceId,
    Slot: input.slot ?? number,
    ...(input.node === undefined ? {} : { NodeID: input.node as NodeId }),
    Status: { Timestamp: timestamp(store.storeTime), State: state, Message: state, ...input.status },
    DesiredState: input.desired ?? 'running',
    Internal: {
      Revision: 0,
      SpecVersion: service?.Internal.SpecVersion ?? 1,
      AppliedAt: store.storeTime,
      ...input.internal,
    },
  };
}

function freezeChanges(commit: Commit): void {
  for (const { after } of commit.changes) freeze(after);
}

function freeze(value: unknown): void {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value) || Object.isFrozen(value)) return;
  Object.freeze(value);
  for (const field of Object.values(value)) freeze(field);
}
