import type { Launcher } from '../../src/engine/embedded/host/launcher.ts';
import type { NetworkId, ServiceId, TaskId } from '../../src/model/index.ts';
import { NetworkKernel, NetworkNamespaces } from '../../src/network/index.ts';
import type { DesiredNetwork, LocalTask } from '../../src/network/plan/desired-state.ts';
import { stripPrefixLength } from '../../src/network/plan/names.ts';
import { planNode } from '../../src/network/plan/plan.ts';
import { kernelNetlink } from '../../src/os/index.ts';
import type { NetworkNamespace } from '../../test/support/network-namespace.ts';
import { inParallel } from '../lifecycle/pool.ts';

const COMMAND_TIMEOUT_MS = 60_000;
const MAX_OUTPUT_BYTES = 64 * 1024 * 1024;
const NAMESPACE_CONCURRENCY = 4;
const MTU = 1450;
export const PUBLISHED_PORT = 8080;
const PORT = { protocol: 'tcp', published: PUBLISHED_PORT, target: 80, preservesClientIp: true } as const;

/** The networks of every task, in the order of its interfaces. Each has the subnet `10.INDEX.0.0/16`. */
const NETWORK_IDS = ['ingress', 'overlay'] as NetworkId[];
/** The node and the service have the addresses below this one. */
const FIRST_TASK_ADDRESS = 10;

/**
 * Gives containers the links, routes and rules of tasks with an overlay network and a published port. It applies the same
 * plan as a node, but only when its caller says so. It serves no DNS, watches for no drift and deletes no flows.
 *
 * Tasks are identified by numbers, which determine their addresses.
 */
export class BareNetworks {
  readonly #host: NetworkNamespace;
  readonly #owner = `ruche-bare-${process.pid}`;
  readonly #namespaces: NetworkNamespaces;
  readonly #kernel: NetworkKernel;
  /** The endpoints of each task, one per network. They keep their identity, so that the plan can reuse their items. */
  readonly #endpoints = new Map<number, readonly LocalTask[]>();
  /** The tasks that the load balancers send connections to. */
  readonly serving = new Set<number>();

  /** @param host The namespace that acts as the host. */
  constructor(host: NetworkNamespace, launcher: Launcher) {
    this.#host = host;
    const netlink = kernelNetlink(`/run/netns/${host.name}`);
    this.#namespaces = new NetworkNamespaces(netlink);
    this.#kernel = new NetworkKernel({
      netlink,
      list: () => this.#namespaces.list(),
      isSandbox: (name) => name.startsWith(`${this.#owner}-net-`),
      run: async (command, input) => {
        const [file = '', ...args] = command[0] === 'nsenter' ? command : [...host.nsenterPrefix, ...command];
        const options = { input, maxOutputBytes: MAX_OUTPUT_BYTES };
        const { code, stdout, stderr } = await launcher.run(file, args, COMMAND_TIMEOUT_MS, options);
        if (code !== 0) throw new Error(`${command.join(' ')} failed: ${stderr.trim()}`);
        return stdout;
      },
    });
  }

  namespacePath(task: number): string {
    return this.#namespaces.path(this.#namespaceName(task));
  }

  /** Creates the namespaces of tasks. The next `apply` links them. */
  async add(tasks: readonly number[]): Promise<void> {
    await inParallel(tasks, NAMESPACE_CONCURRENCY, async (task) => {
      const namespace = this.#namespaceName(task);
      const endpoints = NETWORK_IDS.map((_, index) => ({
        id: `${task}` as TaskId,
        namespace,
        interface: index,
        addresses: [address(index, FIRST_TASK_ADDRESS + task)],
        hasDefaultRoute: index === 0,
        hasDnsRoute: false,
      }));
      this.#endpoints.set(task, endpoints);
      await this.#namespaces.create(namespace);
    });
  }

  /** Removes the namespaces of tasks. The next `apply` removes their rules. */
  async remove(tasks: readonly number[]): Promise<void> {
    await inParallel(tasks, NAMESPACE_CONCURRENCY, async (task) => {
      await this.#namespaces.remove(this.#namespaceName(task));
      this.#endpoints.delete(task);
      this.serving.delete(task);
    });
  }

  /** Applies all changes to the kernel, and resolves when the new links are up. */
  async apply(): Promise<void> {
    const networks = this.#endpoints.size === 0 ? [] : NETWORK_IDS.map((id, index) => this.#network(id, index));
    const dataPath = { address: this.#host.host ?? '', port: 4789 };
    const desired = { owner: this.#owner, dataPath, members: [dataPath.address], networks };
    await this.#kernel.reconcile(planNode({ ...desired, defaultBridgeTasks: [], hostPorts: [] }));
    await this.#kernel.waitForLinksUp();
  }

  /** Removes all tasks and networks. */
  async clear(): Promise<void> {
    await this.remove([...this.#endpoints.keys()]);
    await this.apply();
  }

  #network(id: NetworkId, index: number): DesiredNetwork {
    const endpointOf = (task: number) => this.#endpoints.get(task)?.[index] ?? [];
    const backends = [...this.serving].flatMap(endpointOf).map(({ addresses }) => addresses.map(stripPrefixLength));
    const pool = { backends, balance: 'round-robin' } as const;
    const isIngress = index === 0;
    return {
      id,
      vxlanId: 4096 + index,
      subnets: [address(index, 0)],
      mtu: MTU,
      isInternal: false,
      nodeAddresses: [address(index, 2)],
      tasks: [...this.#endpoints.keys()].flatMap(endpointOf),
      remote: [],
      services: isIngress ? [] : [{ id: 'web' as ServiceId, vips: [address(index, 3)], ...pool }],
      ...(isIngress && { published: [{ ...PORT, ...pool }] }),
    };
  }

  #namespaceName(task: number): string {
    return `${this.#owner}-${task}`;
  }
}

/** Returns the nth address of a network, in CIDR notation. */
function address(network: number, n: number): string {
  return `10.${network}.${n >>> 8}.${n & 0xff}/16`;
}
