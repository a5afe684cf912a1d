import { Agent } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import { labHostAddress } from '../../src/lab/index.ts';
import type { Service, Task } from '../../src/model/index.ts';
import { apiCallOk } from '../../test/support/api-call.ts';
import { succeed, waitFor } from '../../test/support/command.ts';
import { statusOf, type Target } from '../../test/support/ingress/client.ts';
import { routeLabels } from '../../test/support/ingress/records.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';

const ROUTES_PER_SERVICE = 10;
const POLL_MS = 2;
const TIMEOUT_MS = 120_000;

/**
 * A cluster with many routes, of which only the measured one gets a task. That task runs on a worker, and the requests go to
 * the proxy of the manager.
 */
export class RoutedCluster {
  readonly #swarm: LabSwarm;
  readonly #agent = new Agent({ keepAlive: true });

  private constructor(swarm: LabSwarm) {
    this.#swarm = swarm;
  }

  /** @param routes The number of routes besides the measured one. It is rounded down to whole services. */
  static async start(routes: number): Promise<RoutedCluster> {
    const hosts = { managers: 1, workers: 1 };
    const swarm = await LabSwarm.up(`ingress-${process.pid}`, hosts);
    const cluster = new RoutedCluster(swarm);
    try {
      await cluster.#deploy(routes);
      return cluster;
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#agent.destroy();
    await this.#swarm.down();
  }

  /** Starts the task and stops it again. Returns the milliseconds from its state `running` to its first response. */
  async measure(): Promise<number> {
    await this.#scale(1);
    const deadline = Date.now() + TIMEOUT_MS;
    while ((await statusOf(this.#target())) !== 200) {
      if (Date.now() > deadline) throw new Error('the task received no request');
      await delay(POLL_MS);
    }
    const respondedAt = Date.now();
    const [task] = await this.#waitForRunning(1);
    await this.#scale(0);
    await this.#waitForRunning(0);
    return respondedAt - Date.parse(task?.Status.Timestamp ?? '');
  }

  async #deploy(routes: number): Promise<void> {
    const socket = this.#swarm.socketOf('node1');
    await succeed('docker', ['-H', `unix://${socket}`, 'node', 'update', '--label-add', 'edge=true', 'node1']);
    await succeed(process.execPath, [
      'dist/ruche.mjs',
      'ingress',
      'enable',
      '--node-label=edge=true',
      '--socket',
      socket,
    ]);
    const others = Array.from({ length: Math.floor(routes / ROUTES_PER_SERVICE) }, (_, index) => `other${index}`);
    await Promise.all(others.map((name) => this.#create(name, ROUTES_PER_SERVICE)));
    await this.#create('measured', 1);
    await waitFor('the route exists', async () => (await statusOf(this.#target())) === 503, TIMEOUT_MS);
  }

  /** The host names of the routes are `r0.NAME.test`, `r1.NAME.test` and so on. */
  async #create(Name: string, routes: number): Promise<void> {
    const Labels: Record<string, string> = {};
    for (let index = 0; index < routes; index++) {
      const route = `r${index}`;
      Object.assign(
        Labels,
        routeLabels({ [`${route}.host`]: `${route}.${Name}.test`, [`${route}.port`]: 80, [`${route}.tls`]: 'off' }),
      );
    }
    const Command = ['sh', '-c', 'echo ok > /tmp/index.html; exec httpd -f -h /tmp'];
    await this.#call('POST', '/services/create', {
      Name,
      Labels,
      Mode: { Replicated: { Replicas: 0 } },
      TaskTemplate: {
        // As PID 1, httpd ignores SIGTERM.
        ContainerSpec: { Image: 'busybox', Command, StopSignal: 'SIGKILL' },
        Placement: { Constraints: ['node.hostname==node2'] },
      },
    });
  }

  async #scale(Replicas: number): Promise<void> {
    const { Version, Spec } = (await this.#call('GET', '/services/measured')) as Service;
    const spec = { ...Spec, Mode: { Replicated: { Replicas } } };
    await this.#call('POST', `/services/measured/update?version=${Version.Index}`, spec);
  }

  #waitForRunning(count: number): Promise<readonly Task[]> {
    const path = `/tasks?filters=${encodeURIComponent(JSON.stringify({ service: ['measured'] }))}`;
    const check = async () => {
      const running = ((await this.#call('GET', path)) as Task[]).filter(({ Status }) => Status.State === 'running');
      return running.length === count && running;
    };
    return waitFor(`${count} tasks are running`, check, TIMEOUT_MS);
  }

  #target(): Target {
    const host = labHostAddress(this.#swarm.lab, { name: 'node1' });
    return { name: 'r0.measured.test', host, port: 80, agent: this.#agent };
  }

  #call(method: 'GET' | 'POST', path: string, body?: object): Promise<unknown> {
    return apiCallOk(this.#swarm.socketOf('node1'), method, path, body);
  }
}
