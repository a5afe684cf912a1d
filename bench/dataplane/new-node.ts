import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { addressOf } from '../../src/lab/index.ts';
import type { Service, Task } from '../../src/model/index.ts';
import { apiCallOk } from '../../test/support/api-call.ts';
import { importImages } from '../../test/support/busybox.ts';
import { succeed, until } from '../../test/support/command.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import { PUBLISHED } from './paths.ts';

const NAME_SERVER = '169.254.255.53';
const SERVED = 'served';

/** After the task runs, ms, until it was found by name, by the address of its service, and by a published port of another node. */
export type FirstAnswers = Readonly<Record<'dns' | 'vip' | 'mesh', number>>;

/** A small cluster with a client that waits for a service's only task to come. */
export class Newcomer {
  readonly #swarm: LabSwarm;
  readonly #manager: string;
  #client = '';
  #serviceId = '';

  private constructor(swarm: LabSwarm) {
    this.#swarm = swarm;
    this.#manager = swarm.socketOf('node1');
  }

  static async begin(): Promise<Newcomer> {
    const swarm = await LabSwarm.up(`dataplane-${process.pid}`, { managers: 1, workers: 2 });
    const newcomer = new Newcomer(swarm);
    try {
      await newcomer.#deploy();
      return newcomer;
    } catch (error) {
      await swarm.down();
      throw error;
    }
  }

  async end(): Promise<void> {
    await this.#swarm.down();
  }

  /** Starts the task, notes when each way first led to it, and ends it again. */
  async comes(): Promise<FirstAnswers> {
    const vip = await this.#vip();
    const ways = [
      `dns=tasks.${SERVED}`,
      `vip=http://${vip}/`,
      `mesh=http://${addressOf(this.#swarm.lab, { name: 'node3' })}:${PUBLISHED}/`,
    ];
    const program = [process.execPath, join(import.meta.dirname, 'first-response.ts'), NAME_SERVER, ...ways];
    const looking = succeed('nsenter', [`--net=/run/netns/${this.#client}`, ...program]);
    await this.#scale(1);
    const [task] = await this.#running(SERVED, 1);
    const startedAt = Date.parse(task?.Status.Timestamp ?? '');
    const found = new Map((await looking).split('\n').map((line) => line.split(' ') as [string, string]));
    await this.#scale(0);
    await this.#running(SERVED, 0);
    const after = (name: string) => Number(found.get(name)) - startedAt;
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
    const [task] = await this.#running('client', 1);
    this.#client = (await readdir('/run/netns')).find((name) => name.endsWith(`-${task?.ID}`)) ?? '';
    const served = { ContainerSpec: { Image: 'served:1', StopSignal }, Networks, Placement: on('node2') };
    const ports = [{ PublishedPort: PUBLISHED, TargetPort: 80, Protocol: 'tcp' }];
    const spec = {
      Name: SERVED,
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

  /** Resolves when the service has its address in the network. */
  async #vip(): Promise<string> {
    const { Id } = (await apiCallOk(this.#manager, 'GET', '/networks/bench')) as { Id: string };
    const addr = await until(`${SERVED} has an address`, async () => {
      const { Endpoint } = (await apiCallOk(this.#manager, 'GET', `/services/${this.#serviceId}`)) as Service;
      return Endpoint?.VirtualIPs?.find(({ NetworkID }) => NetworkID === Id)?.Addr;
    });
    return addr.split('/', 1)[0] ?? addr;
  }

  /** Resolves when so many tasks of the service run, and no others are left running. */
  #running(name: string, count: number): Promise<readonly Task[]> {
    const filters = encodeURIComponent(JSON.stringify({ service: [name] }));
    return until(`${count} tasks of ${name} run`, async () => {
      const tasks = (await apiCallOk(this.#manager, 'GET', `/tasks?filters=${filters}`)) as readonly Task[];
      const running = tasks.filter(({ Status }) => Status.State === 'running');
      return running.length === count && running;
    });
  }
}
