import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { noNetwork } from '../../agent/index.ts';
import { TOOL_ENVIRONMENT } from '../../engine/embedded/index.ts';
import type { Engine } from '../../engine/index.ts';
import type { NetworkFact } from '../../model/index.ts';
import { NodeKeeper, RelayedPorts } from '../../network/index.ts';
import type { DockerNetworks } from './docker/docker-networks.ts';
import type { OpenNetworksOptions } from './node-networks.ts';
import { requireNoOverlay } from './task-containers.ts';

const INSPECT_TIMEOUT_MS = 10_000;

export interface RelayedNetworksOptions
  extends Pick<OpenNetworksOptions, 'owner' | 'runDirectory' | 'publishAddresses' | 'clock' | 'log'> {
  readonly engine: Pick<Engine, 'inspectContainer'>;
  /** Why the kernel can't do it, for people. */
  readonly why: string;
}

/** Why this daemon can't have networks in the kernel, for people; nothing where it can. `path`: where its programs are looked for. */
export function lackOfNetworks(user = process.getuid?.(), path: string = TOOL_ENVIRONMENT.PATH): string | undefined {
  if (user !== 0) return 'its daemon does not run as root';
  return path.split(':').some((place) => existsSync(join(place, 'nft'))) ? undefined : 'it has no nft';
}

/** Tasks on a Docker Engine where the kernel is out of reach: they are on the engine's own network, and published ports are passed on to them. */
export function relayedNetworks(options: RelayedNetworksOptions): DockerNetworks {
  const { owner, runDirectory, publishAddresses = [], engine, clock, log, why } = options;
  const keeper = new NodeKeeper({ path: join(runDirectory, `${owner}-keeper.sock`), clock, log });
  const ports = new RelayedPorts({ keeper, addressOf: addressesOn(engine), publishAddresses, clock, log });
  let told: ReadonlyMap<string, NetworkFact> = new Map();
  return {
    network: {
      tasks: {
        ...noNetwork.tasks,
        prepare: async (_taskId, networks) => {
          requireNoOverlay(told, networks, why);
          return undefined;
        },
      },
      dataPlane: {
        update: (facts, nodeId) => {
          told = facts;
          ports.know(facts, nodeId);
        },
        applied: () => ports.known(),
        leave: () => ports.leave(),
        close: () => ports.close(),
      },
      status: {
        ...noNetwork.status,
        supportsOverlay: false,
        portConflicts: () => ports.keptPorts,
        onPortConflictsChanged: (listener) => ports.onKeptPorts(listener),
      },
    },
    useAttachments: () => undefined,
    noteNoSwarm: () => undefined,
    nameServerFor: () => Promise.resolve(undefined),
    close: () => Promise.resolve(),
  };
}

/** Where the machine reaches containers of the engine: on whichever of its networks. */
function addressesOn(engine: Pick<Engine, 'inspectContainer'>) {
  return async (id: string): Promise<string | undefined> => {
    const container = await engine.inspectContainer(id, AbortSignal.timeout(INSPECT_TIMEOUT_MS));
    // The Engine API's own shape.
    const networks = (container?.NetworkSettings?.Networks ?? {}) as Readonly<Record<string, { IPAddress?: string }>>;
    return Object.values(networks).flatMap(({ IPAddress = '' }) => (IPAddress === '' ? [] : [IPAddress]))[0];
  };
}
