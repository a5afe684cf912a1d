import { assert, type Instant } from '../base/index.ts';
import { concernsMembers } from '../control/index.ts';
import {
  type Cluster,
  type ClusterId,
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

/** Swarm's, shown where init names none. */
const DEFAULT_ADDRESS_POOL = ['10.0.0.0/8'];
const DEFAULT_SUBNET_SIZE = 24;

/** The cluster's own authority as `ca/` makes it; all PEM but the tokens. */
export interface ClusterAuthority {
  readonly rootCertificate: string;
  readonly rootKey: string;
  readonly workerJoinToken: string;
  readonly managerJoinToken: string;
  /** Where managers lock what they keep on disk. */
  readonly unlockKey?: string;
  readonly tlsInfo: Cluster['TLSInfo'];
}

export interface BootstrapInput {
  /** Checked already. */
  readonly request: SwarmInitRequest;
  readonly clusterId: ClusterId;
  readonly nodeId: NodeId;
  /** That of the node; absent where nodes talk without certificates. */
  readonly certificate?: NodeCertificate;
  /** Of the network of published ports; a cluster without one publishes none on all nodes. */
  readonly ingressId?: NetworkId;
  readonly authority: ClusterAuthority;
  /** Host and port at which other managers and agents reach this one. */
  readonly managerAddress: string;
  /** The same without port. */
  readonly nodeAddress: string;
  readonly description?: NodeDescription;
}

/** What `swarm init` writes first: the cluster with its settings, this node as its only manager, and the ingress network. */
export function bootstrap(input: BootstrapInput): Transaction {
  const { ingressId } = input;
  return {
    preconditions: [{ kind: 'absent', table: 'cluster', id: input.clusterId }],
    changes: [
      { kind: 'put', table: 'cluster', object: clusterOf(input), newVersion: true },
      { kind: 'put', table: 'node', object: managerNode(input), newVersion: true },
      ...(ingressId === undefined ? [] : [ingressChange(ingressId)]),
    ],
  };
}

/** Stamped by the store as it applies. */
const unborn = { Version: { Index: 0 }, CreatedAt: '', UpdatedAt: '' };

function ingressChange(ID: NetworkId): Change {
  return { kind: 'put', table: 'network', object: ingressNetwork(ID), newVersion: true };
}

/** As Swarm makes it. Its subnet is the first of the cluster's pools that no node uses, since it is allocated first. */
export function ingressNetwork(ID: NetworkId): Network {
  return {
    ...unborn,
    ID,
    Spec: { Name: 'ingress', Driver: 'overlay', IPAM: {}, Ingress: true, Labels: {} },
    Internal: { Revision: 0 },
  };
}

function clusterOf({ request, clusterId, authority, description }: BootstrapInput): Cluster {
  // Nobody is there yet who could do less.
  const { Version, NewestLevel } = rucheVersionOf(description);
  const { DefaultAddrPool = [], SubnetSize = 0, DataPathPort = 0 } = request;
  return {
    ...unborn,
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
      Epoch: 1,
      FeatureLevel: NewestLevel,
      FeatureVersion: Version,
    },
  };
}

/** This node as a manager that has not been heard yet. */
export function managerNode(input: Omit<BootstrapInput, 'clusterId' | 'ingressId' | 'authority'>): Node {
  const { request, nodeId, certificate, managerAddress, nodeAddress, description } = input;
  return {
    ...unborn,
    ID: nodeId,
    // A text of the request that init has checked.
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
      ...(certificate && { Certificates: [certificate], ManagerUntil: certificate.ValidUntil }),
    },
  };
}

/** The epoch that a survivor begins. By the second of the wall clock: one state may be taken up again more than once, and the last one counts. */
export function epochAfter(epoch: number, now: Instant): number {
  return Math.max(epoch + 1, Math.floor(now / 1_000));
}

/**
 * What the survivor of a lost majority writes before it decides anything else. With a new epoch no agent listens to a former manager any more,
 * and those that come back find that they are workers.
 */
export function takeOver(view: View, survivor: NodeId, Epoch: number): Transaction {
  const cluster = view.cluster();
  assert(cluster, 'a manager that survives has the state of its cluster');
  const { Internal } = cluster;
  const changes: Change[] = [
    { kind: 'put', table: 'cluster', object: { ...cluster, Internal: { ...Internal, Epoch } } },
  ];
  for (const node of view.list('node')) {
    if (node.ID === survivor) changes.push(...givenRole(node, 'manager'));
    else if (concernsMembers(node)) changes.push(...givenRole(node, 'worker'));
  }
  return { preconditions: [], changes };
}

function givenRole(node: Node, Role: 'manager' | 'worker'): Change[] {
  const { ManagerStatus, ...rest } = node;
  const object = {
    ...rest,
    Spec: { ...node.Spec, Role },
    Internal: { ...node.Internal, Role },
    ...(Role === 'manager' && ManagerStatus && { ManagerStatus }),
  };
  return [{ kind: 'put', table: 'node', object, ...(node.Spec.Role !== Role && { newVersion: true }) }];
}
