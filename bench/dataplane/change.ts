import { randomBytes } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import type { NetworkId, ServiceId, TaskId } from '../../src/model/index.ts';
import { type DesiredNetworks, type DesiredService, NetworkKernel, planNode } from '../../src/network/index.ts';
import { succeed } from '../../test/support/command.ts';

const LOCAL_TASKS = 50;
const BACKENDS = 10;
const SUBNET = '10.64.0.0/12';

/** Returns the nth address of the subnet. */
function address(n: number): string {
  const value = (10 << 24) + (64 << 16) + n;
  return `${[24, 16, 8, 0].map((shift) => (value >>> shift) & 0xff).join('.')}/12`;
}

/**
 * A node with 50 local tasks on a network of many services with 10 tasks each. It measures the cost of adding or
 * removing one backend.
 */
export class BusyNode {
  readonly #prefix = `ruche-busy${randomBytes(3).toString('hex')}`;
  readonly #kernel: NetworkKernel;
  readonly #services: number;

  constructor(services: number) {
    this.#services = services;
    this.#kernel = new NetworkKernel({
      run: ([program = '', ...args], input) =>
        succeed('nsenter', [`--net=/run/netns/${this.#prefix}`, program, ...args], { input }),
      list: () => readdir('/run/netns'),
      isSandbox: (name) => name.startsWith(`${this.#prefix}-net-`),
    });
  }

  async start(): Promise<void> {
    const tasks = Array.from({ length: LOCAL_TASKS }, (_, n) => this.#namespace(n));
    await this.#namespaces('add', [this.#prefix, ...tasks]);
    await succeed('ip', ['-n', this.#prefix, 'link', 'set', 'lo', 'up']);
    await this.setBackends(BACKENDS);
  }

  /** Sets the number of backends of the first service. Resolves when the kernel state is updated. */
  async setBackends(backends: number): Promise<void> {
    await this.#kernel.reconcile(planNode(this.#desiredState(backends)));
  }

  async stop(): Promise<void> {
    await this.#namespaces(
      'delete',
      (await readdir('/run/netns')).filter((name) => name.startsWith(this.#prefix)),
    );
  }

  #namespace(n: number): string {
    return `${this.#prefix}-task${n}`;
  }

  async #namespaces(verb: 'add' | 'delete', names: readonly string[]): Promise<void> {
    await succeed('ip', ['-batch', '-'], { input: names.map((name) => `netns ${verb} ${name}\n`).join('') });
  }

  #desiredState(firstBackends: number): DesiredNetworks {
    const services = Array.from({ length: this.#services }, (_, n): DesiredService => {
      const count = n === 0 ? firstBackends : BACKENDS;
      const backends = Array.from({ length: count }, (_, at) => [address(0x2_0000 + n * BACKENDS + at)]);
      return { id: `service${n}` as ServiceId, vips: [address(0x1_0000 + n)], backends, balance: 'round-robin' };
    });
    const tasks = Array.from({ length: LOCAL_TASKS }, (_, n) => ({
      id: `task${n}` as TaskId,
      namespace: this.#namespace(n),
      interface: 0,
      addresses: [address(0x100 + n)],
      hasDefaultRoute: true,
      hasDnsRoute: false,
    }));
    const network = {
      id: 'busynetworkofmanyservices' as NetworkId,
      vxlanId: 4097,
      subnets: [SUBNET],
      mtu: 1450,
      isInternal: false,
      nodeAddresses: [address(2)],
      tasks,
      remote: [],
      services,
    };
    return {
      owner: this.#prefix,
      dataPath: { address: '127.0.0.1', port: 4789 },
      members: ['127.0.0.1'],
      networks: [network],
      defaultBridgeTasks: [],
      hostPorts: [],
    };
  }
}
