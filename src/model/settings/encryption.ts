import { commandOf } from '../../commands/index.ts';
import type { SwarmSpec } from '../cluster/cluster.ts';
import { ENCRYPTION_LABEL, PATH_MTU_LABEL } from '../labels/encryption-labels.ts';
import { labelValue } from '../labels/lookup.ts';
import { DEFAULT_DATA_PATH_MTU } from '../network/network-record.ts';
import { hasEncryptedOption, isClusterWide } from '../network/rules.ts';
import { MIN_DATA_PATH_MTU } from '../node/data-path.ts';
import type { NetworkSpec } from '../spec/network.ts';

/** Whether a cluster encrypts all of its overlay networks, regardless of their options. */
export function isClusterEncrypted(spec: SwarmSpec | undefined): boolean {
  return labelValue(spec ?? {}, ENCRYPTION_LABEL);
}

/** Whether a network's traffic may cross between nodes only through WireGuard. */
export function isEncrypted(network: NetworkSpec, cluster: SwarmSpec | undefined): boolean {
  return isClusterWide(network) && (hasEncryptedOption(network) || isClusterEncrypted(cluster));
}

/**
 * Returns the cluster's limit for the packets between nodes in bytes, if it has one. An encrypted cluster does not rely
 * on jumbo frames, which many cloud interfaces offer although the path between public addresses does not carry them.
 */
export function pathMtuOf(spec: SwarmSpec | undefined): number | undefined {
  return labelValue(spec ?? {}, PATH_MTU_LABEL) ?? (isClusterEncrypted(spec) ? DEFAULT_DATA_PATH_MTU : undefined);
}

/** Every link that can carry IPv6 has at least this MTU, in bytes. */
const MIN_AUTOMATIC_PATH_MTU = 1_280;

/**
 * Returns why the cluster does not adapt to the result of a probe, as a clause about the node that reported it. That
 * may be any worker, and very small packets would slow all networks even after it has left, so an administrator decides.
 */
export function probedMtuProblem(spec: SwarmSpec, probedBytes: number): string | undefined {
  const bytes = Math.max(MIN_DATA_PATH_MTU, probedBytes);
  if (bytes >= Math.min(MIN_AUTOMATIC_PATH_MTU, pathMtuOf(spec) ?? DEFAULT_DATA_PATH_MTU)) return undefined;
  return `it receives only packets of up to ${bytes} bytes; repair its network, or lower the MTU of the whole cluster with: ${commandOf({ Kind: 'set-cluster-label', Label: PATH_MTU_LABEL, Value: String(bytes) })}`;
}

/** Lowers the path MTU to a result that has no `probedMtuProblem`. Returns the same spec if nothing changes. */
export function withProbedMtu(spec: SwarmSpec, probedBytes: number): SwarmSpec {
  const bytes = Math.max(MIN_DATA_PATH_MTU, probedBytes);
  // No probe is larger than the default, so that result says nothing against a higher setting.
  if (bytes >= Math.min(DEFAULT_DATA_PATH_MTU, pathMtuOf(spec) ?? DEFAULT_DATA_PATH_MTU)) return spec;
  return { ...spec, Labels: { ...spec.Labels, [PATH_MTU_LABEL]: String(bytes) } };
}

/** Returns the UDP ports of WireGuard, indexed by the slot of a key. */
export function tunnelPorts(dataPathPort: number): readonly number[] {
  return [dataPathPort + 1, dataPathPort + 2];
}

/** One host's part in a test of the UDP ports between hosts. All of them must run their parts at the same time. */
export interface PortProbe {
  /** A random value that all participants share. */
  readonly id: string;
  readonly transport: 'wireguard' | 'vxlan';
  readonly dataPathPort: number;
  /** The name of this host among the participants. */
  readonly self: string;
  readonly peers: ReadonlyArray<{ readonly name: string; readonly address: string }>;
}

/** What a host has received from one peer. */
export interface PortProbeResult {
  /** The ports of this host on which nothing has arrived. */
  readonly blockedPorts: readonly number[];
  /** Whether the peer has confirmed that it receives this host's packets on all ports. */
  readonly isAcknowledged: boolean;
  /** The size of the largest IP packet that has arrived, in bytes. It is at most 1,500, and it is measured only for WireGuard. */
  readonly mtu: number;
}

/** Checks whether this host can exchange overlay traffic. The message of an error is a clause about the host. */
export interface PortProber {
  /** Rejects if the host has no WireGuard, or if another program has one of its ports. */
  requireWireGuard(dataPathPort: number): Promise<void>;
  /** Returns one result for each peer, in their order. It takes a second, or several if a port is blocked. */
  probe(probe: PortProbe): Promise<readonly PortProbeResult[]>;
}

/** The names of the two participants when a host joins. */
export const JOIN_PROBE_NAMES = { manager: 'manager', newNode: 'new node' } as const;

export const WIREGUARD_MISSING = `it has no WireGuard; install wireguard-tools and, if the kernel has no WireGuard, wireguard-go, and then run: ${commandOf({ Kind: 'restart-daemon' })}`;

/** A restore cannot know whether encryption was turned on after its backup. */
export const UNENCRYPTED_BACKUP_WARNING = `the cluster did not encrypt the traffic between its nodes at the time of the backup, so the restored one does not either; to encrypt it, run when the nodes are ready: ${commandOf({ Kind: 'enable-encryption' })}`;
