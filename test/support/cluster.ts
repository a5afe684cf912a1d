import { importBusybox } from './busybox.ts';
import { waitFor } from './command.ts';
import { Daemon, type DaemonOptions } from './daemon.ts';
import { type Dockerd, startDockerd } from './dockerd.ts';
import { setHeartbeat } from './heartbeat.ts';
import type { NetworkNamespace } from './network-namespace.ts';
import { createRoutedNetwork } from './routed-network.ts';
import type { Heartbeat } from './timing.ts';

/** Number of manager log lines to include when a wait times out. */
const LOG_LINES = 30;

export interface ClusterOptions {
  readonly workers: number;
  /** Replaces the default heartbeat period. */
  readonly heartbeat?: Heartbeat;
  /** Returns configuration overrides for the daemon at each index. Index 0 is the manager. */
  readonly configuration?: (index: number) => NonNullable<DaemonOptions['configuration']>;
  /**
   * Gives each node its own network namespace behind a router. Overlay networks need this, because only one daemon
   * per namespace can manage them.
   */
  readonly isolateNetworks?: true;
  /** The numbers of the nodes that are behind NAT. Requires `isolateNetworks`. See `createRoutedNetwork`. */
  readonly behindNat?: readonly number[];
  /** Replaces `createRoutedNetwork`, and returns its namespaces in the same order. Requires `isolateNetworks`. */
  readonly createNetwork?: (hosts: number) => Promise<readonly NetworkNamespace[]>;
  /** Runs the last node on a Docker Engine. Requires `isolateNetworks`. */
  readonly hasDockerNode?: true;
  /** Additional tags for busybox on every node. */
  readonly images?: readonly string[];
}

/** A row of `docker node ls`. */
export interface ListedNode {
  readonly ID: string;
  readonly Hostname: string;
  readonly Status: string;
  readonly Availability: string;
  readonly ManagerStatus: string;
}

/**
 * A test cluster of one manager (node1) and its workers (node2 and so on), each a separate daemon on this host. By
 * default, the daemons use the embedded engine and connect over loopback.
 */
export class Cluster {
  readonly manager: Daemon;
  readonly workers: readonly Daemon[];

  /** The Docker Engine of the last node, if it has one. */
  readonly dockerd: Dockerd | undefined;

  readonly #networks: readonly NetworkNamespace[];

  private constructor(
    [manager, ...workers]: readonly Daemon[],
    networks: readonly NetworkNamespace[],
    dockerd?: Dockerd,
  ) {
    if (manager === undefined) throw new Error('a test cluster needs a manager');
    this.#networks = networks;
    this.dockerd = dockerd;
    this.manager = manager;
    this.workers = workers;
  }

  /**
   * Starts the daemons, imports busybox on each, initializes the swarm and joins the workers. Resolves when all nodes
   * are ready.
   */
  static async start({
    workers,
    heartbeat,
    configuration,
    isolateNetworks,
    hasDockerNode,
    behindNat = [],
    createNetwork = (hosts) => createRoutedNetwork(hosts, behindNat),
    images = [],
  }: ClusterOptions): Promise<Cluster> {
    const networks = isolateNetworks === true ? await createNetwork(workers + 1) : [];
    const daemons: Daemon[] = [];
    const dockerd = hasDockerNode === true ? await startDockerd('node', networks[workers]) : undefined;
    try {
      for (let index = 0; index <= workers; index++) {
        const settings = { hostname: `node${index + 1}`, ...configuration?.(index) };
        const network = networks[index];
        const networkOption = network === undefined ? {} : { network };
        const engine =
          dockerd === undefined || index < workers
            ? ({ engine: 'embedded' } as const)
            : ({ engine: 'docker', dockerSocket: dockerd.socket } as const);
        const daemon = await Daemon.start({ ...engine, configuration: settings, ...networkOption });
        daemons.push(daemon);
        await importBusybox(daemon, ...images);
      }
      const cluster = new Cluster(daemons, networks, dockerd);
      await cluster.manager.initSwarm();
      if (heartbeat !== undefined) await setHeartbeat(cluster.manager.socket, heartbeat);
      for (const worker of cluster.workers) await cluster.join(worker);
      await cluster.waitForNodes((nodes) => nodes.every(({ Status }) => Status === 'Ready'));
      return cluster;
    } catch (error) {
      for (const daemon of daemons.reverse()) await daemon.dispose();
      await dockerd?.stop();
      for (const network of networks) await network.dispose();
      throw error;
    }
  }

  /** Returns the daemon with the given node name. The manager is node1. */
  node(name: string): Daemon {
    const found = [this.manager, ...this.workers][Number(name.slice('node'.length)) - 1];
    if (found === undefined) throw new Error(`no such node: ${name}`);
    return found;
  }

