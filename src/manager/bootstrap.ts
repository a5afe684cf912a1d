import { assert, type Instant } from '../base/index.ts';
import { affectsMembership } from '../control/index.ts';
import {
  type Cluster,
  type ClusterId,
  DEFAULT_ADDRESS_POOL,
  DEFAULT_DATA_PATH_PORT,
  initialSwarmSpec,
  type Network,
  type NetworkId,
  type Node,
  type NodeCertificate,
  type NodeDescription,
  type NodeId,
  type NodeSpec,
  rucheVersionOf,
  type SwarmInitRequest,
} from '../model/index.ts';
import type { Change, Transaction, View } from '../store/index.ts';

const DEFAULT_SUBNET_SIZE = 24;

/** The cluster's certificate authority, as created by `ca/`. The root certificate and key are PEM-encoded. */
export interface ClusterAuthority {
  readonly rootCertificate: string;
  readonly rootKey: string;
  readonly workerJoinToken: string;
  readonly managerJoinToken: string;
  /** The key that protects the managers' on-disk state. Set only if autolock is enabled. */
  readonly unlockKey?: string;
  /** Without it, the logs of tasks are not kept after their removal. */
  readonly logKey?: string;
  readonly tlsInfo: Cluster['TLSInfo'];
}

export interface BootstrapInput {
  /** The request must already be validated. */
  readonly request: SwarmInitRequest;
  readonly clusterId: ClusterId;
  readonly nodeId: NodeId;
  /** The node's certificate. Absent if nodes communicate without TLS. */
  readonly certificate?: NodeCertificate;
  /** The ID of the ingress network. A cluster without one has no routing mesh. */
  readonly ingressId?: NetworkId;
  readonly authority: ClusterAuthority;
  /** The host and port at which other managers and agents reach this manager. */
  readonly managerAddress: string;
  /** The same address without the port. */
  readonly nodeAddress: string;
  readonly description?: NodeDescription;
}

/** Builds the first transaction of `swarm init`, which creates the cluster, this node and the ingress network. */
export function bootstrap(input: BootstrapInput): Transaction {
  const { ingressId } = input;
  return {
    preconditions: [{ kind: 'absent', table: 'cluster', id: input.clusterId }],
    changes: [
      { kind: 'put', table: 'cluster', object: initialCluster(input), newVersion: true },
      { kind: 'put', table: 'node', object: managerNode(input), newVersion: true },
      ...(ingressId === undefined ? [] : [ingressChange(ingressId)]),
    ],
  };
}

/** Placeholder metadata. The store sets the real values when it applies the change. */
const UNSET_METADATA = { Version: { Index: 0 }, CreatedAt: '', UpdatedAt: '' };

function ingressChange(ID: NetworkId): Change {
  return { kind: 'put', table: 'network', object: ingressNetwork(ID), newVersion: true };
}

/** Returns the ingress network as Docker Swarm creates it. It gets the first pool subnet that no node uses. */
export function ingressNetwork(ID: NetworkId): Network {
  return {
    ...UNSET_METADATA,
    ID,
    Spec: { Name: 'ingress', Driver: 'overlay', IPAM: {}, Ingress: true, Labels: {} },
    Internal: { Revision: 0 },
  };
}

function initialCluster({ request, clusterId, authority, description }: BootstrapInput): Cluster {
  // This is the only node, so the cluster can start at its newest feature level.
  const { Version, NewestLevel } = rucheVersionOf(description);
  const { DefaultAddrPool = [], SubnetSize = 0, DataPathPort = 0 } = request;
  // The root is new, so the next update must not take this value for a request to rotate it.
  const LastForcedRotation = Number(request.Spec?.CAConfig?.ForceRotate ?? 0);
  return {
    ...UNSET_METADATA,
    ID: clusterId,
    Spec: initialSwarmSpec(request.Spec ?? {}, request.AutoLockManagers === true),
    TLSInfo: authority.tlsInfo,
    RootRotationInProgress: false,
    DefaultAddrPool: DefaultAddrPool.length > 0 ? DefaultAddrPool : DEFAULT_ADDRESS_POOL,
    SubnetSize: SubnetSize === 0 ? DEFAULT_SUBNET_SIZE : SubnetSize,
    DataPathPort: DataPathPort === 0 ? DEFAULT_DATA_PATH_PORT : DataPathPort,
    Internal: {
      Revision: 0,
      RootCACert: authority.rootCertificate,
      RootCAKey: authority.rootKey,
      WorkerJoinToken: authority.workerJoinToken,
      ManagerJoinToken: authority.managerJoinToken,
      ...(authority.unlockKey !== undefined && { UnlockKey: authority.unlockKey }),
      ...(authority.logKey !== undefined && { LogKey: authority.logKey }),
      ...(LastForcedRotation !== 0 && { LastForcedRotation }),
      Epoch: 1,
      FeatureLevel: NewestLevel,
      FeatureVersion: Version,
    },
  };
}

/** Returns this node as a manager whose agent has not connected yet. */
export function managerNode(input: Omit<BootstrapInput, 'clusterId' | 'ingressId' | 'authority'>): Node {
  const { request, nodeId, certificate, managerAddress, nodeAddress, description } = input;
  return {
    ...UNSET_METADATA,
    ID: nodeId,
    // `swarm init` has already validated this string.
    Spec: {
      Role: 'manager',
      Availability: (request.Availability || 'active') as NonNullable<NodeSpec['Availability']>,
    },
    ...(description === undefined ? {} : { Description: description }),
    Status: { State: 'unknown', Addr: nodeAddress },
    ManagerStatus: { Leader: true, Reachability: 'reachable', Addr: managerAddress },
    Internal: {
      Revision: 0,
      Role: 'manager',
      Membership: 'accepted',
      ...(certificate && { Certificates: [certificate], ManagerCertExpiry: certificate.ValidUntil }),
    },
  };
}

/**
 * Returns the epoch for a force-new-cluster recovery. It is based on wall-clock seconds, because the same state may be
 * recovered more than once and the latest recovery must win.
 */
export function nextEpoch(epoch: number, now: Instant): number {
  return Math.max(epoch + 1, Math.floor(now / 1_000));
}

/**
 * Builds the first transaction of a force-new-cluster recovery. The new epoch makes agents ignore the former managers,
 * and those managers become workers if they return.
 */
export function forceNewCluster(view: View, managerId: NodeId, Epoch: number): Transaction {
  const cluster = view.cluster();
  assert(cluster, 'force-new-cluster requires existing cluster state');
  const { Internal } = cluster;
  const changes: Change[] = [
    { kind: 'put', table: 'cluster', object: { ...cluster, Internal: { ...Internal, Epoch } } },
  ];
  for (const node of view.list('node')) {
    if (node.ID === managerId) changes.push(roleChange(node, 'manager'));
    else if (affectsMembership(node)) changes.push(roleChange(node, 'worker'));
  }
  return { preconditions: [], changes };
}

function roleChange(node: Node, Role: 'manager' | 'worker'): Change {
  const { ManagerStatus, ...rest } = node;
  const object = {
    ...rest,
    Spec: { ...node.Spec, Role },
    Internal: { ...node.Internal, Role },
    ...(Role === 'manager' && ManagerStatus && { ManagerStatus }),
  };
  return { kind: 'put', table: 'node', object, ...(node.Spec.Role !== Role && { newVersion: true }) };
}
