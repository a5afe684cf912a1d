import type { NetworkId, ServiceId } from '../../src/model/index.ts';
import type { KnownNetworks } from '../../src/network/index.ts';
import { sandboxOf } from '../../src/network/plan/names.ts';
import { succeed } from '../../test/support/command.ts';
import { at, plannedNetwork, plannedNetworks, taskAddresses } from '../../test/support/planned-network.ts';
import { nodeAddress, PlannedNodes } from '../../test/support/planned-nodes.ts';
import { untilServed } from './load.ts';
import { PUBLISHED, type Stations, TARGET, THROUGHPUT_PORT, type Ways } from './paths.ts';

const TASKS = 'tasksofthebenchednodes000' as NetworkId;
const OVERLAY = ['10.77.1.0/24'];
const INGRESS = ['10.78.0.0/24'];
const SERVER = 2;
const CLIENT = 1;

/** One network of tasks and that of published ports; the service has one task, on the second node. */
function knownOf(host: number, nodes: PlannedNodes): KnownNetworks {
  const spread = (subnets: readonly string[]) =>
    ({ backends: [taskAddresses(subnets, SERVER)], balance: 'round-robin' }) as const;
  const web = { id: 'web' as ServiceId, vips: at(OVERLAY, 200), ...spread(OVERLAY) };
  const port = {
    protocol: 'tcp',
    published: PUBLISHED,
    target: TARGET,
    keepsClient: true,
    ...spread(INGRESS),
  } as const;
  const tasks = { id: TASKS, vxlanId: 4097, subnets: OVERLAY };
  const ingress = { id: 'portsofthebenchednodes000' as NetworkId, vxlanId: 4096, subnets: INGRESS };
  return plannedNetworks(nodes, host, [
    plannedNetwork(nodes, host, { ...tasks, interface: 1, isWayOut: false, services: [web] }),
    plannedNetwork(nodes, host, {
      ...ingress,
      published: [port, { ...port, published: THROUGHPUT_PORT, target: THROUGHPUT_PORT }],
    }),
  ]);
}

/** Nodes whose kernel holds what Ruche plans, without a cluster. */
export class Product {
  readonly #nodes = new PlannedNodes(knownOf);

  async begin(): Promise<void> {
    await this.#nodes.begin();
  }

  get stations(): Stations {
    const nodes = this.#nodes;
    return {
      machine: nodes.machine(SERVER),
      sandbox: sandboxOf(nodes.owner(SERVER), TASKS),
      task: nodes.namespace(SERVER),
    };
  }

  get ways(): Ways {
    const from = this.#nodes.namespace(CLIENT);
    const published = (node: number) => ({ from: this.#nodes.wire, host: nodeAddress(node), port: PUBLISHED });
    return {
      overlay: { from, host: '10.77.1.12', port: TARGET },
      vip: { from, host: '10.77.1.200', port: TARGET },
      meshLocal: published(SERVER),
      meshRemote: published(CLIENT),
    };
  }

  /** From a command on the machine of the server's node until a client is served there again, ms; the node mends by itself meanwhile. */
  async repair(command: string): Promise<number> {
    const stop = await this.#nodes.guard(SERVER);
    try {
      await succeed('nsenter', [`--net=/run/netns/${this.stations.machine}`, ...command.split(' ')]);
      const brokenAt = performance.now();
      await untilServed(this.ways.meshLocal, 0.03);
      return performance.now() - brokenAt;
    } finally {
      await stop();
    }
  }

  async end(): Promise<void> {
    await this.#nodes.end();
  }
}
