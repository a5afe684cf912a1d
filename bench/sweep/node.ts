import { get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ownerName } from '../../src/node/runtime/owner-name.ts';
import { importImages } from '../../test/support/busybox.ts';
import { NetworkNamespace } from '../../test/support/network-namespace.ts';
import { Client } from '../lifecycle/client.ts';
import { Daemon } from '../lifecycle/daemon.ts';
import { image } from '../lifecycle/workload.ts';
import { UNENCRYPTED } from '../unencrypted.ts';
import { CpuMeter } from './cpu-meter.ts';

/** The docker CLI polls at this interval too. Polling faster would add to the measured CPU time. */
const POLL_MS = 200;
const WAIT_TIMEOUT_MS = 600_000;
/** The node is idle when it uses less than `IDLE_CPU_MS` within `IDLE_WINDOW_MS`. */
const IDLE_WINDOW_MS = 400;
const IDLE_CPU_MS = 20;
/** A node with periodic work never becomes idle, so the wait ends after this long. */
const IDLE_TIMEOUT_MS = 30_000;
/** Every network, including the ingress network, gets a subnet with this prefix length. */
const SUBNET_SIZE = 18;

/** A single-node swarm with the embedded engine and the busybox image, in its own network namespace. */
export class SweepNode {
  readonly client: Client;
  readonly daemon: Pick<Daemon, 'socket' | 'directory' | 'bundles'>;
  readonly #meter: CpuMeter;
  readonly #engineGroup: string;
  readonly #signal: AbortSignal;

  private constructor(daemon: Daemon, meter: CpuMeter, signal: AbortSignal) {
    this.client = new Client(daemon.socket, signal);
    this.daemon = daemon;
    this.#meter = meter;
    this.#engineGroup = ownerName(join(daemon.directory, 'state'));
    this.#signal = signal;
  }

  /**
   * Starts a node and registers its removal with `cleanup`. Aborting `signal` ends all waits.
   *
   * @param release The bundle of another release to run.
   */
  static async start(cleanup: AsyncDisposableStack, signal: AbortSignal, release?: string): Promise<SweepNode> {
    const meter = cleanup.adopt(await CpuMeter.create(), (created) => created.dispose());
    const namespaces = await NetworkNamespace.createBridged(1);
    for (const namespace of namespaces) cleanup.defer(() => namespace.dispose());
    const [network] = namespaces;
    if (network === undefined) throw new Error('failed to create a network namespace');
    const daemon = await Daemon.start('embedded', undefined, {
      prefix: [...meter.prefix, ...network.nsenterPrefix],
      shouldMeasureLoopDelay: false,
      release,
    });
    cleanup.defer(() => daemon.dispose());
    const node = new SweepNode(daemon, meter, signal);
    cleanup.defer(() => node.client.close());
    await node.client.call('POST', '/swarm/init', {
      Spec: UNENCRYPTED,
      ListenAddr: '0.0.0.0:2377',
      AdvertiseAddr: network.host,
      DefaultAddrPool: ['10.0.0.0/8'],
      SubnetSize: SUBNET_SIZE,
    });
    cleanup.defer(() => node.#leave());
    await importImages(daemon, { [image]: [] });
    await node.waitUntilIdle();
    return node;
  }

  /** Returns the CPU time of `work` in milliseconds, including the background work that follows it. */
  async measure(work: () => Promise<unknown>): Promise<number> {
    const before = this.cpuMs;
    await work();
    return (await this.waitUntilIdle()) - before;
  }

  /** The CPU time that the node has used so far, in milliseconds. */
  get cpuMs(): number {
    return this.#meter.read(this.#engineGroup);
  }

  /** The anonymous memory of all processes except the tasks, in bytes. */
  get memoryBytes(): number {
    return this.#meter.readMemory(this.#engineGroup);
  }

  /** Waits until the node is idle. Returns its total CPU time at the start of the idle period. */
  async waitUntilIdle(): Promise<number> {
    const deadline = performance.now() + IDLE_TIMEOUT_MS;
    for (;;) {
      const before = this.cpuMs;
      await sleep(IDLE_WINDOW_MS, undefined, { signal: this.#signal });
      if (this.cpuMs - before < IDLE_CPU_MS || performance.now() > deadline) return before;
    }
  }

  async waitFor(description: string, probe: () => boolean | Promise<boolean>): Promise<void> {
    const deadline = performance.now() + WAIT_TIMEOUT_MS;
    while (!(await probe())) {
      if (performance.now() > deadline) throw new Error(`timed out waiting until ${description}`);
      await sleep(POLL_MS, undefined, { signal: this.#signal });
    }
  }

  /** Opens a streaming request, such as logs or events. The caller must destroy the response. */
  stream(path: string): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      get({ socketPath: this.daemon.socket, path: `/v1.41${path}`, agent: false }, (response) => {
        if (response.statusCode === 200) return resolve(response);
        response.destroy();
        reject(new Error(`GET ${path}: ${response.statusCode}`));
      }).on('error', reject);
    });
  }

  /** Leaves the swarm, which removes all containers and networks. This also runs after an interrupt. */
  async #leave(): Promise<void> {
    // Status 503 means that the node is still leaving.
    if ((await this.client.status('POST', '/swarm/leave?force=1')) === 200) return;
    const client = new Client(this.daemon.socket);
    const hasLeft = async () =>
      (await client.call<{ Swarm: { LocalNodeState: string } }>('GET', '/info')).Swarm.LocalNodeState === 'inactive';
    await client.waitFor('the node has left the swarm', hasLeft).finally(() => client.close());
  }
}
