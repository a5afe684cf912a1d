import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { labHostAddress } from '../../src/lab/index.ts';
import type { Service, Task } from '../../src/model/index.ts';
import { apiCallOk } from '../../test/support/api-call.ts';
import { importImages } from '../../test/support/busybox.ts';
import { succeed, waitFor } from '../../test/support/command.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import { PUBLISHED_PORT } from './paths.ts';

const DNS_SERVER = '169.254.255.53';
const SERVICE_NAME = 'served';

/**
 * Milliseconds from a task's start until it is reachable by DNS name, by service VIP, and by a published port on
 * another node.
 */
export type FirstResponseTimes = Readonly<Record<'dns' | 'vip' | 'mesh', number>>;

/** A small cluster with a client that waits for the only task of a service to become reachable. */
export class NewTaskCluster {
  readonly #swarm: LabSwarm;
  readonly #manager: string;
  #client = '';
  #serviceId = '';

  private constructor(swarm: LabSwarm) {
    this.#swarm = swarm;
    this.#manager = swarm.socketOf('node1');
  }

  static async start(): Promise<NewTaskCluster> {
    const swarm = await LabSwarm.up(`dataplane-${process.pid}`, { managers: 1, workers: 2 });
    const cluster = new NewTaskCluster(swarm);
    try {
      await cluster.#deploy();
      return cluster;
    } catch (error) {
      await swarm.down();
      throw error;
    }
  }

  async stop(): Promise<void> {
    await this.#swarm.down();
  }

  /** Starts the task, measures when it first responds on each path, and stops it again. */
  async measure(): Promise<FirstResponseTimes> {
    const vip = await this.#vip();
    const targets = [
      `dns=tasks.${SERVICE_NAME}`,
      `vip=http://${vip}/`,
      `mesh=http://${labHostAddress(this.#swarm.lab, { name: 'node3' })}:${PUBLISHED_PORT}/`,
    ];
    const program = [process.execPath, join(import.meta.dirname, 'first-response.ts'), DNS_SERVER, ...targets];
    const probeOutput = succeed('nsenter', [`--net=/run/netns/${this.#client}`, ...program]);
    await this.#scale(1);
    const [task] = await this.#waitForRunning(SERVICE_NAME, 1);
    const startedAt = Date.parse(task?.Status.Timestamp ?? '');
    const responseTimes = new Map((await probeOutput).split('\n').map((line) => line.split(' ') as [string, string]));
    await this.#scale(0);
    await this.#waitForRunning(SERVICE_NAME, 0);
    const after = (name: string) => Number(responseTimes.get(name)) - startedAt;
    return { dns: after('dns'), vip: after('vip'), mesh: after('mesh') };
  }

  async #deploy(): Promise<void> {
    const serve = ['CMD ["sh", "-c", "mkdir -p /www; echo ok > /www/index.html; exec httpd -f -p 80 -h /www"]'];
    const wait = ['CMD ["sleep", "86400"]'];
    await importImages({ socket: this.#manager }, { 'served:1': serve, 'waits:1': wait });
    const network = { Name: 'bench', Driver: 'overlay', CheckDuplicate: true };
    await apiCallOk(this.#manager, 'POST', '/networks/create', network);
    const Networks = [{ Target: 'bench' }];
    const on = (host: string) => ({ Constraints: [`node.hostname==${host}`] });
    // As PID 1, both programs ignore SIGTERM, so every stop would take the full grace period of 10 s.
    const StopSignal = 'SIGKILL';
    const client = { ContainerSpec: { Image: 'waits:1', StopSignal }, Networks, Placement: on('node1') };
    await apiCallOk(this.#manager, 'POST', '/services/create', { Name: 'client', TaskTemplate: client });
    const [task] = await this.#waitForRunning('client', 1);
    this.#client = (await readdir('/run/netns')).find((name) => name.endsWith(`-${task?.ID}`)) ?? '';
    const served = { ContainerSpec: { Image: 'served:1', StopSignal }, Networks, Placement: on('node2') };
    const ports = [{ PublishedPort: PUBLISHED_PORT, TargetPort: 80, Protocol: 'tcp' }];
    const spec = {
      Name: SERVICE_NAME,
      TaskTemplate: served,
      EndpointSpec: { Ports: ports },
      Mode: { Replicated: { Replicas: 0 } },
    };
    const { ID } = (await apiCallOk(this.#manager, 'POST', '/services/create', spec)) as { ID: string };
    this.#serviceId = ID;
  }

  async #scale(replicas: number): Promise<void> {
    const service = (await apiCallOk(this.#manager, 'GET', `/services/${this.#serviceId}`)) as Service;
    const spec = { ...service.Spec, Mode: { Replicated: { Replicas: replicas } } };
    await apiCallOk(
      this.#manager,
      'POST',
      `/services/${this.#serviceId}/update?version=${service.Version.Index}`,
      spec,
    );
  }

  /** Resolves with the service's VIP once it is allocated. */
  async #vip(): Promise<string> {
    const { Id } = (await apiCallOk(this.#manager, 'GET', '/networks/bench')) as { Id: string };
    const addr = await waitFor(`${SERVICE_NAME} has a VIP`, async () => {
      const { Endpoint } = (await apiCallOk(this.#manager, 'GET', `/services/${this.#serviceId}`)) as Service;
      return Endpoint?.VirtualIPs?.find(({ NetworkID }) => NetworkID === Id)?.Addr;
    });
    return addr.split('/', 1)[0] ?? addr;
  }

  /** Resolves when exactly `count` tasks of the service are running. */
  #waitForRunning(name: string, count: number): Promise<readonly Task[]> {
    const filters = encodeURIComponent(JSON.stringify({ service: [name] }));
    return waitFor(`${count} tasks of ${name} are running`, async () => {
      const tasks = (await apiCallOk(this.#manager, 'GET', `/tasks?filters=${filters}`)) as readonly Task[];
      const running = tasks.filter(({ Status }) => Status.State === 'running');
      return running.length === count && running;
    });
  }
}
