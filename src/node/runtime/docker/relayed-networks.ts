import { join } from 'node:path';
import { noNetwork } from '../../../agent/index.ts';
import type { Engine } from '../../../engine/index.ts';
import type { EndpointRecord } from '../../../model/index.ts';
import { NetdSupervisor, RelayedPorts } from '../../../network/index.ts';
import type { OpenNetworksOptions } from '../node-networks.ts';
import { requireNoOverlay } from '../task-containers.ts';
import type { DockerNetworks } from './docker-networks.ts';

const INSPECT_TIMEOUT_MS = 10_000;

export interface RelayedNetworksOptions
  extends Pick<OpenNetworksOptions, 'owner' | 'runDirectory' | 'publishAddresses' | 'clock' | 'log'> {
  readonly engine: Pick<Engine, 'inspectContainer'>;
  /** A user-facing reason why kernel networking is unavailable. */
  readonly reason: string;
}

/**
 * Provides task networking on a Docker Engine when kernel networking is unavailable. Tasks use the engine's default
 * network, and netd relays published ports to them.
 */
export function relayedNetworks(options: RelayedNetworksOptions): DockerNetworks {
  const { owner, runDirectory, publishAddresses = [], engine, clock, log, reason } = options;
  const netd = new NetdSupervisor({ path: join(runDirectory, `${owner}-netd.sock`), clock, log });
  const ports = new RelayedPorts({ netd, addressOf: containerAddressLookup(engine), publishAddresses, clock, log });
  let currentRecords: ReadonlyMap<string, EndpointRecord> = new Map();
  return {
    network: {
      tasks: {
        ...noNetwork.tasks,
        prepare: async (_taskId, networks) => {
          requireNoOverlay(currentRecords, networks, reason);
          return undefined;
        },
      },
      dataPlane: {
        update: (records, nodeId) => {
          currentRecords = records;
          ports.update(records, nodeId);
        },
        applied: () => ports.applied(),
        leave: () => ports.leave(),
        close: () => ports.close(),
      },
      status: {
        ...noNetwork.status,
        supportsOverlay: false,
        portConflicts: () => ports.portConflicts,
        onPortConflictsChanged: (listener) => ports.onPortConflictsChanged(listener),
      },
    },
    useAttachments: () => undefined,
    onNoSwarm: () => undefined,
    nameServerFor: () => Promise.resolve(undefined),
    close: () => Promise.resolve(),
  };
}

/** Returns a function that finds a container's address on any of the engine's networks. */
function containerAddressLookup(engine: Pick<Engine, 'inspectContainer'>) {
  return async (id: string): Promise<string | undefined> => {
    const container = await engine.inspectContainer(id, AbortSignal.timeout(INSPECT_TIMEOUT_MS));
    // This shape is defined by the Engine API.
    const networks = (container?.NetworkSettings?.Networks ?? {}) as Readonly<Record<string, { IPAddress?: string }>>;
    return Object.values(networks).flatMap(({ IPAddress = '' }) => (IPAddress === '' ? [] : [IPAddress]))[0];
  };
}
