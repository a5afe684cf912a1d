import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Client, type Json } from '../lifecycle/client.ts';
import { startDockerd } from './daemons.ts';
import { type Dial, startDialer } from './dialer.ts';
import type { Host } from './hosts.ts';
import { type Cluster, type ClusterOptions, IMAGE, type Service, type Stack } from './system.ts';

const HTTP_PORTS = { server: 4646, client: 5646 };
const TASK = 'main';

interface AllocationView {
  readonly ID: string;
  readonly NodeName: string;
  readonly JobVersion: number;
  readonly DesiredStatus: string;
  readonly ClientStatus: string;
}

interface NodeView {
  readonly Name: string;
  readonly Status: string;
  readonly Drivers?: { readonly docker?: { readonly Healthy: boolean } };
}

interface RaftConfiguration {
  readonly Servers: readonly { readonly Address: string; readonly Leader: boolean; readonly Voter: boolean }[];
}

/**
 * A Nomad cluster with the Docker driver. The agents do not use `-dev`, so the servers write their Raft log to disk. A
 * server and a client are separate agents even on one host, because a combined agent can take 30 s to register.
 */
export class NomadCluster implements Cluster {
  readonly #options: ClusterOptions;
  readonly #program: string;
  readonly #dial: Dial;
  readonly #servers = new Map<Host, Client>();
  /** The APIs of the client agents, by node name. */
  readonly #nodes = new Map<string, Client>();
  /** The current revision of each updated job, and the first job version that has this revision. */
  readonly #revisions = new Map<string, { readonly revision: number; readonly jobVersion: number }>();

  private constructor(options: ClusterOptions, program: string) {
    this.#options = options;
    this.#program = program;
    this.#dial = startDialer(options.testbed);
  }

