import type { NetworkId, NodeId, ServiceId, TaskId } from '../ids.ts';
import type { Balance, MeshMode } from '../service/labels.ts';
import type { NetworkSettings, TunnelKey } from './network.ts';

/** Bytes that a packet between nodes may have, where a node does not tell. */
export const USUAL_DATA_PATH_MTU = 1500;

/** What a node is told of the networks that it is part of: enough to pass packets on, and no more. */
export type NetworkFact = NetworkFacts | NodeInNetwork | TaskInNetwork | ServiceInNetwork;

interface AnyFact {
  readonly Network: NetworkId;
}

export interface NetworkFacts extends AnyFact {
  readonly Kind: 'network';
  readonly Name: string;
  readonly VxlanID: number;
  /** UDP port at which all nodes take its packets. */
  readonly DataPathPort: number;
  readonly Subnets: readonly string[];
  /** Bytes of a packet between nodes, or on a bridge of one node, where the user chose them. */
  readonly MTU?: number;
  /** Bytes that a packet may have between any two nodes; only of the network of published ports, of which a node does not know all others. */
  readonly DataPathMTU?: number;
  readonly Internal: boolean;
  /** It is that of published ports. */
  readonly Ingress: boolean;
  /** Between nodes its packets go through tunnels alone. */
  readonly Encrypted?: true;
  /** Of a network that each node has for itself: it has no subnets here, and no VXLAN id. */
  readonly Driver?: NodeDriver;
}

/** Who carries a network on the nodes, and how. */
export interface NodeDriver extends NetworkSettings {
  readonly Name: string;
  /** The network of each node that has the settings instead. */
  readonly ConfigFrom?: string;
}

/** A node that runs tasks in the network, or the one that is told. */
export interface NodeInNetwork extends AnyFact {
  readonly Kind: 'node';
  readonly ID: NodeId;
  /** With the prefix length of their subnets, as all addresses here. */
  readonly Addresses: readonly string[];
  /** Where other nodes send the packets of networks for it. */
  readonly DataPathAddr: string;
  /** Bytes that a packet between nodes may have there, where the node tells. */
  readonly DataPathMTU?: number;
  /** Its kernel is in no network: its tasks are reached through its published ports alone. */
  readonly LacksNetworks?: true;
  /** Only in an encrypted network: the keys of its tunnels, that to be used first. */
  readonly TunnelKeys?: readonly TunnelKey[];
}

/** A network of the cluster with the addresses that one node has there itself. */
export interface NodeEnd {
  readonly network: NetworkFacts;
  readonly addresses: readonly string[];
}

export interface TaskInNetwork extends AnyFact {
  readonly Kind: 'task';
  readonly ID: TaskId;
  readonly NodeID: NodeId;
  readonly ServiceID: ServiceId;
  readonly Addresses: readonly string[];
  /** Which of the task's networks this is, from 0. */
  readonly Interface: number;
  /** Of its slot; 0 of a global service. */
  readonly Slot: number;
  /** Whether it takes connections to the service. */
  readonly IsServing: boolean;
  /** What its container calls itself; while it serves. */
  readonly Container?: string;
  /** Of a container that was started by hand: its name, and others that it has in this network. */
  readonly Names?: readonly string[];
  /** Whom its node asks for all names that are none of its networks; absent: whom the node asks for itself. */
  readonly NameServers?: readonly string[];
}

export interface ServiceInNetwork extends AnyFact {
  readonly Kind: 'service';
  readonly ID: ServiceId;
  /** Its own, and others that it has in this network. */
  readonly Names: readonly string[];
  readonly VirtualIPs: readonly string[];
  readonly Balance: Balance;
  /** Those that every node publishes; only in the network of published ports. */
  readonly Ports: readonly PublishedPortFact[];
}

export interface PublishedPortFact {
  /** Where the user gave it one. */
  readonly Name?: string;
  readonly Protocol: 'tcp' | 'udp' | 'sctp';
  readonly PublishedPort: number;
  readonly TargetPort: number;
  readonly Mode: MeshMode;
}

type Named =
  | Pick<NetworkFacts, 'Kind' | 'Network'>
  | Pick<NodeInNetwork | TaskInNetwork | ServiceInNetwork, 'Kind' | 'Network' | 'ID'>;

/** Names a fact; that of the network itself begins all others of it. */
export function networkFactKey(fact: Named): string {
  return fact.Kind === 'network' ? fact.Network : `${fact.Network} ${fact.Kind} ${fact.ID}`;
}
