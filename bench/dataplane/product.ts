import type { NetworkId, ServiceId } from '../../src/model/index.ts';
import type { DesiredNetworks } from '../../src/network/index.ts';
import { sandboxName } from '../../src/network/plan/names.ts';
import { succeed } from '../../test/support/command.ts';
import {
  addressesEndingIn,
  plannedNetwork,
  plannedNetworks,
  taskAddresses,
} from '../../test/support/planned-network.ts';
import { nodeAddress, PlannedNodes } from '../../test/support/planned-nodes.ts';
import { waitForServer } from './load.ts';
import { type NetworkPaths, PUBLISHED_PORT, type ServerNamespaces, TARGET_PORT, THROUGHPUT_PORT } from './paths.ts';

const OVERLAY_ID = 'tasksofthebenchednodes000' as NetworkId;
const OVERLAY = ['10.77.1.0/24'];
const INGRESS = ['10.78.0.0/24'];
const SERVER = 2;
const CLIENT = 1;

/**
 * Returns a node's desired state: one overlay network, the ingress network, and a service with one task on the second
 * node.
 */
function desiredState(host: number, nodes: PlannedNodes): DesiredNetworks {
  const spread = (subnets: readonly string[]) =>
    ({ backends: [taskAddresses(subnets, SERVER)], balance: 'round-robin' }) as const;
  const web = { id: 'web' as ServiceId, vips: addressesEndingIn(OVERLAY, 200), ...spread(OVERLAY) };
  const port = {
    protocol: 'tcp',
    published: PUBLISHED_PORT,
    target: TARGET_PORT,
    preservesClientIp: true,
    ...spread(INGRESS),
  } as const;
  const tasks = { id: OVERLAY_ID, vxlanId: 4097, subnets: OVERLAY };
  const ingress = { id: 'portsofthebenchednodes000' as NetworkId, vxlanId: 4096, subnets: INGRESS };
  return plannedNetworks(nodes, host, [
    plannedNetwork(nodes, host, { ...tasks, interface: 1, providesDefaultRoute: false, services: [web] }),
    plannedNetwork(nodes, host, {
      ...ingress,
      published: [port, { ...port, published: THROUGHPUT_PORT, target: THROUGHPUT_PORT }],
    }),
  ]);
}

/** Nodes with the kernel network state that Ruche plans, set up without a cluster. */
export class RucheNetwork {
  readonly #nodes = new PlannedNodes(desiredState);

  async start(): Promise<void> {
    await this.#nodes.start();
  }

  get serverNamespaces(): ServerNamespaces {
    const nodes = this.#nodes;
    return {
      host: nodes.hostNamespace(SERVER),
      sandbox: sandboxName(nodes.owner(SERVER), OVERLAY_ID),
      task: nodes.namespace(SERVER),
    };
  }

  get paths(): NetworkPaths {
    const from = this.#nodes.namespace(CLIENT);
    const published = (node: number) => ({
      from: this.#nodes.bridgeNamespace,
      host: nodeAddress(node),
      port: PUBLISHED_PORT,
    });
    return {
      overlay: { from, host: '10.77.1.12', port: TARGET_PORT },
      vip: { from, host: '10.77.1.200', port: TARGET_PORT },
      meshLocal: published(SERVER),
      meshRemote: published(CLIENT),
    };
  }

  /**
   * Runs a destructive command on the server's host. Returns the milliseconds until the node has repaired the damage
   * and serves clients again.
   */
  async measureRepair(command: string): Promise<number> {
    const stop = await this.#nodes.watchForDrift(SERVER);
    try {
      await succeed('nsenter', [`--net=/run/netns/${this.serverNamespaces.host}`, ...command.split(' ')]);
      const brokenAt = performance.now();
      await waitForServer(this.paths.meshLocal, 0.03);
      return performance.now() - brokenAt;
    } finally {
      await stop();
    }
  }

  async stop(): Promise<void> {
    await this.#nodes.dispose();
  }
}