  static async start(options: ClusterOptions, program: string): Promise<NomadCluster> {
    const { managers, runsTasksOnManagers } = options;
    const cluster = new NomadCluster(options, program);
    for (const host of managers)
      cluster.#servers.set(host, cluster.#startAgent(host, 'server', serverConfiguration(managers)));
    await cluster.#server().waitFor('the servers are ready', async () => {
      for (const host of managers) host.assertRunning();
      // The requests fail until the servers have elected a leader.
      return cluster.#areServersReady().catch(() => false);
    });
    if (runsTasksOnManagers) for (const host of managers) await cluster.addWorker(host);
    return cluster;
  }

  async addWorker(host: Host): Promise<void> {
    const { managers, signal } = this.#options;
    const configuration = clientConfiguration(managers, await startDockerd(host, signal));
    this.#nodes.set(host.name, this.#startAgent(host, 'client', configuration));
    await this.#server().waitFor(`${host.name} is ready`, async () => {
      host.assertRunning();
      const node = (await this.#server().call<NodeView[]>('GET', '/nodes')).find(({ Name }) => Name === host.name);
      return node?.Status === 'ready' && node.Drivers?.docker?.Healthy === true;
    });
  }

  async createNetwork(): Promise<void> {
    // Nomad has no overlay networks. Its tasks use Docker's default bridge.
  }

  async create(service: Service, manager?: Host, signal?: AbortSignal): Promise<void> {
    await this.#server(manager).read('POST', '/jobs', { Job: jobSpec(service.name, [service]) }, signal);
    this.#revisions.set(service.name, { revision: service.revision, jobVersion: 0 });
  }

  async deployStack({ name, services }: Stack): Promise<void> {
    await this.#server().call('POST', '/jobs', { Job: jobSpec(name, services) });
  }

  async countRunningTasks({ name }: Stack): Promise<number> {
    return (await this.#runningAllocations(name)).length;
  }

  async update(service: Service): Promise<void> {
    const { name, revision } = service;
    const { Version } = await this.#server().call<{ Version: number }>('GET', `/job/${name}`);
    await this.#server().call('POST', `/job/${name}`, { Job: jobSpec(name, [service]) });
    if (this.#revisions.get(name)?.revision !== revision)
      this.#revisions.set(name, { revision, jobVersion: Version + 1 });
  }

  async runningTasks({ name }: Service): Promise<readonly string[]> {
    return (await this.#runningAllocations(name)).map(({ NodeName }) => NodeName);
  }

  async isSettled({ name }: Service): Promise<boolean> {
    const deployment = await this.#server().call<{ Status: string } | null>('GET', `/job/${name}/deployment`);
    return deployment?.Status === 'successful';
  }

  async list(): Promise<void> {
    await this.#server().read('GET', '/jobs');
  }

  async readLogs({ name }: Service): Promise<() => string> {
    const [allocation] = await this.#runningAllocations(name);
    // Like the Nomad CLI, this reads from the node that runs the task.
    const node = allocation && this.#nodes.get(allocation.NodeName);
    if (allocation === undefined || node === undefined) throw new Error(`job ${name} has no running allocation`);
    const query = `task=${TASK}&type=stdout&origin=start&plain=true`;
    const output = await node.read('GET', `/client/fs/logs/${allocation.ID}?${query}`);
    return () => output.toString();
  }

  async leader(): Promise<Host> {
    const address = (await this.#raftServers()).find(({ Leader }) => Leader)?.Address;
    const leader = this.#options.managers.find((host) => address?.startsWith(`${host.address}:`));
    if (leader === undefined) throw new Error('the cluster has no leader');
    return leader;
  }

  async #runningAllocations(job: string): Promise<readonly AllocationView[]> {
    const firstVersion = this.#revisions.get(job)?.jobVersion ?? 0;
    // The server filters the list and omits the task events, so that polling takes little CPU time from Nomad.
    const filter = `JobID == "${job}" and DesiredStatus == "run" and ClientStatus == "running"`;
    const path = `/allocations?task_states=false&filter=${encodeURIComponent(filter)}`;
    const allocations = await this.#server().call<AllocationView[]>('GET', path);
    return allocations.filter(({ JobVersion }) => JobVersion >= firstVersion);
  }

  async #raftServers(): Promise<RaftConfiguration['Servers']> {
    return (await this.#server().call<RaftConfiguration>('GET', '/operator/raft/configuration')).Servers;
  }

  /** A client cannot register until the leader has created the key that signs its identity. */
  async #areServersReady(): Promise<boolean> {
    const voters = (await this.#raftServers()).filter(({ Voter }) => Voter);
    const keys = await this.#server().call<unknown[]>('GET', '/operator/keyring/keys');
    return voters.length === this.#options.managers.length && keys.length > 0;
  }

  #startAgent(host: Host, role: keyof typeof HTTP_PORTS, roleConfiguration: string): Client {
    const { signal, testbed } = this.#options;
    const file = join(host.directory, `nomad-${role}.hcl`);
    writeFileSync(file, commonConfiguration(host, role) + roleConfiguration);
    host.start(`nomad-${role}`, [this.#program, 'agent', '-config', file]);
    const client = new Client({ connect: () => this.#dial(host.address, HTTP_PORTS[role]), basePath: '/v1' }, signal);
    testbed.onDispose(() => client.close());
    return client;
  }

  #server(host = this.#options.managers[0]): Client {
    const client = host && this.#servers.get(host);
    if (client === undefined) throw new Error(`${host?.name} is not a server`);
    return client;
  }
}

function commonConfiguration({ name, address, directory }: Host, role: keyof typeof HTTP_PORTS): string {
  return `
name = "${name}"
data_dir = ${JSON.stringify(join(directory, role))}
bind_addr = "${address}"
ports {
  http = ${HTTP_PORTS[role]}
}
disable_update_check = true
consul {
  auto_advertise = false
  server_auto_join = false
  client_auto_join = false
}`;
}

function serverConfiguration(servers: readonly Host[]): string {
  const peers = JSON.stringify(servers.map(({ address }) => address));
  return `
server {
  enabled = true
  bootstrap_expect = ${servers.length}
  server_join {
    retry_join = ${peers}
    retry_interval = "1s"
  }
}`;
}

/**
 * The denied fingerprinters would contact the metadata services of cloud providers. By default, Docker would rotate a
 * task's log every 2 MB, which loses lines of a burst before Nomad has copied them.
 */
function clientConfiguration(servers: readonly Host[], dockerSocket: string): string {
  return `
client {
  enabled = true
  servers = ${JSON.stringify(servers.map(({ address }) => address))}
  network_interface = "eth0"
  options = {
    "fingerprint.denylist" = "env_aws,env_azure,env_digitalocean,env_gce"
    "driver.allowlist" = "docker"
  }
}
plugin "docker" {
  config {
    endpoint = ${JSON.stringify(`unix://${dockerSocket}`)}
    gc {
      image = false
    }
    logging {
      type = "json-file"
      config {
        max-size = "100m"
      }
    }
  }
}`;
}

function jobSpec(name: string, services: readonly Service[]): Json {
  return { ID: name, Type: 'service', TaskGroups: services.map(groupSpec) };
}

function groupSpec({ name, replicas, command, revision, parallelism, isPublished }: Service): Json {
  const task = {
    Name: TASK,
    Driver: 'docker',
    Config: { image: IMAGE, command: command[0], args: command.slice(1), ...(isPublished && { ports: ['http'] }) },
    Env: { SERVICE: name, REVISION: String(revision) },
    KillSignal: 'SIGKILL',
    // Nomad requires reservations. With its defaults, 100 tasks would not fit on a small machine.
    Resources: { CPU: 10, MemoryMB: 32 },
    LogConfig: { MaxFiles: 2, MaxFileSizeMB: 10 },
  };
  return {
    Name: name,
    Count: replicas,
    // Like the other systems, Nomad then continues an update as soon as a new task is running. Its default is 10 s.
    Update: { MaxParallel: parallelism, HealthCheck: 'task_states', MinHealthyTime: 0 },
    EphemeralDisk: { SizeMB: 30 },
    ...(isPublished && { Networks: [{ DynamicPorts: [{ Label: 'http', To: 80 }] }] }),
    Tasks: [task],
  };
}
