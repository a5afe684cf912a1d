import { FrameParser } from '../../src/base/index.ts';
import { Client, type Json } from '../lifecycle/client.ts';
import { UNENCRYPTED } from '../unencrypted.ts';
import type { StartDaemon } from './daemons.ts';
import type { Host } from './hosts.ts';
import { type Cluster, type ClusterOptions, IMAGE, PUBLISHED_PORT, type Service, type Stack } from './system.ts';

const NANOSECONDS_PER_SECOND = 1e9;
const NETWORK = 'compare';
const STACK_LABEL = 'com.docker.stack.namespace';

interface NodeView {
  readonly ID: string;
  readonly Description?: { readonly Hostname?: string };
  readonly Status: { readonly State: string };
  readonly ManagerStatus?: { readonly Leader?: boolean; readonly Reachability: string };
}

interface TaskView {
  readonly NodeID: string;
  readonly Status: { readonly State: string };
  readonly Spec: { readonly ContainerSpec: { readonly Env?: readonly string[] } };
}

/** A cluster that serves the Swarm API. Ruche and Docker Swarm receive exactly the same requests. */
export class SwarmCluster implements Cluster {
  readonly #options: ClusterOptions;
  readonly #startDaemon: StartDaemon;
  readonly #clients = new Map<Host, Client>();
  #nodes: readonly NodeView[] = [];

  private constructor(options: ClusterOptions, startDaemon: StartDaemon) {
    this.#options = options;
    this.#startDaemon = startDaemon;
  }

  static async start(options: ClusterOptions, startDaemon: StartDaemon): Promise<SwarmCluster> {
    const cluster = new SwarmCluster(options, startDaemon);
    for (const host of options.managers) {
      if (host === options.managers[0]) await cluster.#init(host);
      else await cluster.#join(host, 'Manager');
    }
    return cluster;
  }

  addWorker(host: Host): Promise<void> {
    return this.#join(host, 'Worker');
  }

  async createNetwork(): Promise<void> {
    await this.#client().call('POST', '/networks/create', { Name: NETWORK, Driver: 'overlay' });
  }

  async create(service: Service, manager?: Host, signal?: AbortSignal): Promise<void> {
    await this.#client(manager).read('POST', '/services/create', this.#spec(service), signal);
  }

  /** Like `docker stack deploy`, this creates the network and then one service after the other. */
  async deployStack(stack: Stack): Promise<void> {
    const network = { Name: `${stack.name}_default`, Driver: 'overlay', Labels: { [STACK_LABEL]: stack.name } };
    await this.#client().call('POST', '/networks/create', network);
    for (const service of stack.services) {
      const spec = this.#spec(service, [{ Target: network.Name, Aliases: [service.name] }]);
      const Name = `${stack.name}_${service.name}`;
      await this.#client().call('POST', '/services/create', { ...spec, Name, Labels: network.Labels });
    }
  }

  async countRunningTasks({ name }: Stack): Promise<number> {
    const filters = { label: [`${STACK_LABEL}=${name}`], 'desired-state': ['running'] };
    const path = `/tasks?filters=${encodeURIComponent(JSON.stringify(filters))}`;
    const tasks = await this.#client().call<TaskView[]>('GET', path);
    return tasks.filter(({ Status }) => Status.State === 'running').length;
  }

  async update(service: Service): Promise<void> {
    const path = `/services/${service.name}`;
    const { Version } = await this.#client().call<{ Version: { Index: number } }>('GET', path);
    await this.#client().call('POST', `${path}/update?version=${Version.Index}`, this.#spec(service));
  }

  async runningTasks({ name, revision }: Service): Promise<readonly string[]> {
    const filters = encodeURIComponent(JSON.stringify({ service: [name], 'desired-state': ['running'] }));
    const tasks = await this.#client().call<TaskView[]>('GET', `/tasks?filters=${filters}`);
    return tasks
      .filter(
        ({ Status, Spec }) => Status.State === 'running' && Spec.ContainerSpec.Env?.includes(`REVISION=${revision}`),
      )
      .map(({ NodeID }) => this.#nodes.find(({ ID }) => ID === NodeID)?.Description?.Hostname ?? NodeID);
  }

  async isSettled({ name }: Service): Promise<boolean> {
    const { UpdateStatus } = await this.#client().call<{ UpdateStatus?: { State: string } }>(
      'GET',
      `/services/${name}`,
    );
    return UpdateStatus?.State !== 'updating';
  }

