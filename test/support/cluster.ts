import { importBusybox } from './busybox.ts';
import { until } from './command.ts';
import { Daemon, type DaemonOptions } from './daemon.ts';
import { type Dockerd, startDockerd } from './dockerd.ts';
import { OwnNetwork } from './network.ts';

/** Of a daemon's log, where its nodes did not come to what was expected. */
const LOG_LINES = 30;

export interface ClusterOptions {
  readonly workers: number;
  /** Of each daemon, by its place: 0 is the manager's. Laid over the names that the harness gives. */
  readonly configuration?: (at: number) => NonNullable<DaemonOptions['configuration']>;
  /** Each node has a network of its own, on one wire: for services in networks, which a machine can have for one daemon alone. */
  readonly isWired?: true;
  /** The last node has a Docker Engine; only where each has a network of its own. */
  readonly hasDockerNode?: true;
  /** What busybox is called besides, on every node. */
  readonly images?: readonly string[];
}

/** A node as `docker node ls` has it. */
export interface ListedNode {
  readonly ID: string;
  readonly Hostname: string;
  readonly Status: string;
  readonly Availability: string;
  readonly ManagerStatus: string;
}

/**
 * One manager and its workers on this machine, each a daemon of its own, with the embedded engine unless it is asked for otherwise, named node1 (the manager), node2 and so
 * on. They meet over loopback, as machines over their network.
 */
export class Cluster {
  readonly manager: Daemon;
  readonly workers: readonly Daemon[];

  /** That of the last node, where it has one. */
  readonly dockerd: Dockerd | undefined;

  readonly #networks: readonly OwnNetwork[];

  private constructor([manager, ...workers]: readonly Daemon[], networks: readonly OwnNetwork[], dockerd?: Dockerd) {
    if (manager === undefined) throw new Error('a cluster has a manager');
    this.#networks = networks;
    this.dockerd = dockerd;
    this.manager = manager;
    this.workers = workers;
  }

  /** Starts the daemons, with busybox on each, makes the swarm and joins the workers; resolves when all nodes are ready. */
  static async start({
    workers,
    configuration,
    isWired,
    hasDockerNode,
    images = [],
  }: ClusterOptions): Promise<Cluster> {
    const networks = isWired === true ? await OwnNetwork.makeWired(workers + 1) : [];
    const daemons: Daemon[] = [];
    const dockerd = hasDockerNode === true ? await startDockerd('node', networks[workers]) : undefined;
    try {
      for (let at = 0; at <= workers; at++) {
        const settings = { hostname: `node${at + 1}`, ...configuration?.(at) };
        const network = networks[at];
        const place = network === undefined ? {} : { network };
        const engine =
          dockerd === undefined || at < workers
            ? ({ engine: 'embedded' } as const)
            : ({ engine: 'docker', dockerSocket: dockerd.socket } as const);
        const daemon = await Daemon.start({ ...engine, configuration: settings, ...place });
        daemons.push(daemon);
        await importBusybox(daemon, ...images);
      }
      const cluster = new Cluster(daemons, networks, dockerd);
      await cluster.manager.initSwarm();
      for (const worker of cluster.workers) await cluster.join(worker);
      await cluster.untilNodes((nodes) => nodes.every(({ Status }) => Status === 'Ready'));
      return cluster;
    } catch (error) {
      for (const daemon of daemons.reverse()) await daemon.dispose();
      await dockerd?.stop();
      for (const network of networks) await network.dispose();
      throw error;
    }
  }

  /** The daemons by name: node1 is the manager. */
  node(name: string): Daemon {
    const found = [this.manager, ...this.workers][Number(name.slice('node'.length)) - 1];
    if (found === undefined) throw new Error(`there is no ${name}`);
    return found;
  }

  /** What `nsenter` is told to be on the wire and no node; only where each node has a network of its own. */
  get wire(): readonly string[] {
    return this.#networks.at(-1)?.entry.slice(1) ?? [];
  }

  /** What a command begins with to run in the network of a node; only where each has one of its own. */
  entryOf(name: string): readonly string[] {
    return this.#networks[Number(name.slice('node'.length)) - 1]?.entry ?? [];
  }

  /** The docker CLI on the manager, which must succeed; its trimmed output. */
  docker(...args: readonly string[]): Promise<string> {
    return this.manager.dockerOk(args);
  }

  /** Makes a daemon a worker, as the manager's `docker swarm join-token worker` says it. */
  async join(worker: Daemon): Promise<string> {
    const token = await this.docker('swarm', 'join-token', '-q', 'worker');
    // Where it would listen as a manager: the daemons of this machine can't all do so at the same port.
    const listen = ['--listen-addr', worker.address];
    return worker.dockerOk(['swarm', 'join', ...listen, '--token', token, this.manager.address]);
  }

  async nodes(): Promise<ListedNode[]> {
    const lines = await this.docker('node', 'ls', '--format', '{{json .}}');
    return lines.split('\n').map((line) => JSON.parse(line) as ListedNode);
  }

  /** Waits until `docker node ls` shows what is asked for. */
  async untilNodes(isSo: (nodes: readonly ListedNode[]) => boolean, timeoutMs?: number): Promise<void> {
    let last: readonly ListedNode[] = [];
    try {
      const probe = async () => {
        last = await this.nodes();
        return isSo(last);
      };
      await until('the nodes are as expected', probe, timeoutMs);
    } catch (cause) {
      throw new Error(`the nodes are ${JSON.stringify(last)}`, { cause });
    }
  }

  /** Waits until `docker node ls` shows this status of a node. */
  untilStatus(name: string, status: 'Ready' | 'Down' | 'Unknown', timeoutMs?: number): Promise<void> {
    const isSo = (nodes: readonly ListedNode[]) =>
      nodes.some(({ Hostname, Status }) => Hostname === name && Status === status);
    return this.untilNodes(isSo, timeoutMs);
  }

  /** Names of the nodes on which tasks of a service run, sorted; as `docker service ps` has them. */
  async placesOf(service: string): Promise<string[]> {
    const filter = ['--filter', 'desired-state=running'];
    const lines = await this.docker('service', 'ps', ...filter, '--format', '{{.Node}} {{.CurrentState}}', service);
    return lines
      .split('\n')
      .filter((line) => / Running /.test(line))
      .map((line) => line.split(' ')[0] ?? '')
      .sort();
  }

  /** Waits until the tasks of a service run on these nodes, one name for each task. */
  async untilPlaces(service: string, isSo: (places: readonly string[]) => boolean, timeoutMs?: number): Promise<void> {
    let last: readonly string[] = [];
    try {
      const probe = async () => {
        last = await this.placesOf(service);
        return isSo(last);
      };
      await until('tasks are in their places', probe, timeoutMs);
    } catch (cause) {
      const tasks = await this.docker('service', 'ps', '--no-trunc', service);
      const log = this.manager.output.trimEnd().split('\n').slice(-LOG_LINES).join('\n');
      throw new Error(`${service} runs on ${last.join(', ')}:\n${tasks}\nThe manager said last:\n${log}`, { cause });
    }
  }

  /** Ends all daemons and what they ran; throws what is left, once it has ended the others. */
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
