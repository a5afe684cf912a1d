import { join } from 'node:path';
import type { AgentNetwork } from '../../../agent/index.ts';
import type { ApiEvent } from '../../../api/index.ts';
import { wallTime } from '../../../base/index.ts';
import type { EmbeddedEngine } from '../../../engine/embedded/index.ts';
import { hasOnlyLocalNameServers, NodeBridges } from '../../../network/index.ts';
import type { EngineContext } from '../../context.ts';
import { type CommandRunner, hostRoutes, openTunnelKeys } from '../node-networks.ts';
import { overlayUnsupportedReason } from '../overlay-support.ts';
import { BridgeNetworks } from './bridge-networks.ts';
import { ConfigNetworks } from './config-networks.ts';
import { ContainerNetworks } from './container-networks.ts';
import { taskNamespaces } from './task-namespaces.ts';

export interface EmbeddedNetworking {
  readonly network: AgentNetwork;
  readonly containers: ContainerNetworks;
  readonly configNetworks: ConfigNetworks;
}

/** Opens the networks of the embedded engine's tasks and standalone containers, which share one reconciler. */
export async function openNetworking(
  { configuration, clock, random, log }: EngineContext,
  engine: EmbeddedEngine,
  owner: string,
  onEvent: (event: ApiEvent) => void,
): Promise<EmbeddedNetworking> {
  const { stateDirectory, runDirectory, publishAddresses, metadataAddresses, defaultNetwork, localAddressPools } =
    configuration;
  const run: CommandRunner = (...program) => engine.runProgram(...program);
  const unsupportedReason = overlayUnsupportedReason();
  const common = {
    run,
    owner,
    runDirectory,
    stateDirectory,
    publishAddresses,
    metadataAddresses,
    clock,
    log,
    engine,
    unsupportedReason,
  };
  if (unsupportedReason !== undefined)
    log.warn(
      { reason: unsupportedReason },
      'overlay networks are unavailable, published ports will not preserve client IP addresses, and tasks cannot reach other hosts',
    );
  const tunnelKeys = unsupportedReason === undefined ? await openTunnelKeys(common) : undefined;
  const configNetworks = await ConfigNetworks.open(join(stateDirectory, 'config-networks.json'));
  const store = await BridgeNetworks.open(join(stateDirectory, 'local-networks.json'), localAddressPools);
  const bridges = await NodeBridges.open(join(stateDirectory, 'bridges.json'), {
    settingsOf: (name) => configNetworks.settingsOf(name),
    hostRoutes: () => [...hostRoutes(), ...store.subnets],
    hasOnlyLocalNameServers,
    addressPools: localAddressPools,
    log,
  });
  const { tasks, dataPlane, status, networks, listNamespaces } = taskNamespaces({
    ...common,
    tunnelKeys,
    configNetworks,
    bridges,
  });
  const containers = new ContainerNetworks({
    ...common,
    ...{ networks, store, listNamespaces, defaultNetwork, random },
    emit: (Action, ID, Attributes) => {
      const now = wallTime(clock);
      const times = { time: Math.floor(now / 1000), timeNano: BigInt(Math.round(now * 1000)) * 1000n };
      onEvent({ Type: 'network', Action, Actor: { ID, Attributes }, scope: 'local', ...times });
    },
  });
  const network: AgentNetwork = {
    tasks,
    status: {
      ...status,
      localRanges: () =>
        store.all.flatMap(({ Spec: { Name = '' }, pools }) =>
          pools.map(({ Subnet = '' }) => ({ Prefix: Subnet, Kind: 'route', Interface: Name })),
        ),
    },
    dataPlane: {
      ...dataPlane,
      update: (records, nodeId, tasks) => {
        dataPlane.update(records, nodeId, tasks);
        containers.onRecords();
      },
      leave: async () => {
        await containers.leaveSwarm();
        await dataPlane.leave();
      },
      // Local networks still need the reconciler after the agent has stopped.
      close: () => {
        if (!containers.isActive) dataPlane.close();
      },
    },
  };
  return { network, containers, configNetworks };
}
