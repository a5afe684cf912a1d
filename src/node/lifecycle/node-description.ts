import type { AgentNetwork } from '../../agent/index.ts';
import {
  type DataPath,
  featureLevels,
  type NodeDescription,
  parseGenericResources,
  type RucheVersion,
} from '../../model/index.ts';
import { machineRanges, mtuAt } from '../../network/index.ts';
import type { NodeConfig } from '../context.ts';

const NANO = 1_000_000_000;

/** What else there is to tell of a node. */
export interface MoreOfNode {
  readonly version: string;
  /** Where it listens, or would, as a manager. */
  readonly managerAddress: string | undefined;
  readonly network: Pick<AgentNetwork, 'status'>;
  readonly dataPath?: DataPath;
}

/** So many ports that programs keep are told: more are a range that somebody should not have published. */
const MOST_KEPT_PORTS = 100;

/** This program, as the cluster has to know it. */
export const rucheVersion = (version: string): RucheVersion => ({ Version: version, ...featureLevels });

/** With what managers must know besides, also this machine's own addresses and routes. Asked for anew with each description: it changes. */
export function withInternal(
  described: Partial<NodeDescription>,
  { version, managerAddress: ManagerAddr, network, dataPath: DataPath }: MoreOfNode,
): Partial<NodeDescription> {
  const TunnelKeys = network.status.tunnelKeys();
  const KeptPorts = network.status.portConflicts().slice(0, MOST_KEPT_PORTS);
  return {
    ...described,
    Internal: {
      Ranges: machineRanges(),
      ...(ManagerAddr !== undefined && { ManagerAddr }),
      ...(DataPath !== undefined && { DataPath }),
      Ruche: rucheVersion(version),
      ...(TunnelKeys !== undefined && { TunnelKeys }),
      ...(KeptPorts.length > 0 && { KeptPorts }),
      ...(!network.status.supportsOverlay && { LacksNetworks: true }),
    },
  };
}

/** Where the packets of a node's networks come and go: `chosen`, else the address by which others know it. */
export function dataPathOf(host: string, chosen?: string): DataPath {
  const mtu = mtuAt(chosen ?? host);
  return { ...(chosen !== undefined && { Address: chosen }), ...(mtu !== undefined && { MTU: mtu }) };
}

type Settings = Pick<NodeConfig, 'hostname' | 'offerCpus' | 'offerMemoryBytes' | 'nodeGenericResources'>;

/** What the configuration says of this node, in place of what its engine sees. It offers no more than there is. */
export function asConfigured(
  { hostname, offerCpus, offerMemoryBytes, nodeGenericResources }: Settings,
  described: NodeDescription,
): Partial<NodeDescription> {
  const { Resources } = described;
  const nanoCpus = Number(Resources?.NanoCPUs ?? 0);
  const memoryBytes = Number(Resources?.MemoryBytes ?? 0);
  const generic = parseGenericResources(nodeGenericResources) ?? [];
  return {
    ...(hostname === '' ? {} : { Hostname: hostname }),
    Resources: {
      ...Resources,
      NanoCPUs: offerCpus === 0 ? nanoCpus : Math.min(nanoCpus, Math.round(offerCpus * NANO)),
      MemoryBytes: offerMemoryBytes === 0 ? memoryBytes : Math.min(memoryBytes, offerMemoryBytes),
      ...(generic.length === 0 ? {} : { GenericResources: generic }),
    },
  };
}