  /** The `nsenter` arguments for the namespace of the shared bridge. Requires `isolateNetworks`. */
  get bridgeNsenterArgs(): readonly string[] {
    return this.#networks.at(-1)?.nsenterPrefix.slice(1) ?? [];
  }

  /** The command prefix that runs a program on the outside client. Requires `isolateNetworks`. */
  get clientNsenterPrefix(): readonly string[] {
    return this.#networks.at(-2)?.nsenterPrefix ?? [];
  }

  /** Returns the command prefix that runs a program in a node's network namespace. Requires `isolateNetworks`. */
  nsenterPrefix(name: string): readonly string[] {
    return this.#networks[Number(name.slice('node'.length)) - 1]?.nsenterPrefix ?? [];
  }

  /** Runs the docker CLI against the manager and returns its trimmed output. Throws if the command fails. */
  docker(...args: readonly string[]): Promise<string> {
    return this.manager.dockerOk(args);
  }

  /** Joins a daemon as a worker, using the token from `docker swarm join-token worker`. */
  async join(worker: Daemon): Promise<string> {
    const token = await this.docker('swarm', 'join-token', '-q', 'worker');
    // Daemons on the same host need distinct listen addresses in case they are promoted.
    return worker.dockerOk(['swarm', 'join', ...worker.addressFlags, '--token', token, this.manager.address]);
  }

  async nodes(): Promise<ListedNode[]> {
    const lines = await this.docker('node', 'ls', '--format', '{{json .}}');
    return lines.split('\n').map((line) => JSON.parse(line) as ListedNode);
  }

  /** Waits until the output of `docker node ls` satisfies the predicate. */
  async waitForNodes(predicate: (nodes: readonly ListedNode[]) => boolean, timeoutMs?: number): Promise<void> {
    let last: readonly ListedNode[] = [];
    try {
      const probe = async () => {
        last = await this.nodes();
        return predicate(last);
      };
      await waitFor('the nodes are in the expected state', probe, timeoutMs);
    } catch (cause) {
      throw new Error(`nodes did not reach the expected state; last seen: ${JSON.stringify(last)}`, { cause });
    }
  }

  /** Waits until `docker node ls` reports the given status for a node. */
  waitForStatus(name: string, status: 'Ready' | 'Down' | 'Unknown', timeoutMs?: number): Promise<void> {
    const predicate = (nodes: readonly ListedNode[]) =>
      nodes.some(({ Hostname, Status }) => Hostname === name && Status === status);
    return this.waitForNodes(predicate, timeoutMs);
  }

  /** Returns the sorted node names of a service's running tasks, according to `docker service ps`. */
  async runningTaskNodes(service: string): Promise<string[]> {
    const filter = ['--filter', 'desired-state=running'];
    const lines = await this.docker('service', 'ps', ...filter, '--format', '{{.Node}} {{.CurrentState}}', service);
    return lines
      .split('\n')
      .filter((line) => / Running /.test(line))
      .map((line) => line.split(' ')[0] ?? '')
      .sort();
  }

  /** Waits until the node names of a service's running tasks (one per task) satisfy the predicate. */
  async waitForTaskNodes(
    service: string,
    predicate: (nodeNames: readonly string[]) => boolean,
    timeoutMs?: number,
  ): Promise<void> {
    let last: readonly string[] = [];
    try {
      const probe = async () => {
        last = await this.runningTaskNodes(service);
        return predicate(last);
      };
      await waitFor('the tasks run on the expected nodes', probe, timeoutMs);
    } catch (cause) {
      const tasks = await this.docker('service', 'ps', '--no-trunc', service);
      const log = this.manager.output.trimEnd().split('\n').slice(-LOG_LINES).join('\n');
      throw new Error(
        `${service} is running on ${last.join(', ')}:\n${tasks}\nLast lines of the manager log:\n${log}`,
        { cause },
      );
    }
  }

  /** Stops all daemons and their containers. It attempts every cleanup step and then throws any errors. */
  async dispose(): Promise<void> {
    const steps = [
      ...[...this.workers, this.manager].map((daemon) => () => daemon.dispose()),
      () => this.dockerd?.stop(),
      ...this.#networks.map((network) => () => network.dispose()),
    ];
    const errors: unknown[] = [];
    for (const step of steps) {
      try {
        await step();
      } catch (error) {
        errors.push(error);
      }
    }
    if (errors.length > 0) throw errors.length === 1 ? errors[0] : new Error(errors.join('\n'), { cause: errors });
  }
}
