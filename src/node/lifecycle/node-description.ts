import type { AgentNetwork } from '../../agent/index.ts';
import {
  type DataPath,
  type DiskGrowth,
  type DiskPressure,
  featureLevels,
  type NodeCondition,
  type NodeDescription,
  type NodeRange,
  type PoolHealth,
  type ProxyReport,
  parseGenericResources,
  type RecordingErrors,
  type RucheVersion,
  type UnreachablePeers,
} from '../../model/index.ts';
import { MAX_RANGES, mtuAt, privateAddressFor } from '../../network/index.ts';
import type { NodeConfig } from '../context.ts';
import type { DeviceReport } from '../devices/node-devices.ts';

const NANO = 1_000_000_000;

/** The inputs for the Ruche-specific part of a node description. */
export interface InternalDetails {
  readonly version: string;
  /** The address on which the node listens, or would listen, as a manager. */
  readonly managerAddress: string | undefined;
  readonly network: Pick<AgentNetwork, 'status'>;
  /** The host's addresses and routes. */
  readonly ranges: readonly NodeRange[];
  readonly dataPath?: DataPath;
  readonly diskPressure?: DiskPressure | undefined;
  readonly diskGrowth?: DiskGrowth | undefined;
  readonly conditions?: readonly NodeCondition[];
  readonly unreachablePeers?: UnreachablePeers | undefined;
  readonly proxy?: ProxyReport | undefined;
  readonly recordingErrors?: RecordingErrors | undefined;
  readonly hasPool?: boolean;
  readonly hasTrash?: boolean;
  readonly earlyDeletion?: 'snapshots' | 'trash' | undefined;
  readonly isPoolUnsupported?: boolean;
  readonly isShuttingDown?: boolean;
  readonly poolProblem?: string | undefined;
  readonly poolWarning?: string | undefined;
  readonly poolHealth?: PoolHealth | undefined;
  readonly unmetRequirements?: readonly string[];
  readonly devices?: DeviceReport;
}

/** Limits the reported port conflicts. A longer list usually means that a port range was published by mistake. */
const MAX_REPORTED_CONFLICTS = 100;

/** Returns this binary's version and supported feature levels, as reported to the cluster. */
export const rucheVersion = (version: string): RucheVersion => ({ Version: version, ...featureLevels });

/** Adds the Ruche-specific fields that managers need. */
export function withInternal(described: Partial<NodeDescription>, details: InternalDetails): Partial<NodeDescription> {
  const { version, managerAddress: ManagerAddr, network, dataPath: DataPath, diskPressure: DiskPressure } = details;
  const { conditions: Conditions = [], unreachablePeers: UnreachablePeers } = details;
  const { unmetRequirements: UnmetRequirements = [] } = details;
  const TunnelKeys = network.status.tunnelKeys();
  const ConflictingPorts = network.status.portConflicts().slice(0, MAX_REPORTED_CONFLICTS);
  const { paths: Devices = [], resources = [], aliases: CdiAliases = [] } = details.devices ?? {};
  const GenericResources = [...(described.Resources?.GenericResources ?? []), ...resources];
  return {
    ...described,
    ...(resources.length > 0 && { Resources: { ...described.Resources, GenericResources } }),
    Internal: {
      ...described.Internal,
      Ranges: [...details.ranges, ...(network.status.localRanges?.() ?? [])].slice(0, MAX_RANGES),
      ...(ManagerAddr !== undefined && { ManagerAddr }),
      ...(DataPath !== undefined && { DataPath }),
      Ruche: rucheVersion(version),
      ...(TunnelKeys !== undefined && { TunnelKeys }),
      ...(ConflictingPorts.length > 0 && { ConflictingPorts }),
      ...(!network.status.supportsOverlay && { OverlayUnsupported: true }),
      ...(network.status.isBridgeUnfiltered?.() && { BridgeUnfiltered: true }),
      ...(DiskPressure !== undefined && { DiskPressure }),
      ...(Conditions.length > 0 && { Conditions }),
      ...(UnreachablePeers !== undefined && { UnreachablePeers }),
      ...(details.proxy !== undefined && { Proxy: details.proxy }),
      ...(details.recordingErrors !== undefined && { RecordingErrors: details.recordingErrors }),
      ...describeStorage(details),
      ...(details.isShuttingDown && { IsShuttingDown: true }),
      ...(UnmetRequirements.length > 0 && { UnmetRequirements }),
      ...(Devices.length > 0 && { Devices }),
      ...(CdiAliases.length > 0 && { CdiAliases }),
    },
  };
}

/** Returns the fields about the disk, the volume pool and the trash. */
function describeStorage(details: InternalDetails): NodeDescription['Internal'] {
  return {
    ...(details.diskGrowth !== undefined && { DiskGrowth: details.diskGrowth }),
    ...(details.hasPool && { HasPool: true }),
    ...(details.hasTrash && { HasTrash: true }),
    ...(details.earlyDeletion !== undefined && { EarlyDeletion: details.earlyDeletion }),
    ...(details.poolProblem !== undefined && { PoolProblem: details.poolProblem }),
    ...(details.poolWarning !== undefined && { PoolWarning: details.poolWarning }),
    ...(details.poolHealth !== undefined && { PoolHealth: details.poolHealth }),
    ...(details.isPoolUnsupported && { PoolUnsupported: true }),
  };
}

/**
 * Returns a function that calls `read`, and that returns the previous result if `read` throws. Only a first call can
 * throw. A node that cannot read its network settings, for example because it is out of file descriptors, must still
 * send its description, which carries its conditions.
 */
export function withLastResult<T extends object>(read: () => T, onError: (error: unknown) => void): () => T {
  let last: T | undefined;
  return () => {
    try {
      last = read();
    } catch (error) {
      if (last === undefined) throw error;
      onError(error);
    }
    return last;
  };
}

/** Describes the node's overlay data path. It uses `chosen` if set, and otherwise the advertised address. */
export function dataPathOf(host: string, chosen?: string): DataPath {
  const PrivateAddr = privateAddressFor(chosen ?? host);
  const mtu = mtuAt(chosen ?? host);
  return {
    ...(chosen !== undefined && { Address: chosen }),
    ...(PrivateAddr !== undefined && { PrivateAddr }),
    ...(mtu !== undefined && { MTU: mtu }),
  };
}

type Settings = Pick<NodeConfig, 'hostname' | 'offerCpus' | 'offerMemoryBytes' | 'nodeGenericResources'>;

/** Overrides the engine's description with the configured values. CPU and memory are capped at what the host has. */
export function applyConfiguration(
  { hostname, offerCpus, offerMemoryBytes, nodeGenericResources }: Settings,
  described: NodeDescription,
): Partial<NodeDescription> {
  const { Resources } = described;
  const nanoCpus = Number(Resources?.NanoCPUs ?? 0);
  const memoryBytes = Number(Resources?.MemoryBytes ?? 0);
  const generic = parseGenericResources(nodeGenericResources) ?? [];
  return {
    Internal: { ...described.Internal, MachineMemoryBytes: memoryBytes },
    ...(hostname === '' ? {} : { Hostname: hostname }),
    Resources: {
      ...Resources,
      NanoCPUs: offerCpus === 0 ? nanoCpus : Math.min(nanoCpus, Math.round(offerCpus * NANO)),
      MemoryBytes: offerMemoryBytes === 0 ? memoryBytes : Math.min(memoryBytes, offerMemoryBytes),
      ...(generic.length === 0 ? {} : { GenericResources: generic }),
    },
  };
}