  async list(): Promise<void> {
    await this.#client().read('GET', '/services');
  }

  async readLogs({ name }: Service): Promise<() => string> {
    const stream = await this.#client().read('GET', `/services/${name}/logs?stdout=1`);
    return () => demultiplex(stream);
  }

  async leader(): Promise<Host> {
    const nodes = await this.#client().call<NodeView[]>('GET', '/nodes');
    const name = nodes.find(({ ManagerStatus }) => ManagerStatus?.Leader === true)?.Description?.Hostname;
    const leader = this.#options.managers.find((host) => host.name === name);
    if (leader === undefined) throw new Error('the cluster has no leader');
    return leader;
  }

  async #init(host: Host): Promise<void> {
    const client = await this.#connect(host);
    await client.call('POST', '/swarm/init', { ...addresses(host), Spec: UNENCRYPTED });
    await this.#waitForNode(host);
  }

  async #join(host: Host, role: 'Manager' | 'Worker'): Promise<void> {
    const client = await this.#connect(host);
    const { JoinTokens } = await this.#client().call<{ JoinTokens: Record<string, string> }>('GET', '/swarm');
    const RemoteAddrs = [`${this.#options.managers[0]?.address}:2377`];
    await client.call('POST', '/swarm/join', { ...addresses(host), RemoteAddrs, JoinToken: JoinTokens[role] });
    await this.#waitForNode(host);
  }

  async #connect(host: Host): Promise<Client> {
    const { signal, testbed } = this.#options;
    const client = new Client(await this.#startDaemon(host, signal), signal);
    testbed.onDispose(() => client.close());
    this.#clients.set(host, client);
    return client;
  }

  async #waitForNode(host: Host): Promise<void> {
    const isManager = this.#options.managers.includes(host);
    await this.#client().waitFor(`${host.name} is ready`, async () => {
      this.#nodes = await this.#client().call<NodeView[]>('GET', '/nodes');
      const node = this.#nodes.find(({ Description }) => Description?.Hostname === host.name);
      return node?.Status.State === 'ready' && (!isManager || node.ManagerStatus?.Reachability === 'reachable');
    });
  }

  #client(host = this.#options.managers[0]): Client {
    const client = host && this.#clients.get(host);
    if (client === undefined) throw new Error(`${host?.name} is not a member of the cluster`);
    return client;
  }

  #spec(service: Service, networks: readonly Json[] = service.isPublished ? [{ Target: NETWORK }] : []): Json {
    const { name, replicas, command, revision, parallelism, isPublished, healthCheck } = service;
    const Healthcheck = healthCheck && { Test: ['CMD', ...healthCheck], Interval: NANOSECONDS_PER_SECOND };
    const Env = [`SERVICE=${name}`, `REVISION=${revision}`];
    return {
      Name: name,
      TaskTemplate: {
        ContainerSpec: { Image: IMAGE, Command: command, Env, StopSignal: 'SIGKILL', Healthcheck },
        RestartPolicy: { Condition: 'any', Delay: 0 },
        ...(!this.#options.runsTasksOnManagers && { Placement: { Constraints: ['node.role==worker'] } }),
        ...(networks.length > 0 && { Networks: networks }),
      },
      Mode: { Replicated: { Replicas: replicas } },
      UpdateConfig: { Parallelism: parallelism, Order: 'stop-first' },
      ...(isPublished && {
        EndpointSpec: { Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: PUBLISHED_PORT }] },
      }),
    };
  }
}

function addresses({ address }: Host): Json {
  return { ListenAddr: '0.0.0.0:2377', AdvertiseAddr: address };
}

/** Joins the payloads of a multiplexed log stream. */
function demultiplex(stream: Buffer): string {
  return Buffer.concat([...new FrameParser().push(stream)].map(({ payload }) => payload)).toString();
}
