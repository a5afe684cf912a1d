/** A simulated cluster of three managers, on which the explorer runs the real `ruche` command. */
import http, { Agent, type ClientRequest, type RequestOptions } from 'node:http';
import { messageOf } from '../../../src/base/index.ts';
import { fetchApi } from '../../../src/client/index.ts';
import type { Manager } from '../../../src/manager/index.ts';
import { HTTPS_ENDPOINT_ID, type HttpsEndpoint, TRASH_MS } from '../../../src/model/index.ts';
import { applyFault } from '../../sim/faults/apply.ts';
import { defaultPlan } from '../../sim/plan/index.ts';
import { ms, WALL_START } from '../../sim/virtual/index.ts';
import { defaultSeams } from '../../sim/world/seams.ts';
import { type RunningManager, World } from '../../sim/world/world.ts';
import { initialMetadata, put } from '../../support/store/fixtures.ts';
import { type Cluster, grantsOf, type Invocation, type Outcome, type Request, type Response } from '../cluster.ts';
import { playEpisode, type Result } from '../episode.ts';
import type { Scenario } from '../scenario.ts';
import { type Accept, CALLED, registry, startApi } from './api.ts';
import { Application } from './application.ts';
import { Endpoint } from './connection.ts';
import { runDocker, SOCKET } from './docker.ts';
import { type Job, Shell } from './shell.ts';

const START_MS = 5_000;
const READ_ATTEMPTS = 30;

/** Plays a scenario on a new cluster. This takes over the clocks of the process for good. */
export async function simulate(scenario: Scenario, onTrace?: (line: string) => void): Promise<Result> {
  const cluster = new SimulatedCluster(scenario.seed, onTrace);
  let isOver = false;
  const episode = cluster
    .start()
    .then(() => playEpisode(cluster, scenario, { stack: 'shop', publishedPort: 14_000 }))
    .finally(() => {
      isOver = true;
    });
  const [result] = await Promise.all([episode, cluster.shell.drive(() => isOver)]);
  const { failure, counts } = cluster.world;
  const calls = [...counts.keys()].filter((name) => name.startsWith(CALLED));
  return {
    ...result,
    violation: failure === undefined ? result.violation : { rule: failure.invariant, detail: failure.text },
    endpoints: calls.map((name) => name.slice(CALLED.length)),
  };
}

class SimulatedCluster implements Cluster {
  readonly store = 'busybox';
  readonly nodes: readonly string[];
  readonly world: World;
  readonly shell: Shell;
  readonly #application: Application;
  readonly #apis = new WeakMap<Manager, Accept>();
  readonly #tokens = new Map<string, string>();
  /** The manager of each open connection, by the command's end. */
  readonly #connections = new Map<Endpoint, RunningManager>();

  constructor(seed: number, onLine: ((line: string) => void) | undefined) {
    const sizes = { managers: 3, workers: 0, heartbeatMs: 5_000, snapshotEntries: 10_000 };
    const workload = { ...defaultPlan.workload, services: 0 };
    const plan = { ...defaultPlan, workload, cluster: { ...defaultPlan.cluster, ...sizes } };
    const world = new World({ scenario: { seed, plan, events: [] }, seams: defaultSeams, ...(onLine && { onLine }) });
    this.world = world;
    this.nodes = [...world.hosts.keys()];
    this.shell = new Shell(world.timeline, (error) =>
      world.fail('no-uncaught-error', error instanceof Error ? `${error.stack}` : messageOf(error)),
    );
    this.#application = new Application(world, (delayMs) => this.sleep(delayMs));
    const leaderIo = {
      images: registry,
      examineNode: this.#application.examineNode.bind(this.#application),
      readLogTail: async () => [],
      readUsage: async () => new Map(),
    };
    for (const host of world.hosts.values()) host.installed = { software: this.#application, leaderIo };
    world.data.trashMs = TRASH_MS;
    world.observers.push({ onTick: () => this.#resetLostConnections() });
    this.#routeRequests();
  }

  async start(): Promise<void> {
    this.world.timeline.after(0, () => this.world.startCluster());
    await this.sleep(START_MS);
  }

  now(): number {
    return WALL_START + Math.floor(this.world.timeline.now / 1_000);
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.world.timeline.after(ms(delayMs), resolve));
  }

  async addImage(version: string): Promise<void> {
    for (const { engine } of this.world.hosts.values()) {
      engine.registryImages.add(`explorer:${version}`);
      engine.addImage(`explorer:${version}`);
    }
  }

  async addUsers(stack: string, neighborStack: string): Promise<void> {
    const Spec = { Enabled: true, Port: 8443, Names: [], GroupGrants: [] };
    const Internal = { Revision: 0, CACert: '', CAKey: '' };
    const endpoint = { ...initialMetadata, ID: HTTPS_ENDPOINT_ID, Spec, Internal } as HttpsEndpoint;
    await this.#chooseManager()?.manager.update(() => ({ preconditions: [], changes: [put('endpoint', endpoint)] }));
    for (const user of ['operator', 'viewer', 'neighbor'] as const) {
      await this.#call('/ruche/v1/users', { Name: user, Grants: grantsOf(user, stack, neighborStack) });
      const { Token } = await this.#call<{ Token: string }>('/ruche/v1/credentials', {
        Name: 'laptop',
        User: user,
        TTLSeconds: 86_400,
      });
      this.#tokens.set(user, Token);
    }
  }

  run(invocation: Invocation): Promise<Outcome> {
    if (invocation.line.startsWith('ruche ')) return this.shell.run(invocation);
    return this.#runScript(invocation, () => runDocker(invocation.line));
  }

  visit(request: Request): Promise<Response> {
    return this.#application.visit(request);
  }

  async isOpen(port: number): Promise<boolean> {
    const services = [...(this.#chooseManager()?.manager.view().list('service') ?? [])];
    return services.some(({ Spec }) => Spec.EndpointSpec?.Ports?.some(({ PublishedPort }) => PublishedPort === port));
  }

  async read<Body>(path: string): Promise<Body> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#call(path, undefined);
      } catch (error) {
        // An election can follow an outage.
        if (attempt === READ_ATTEMPTS) throw error;
        await this.sleep(1_000);
      }
    }
  }

  async outage(node: string, forMs: number): Promise<void> {
    applyFault(this.world, { kind: 'powerLoss', node, forMs });
    await this.sleep(forMs);
  }

  async #call<Body>(path: string, body: object | undefined): Promise<Body> {
    const invocation = { line: path, directory: '/', user: 'admin', variables: {} } as const;
    const request = async () => JSON.stringify(await fetchApi(SOCKET, path, { body }));
    const { status, output } = await this.#runScript(invocation, request);
    if (status !== 0) throw new Error(`${path}: ${output}`);
    return JSON.parse(output);
  }

  /** Runs a function as a command that prints its result or its error. */
  #runScript(invocation: Invocation, script: () => Promise<string>): Promise<Outcome> {
    const finish = (job: Job, status: number, text: string) => {
      job.output = `${text}\n`;
      job.end(status);
    };
    return this.shell.run(invocation, (job) => {
      script().then(
        (text) => finish(job, 0, text),
        (error: unknown) => finish(job, 1, messageOf(error)),
      );
    });
  }

  /** A client turns to the first manager that runs. */
  #chooseManager(): RunningManager | undefined {
    return [...this.world.managers()].sort((a, b) => a.host.name.localeCompare(b.host.name))[0];
  }

  /** Gives each command its own pool of connections, which all lead to this cluster. */
  #routeRequests(): void {
    const agents = new WeakMap<Job, Agent>();
    const agentOf = (job: Job) => {
      const createConnection = () => this.#connect(job);
      return agents.getOrInsertComputed(job, () => Object.assign(new Agent({ keepAlive: true }), { createConnection }));
    };
    const addRequest = (request: ClientRequest, options: RequestOptions) => {
      const job = this.shell.active;
      if (job === undefined || options.socketPath !== SOCKET) throw new Error('only commands may send requests');
      const agent = agentOf(job);
      Object.assign(request, { agent });
      Reflect.apply(Reflect.get(agent, 'addRequest'), agent, [request, options]);
    };
    Object.assign(http.globalAgent, { addRequest });
  }

  #connect(job: Job): Endpoint {
    const client = new Endpoint(this.shell, job);
    this.shell.schedule(undefined, 0, () => {
      const target = this.#chooseManager();
      if (target === undefined) return client.reset();
      const accept = this.#apis.getOrInsertComputed(target.manager, () =>
        startApi(this.world, this.#application, target),
      );
      this.#connections.set(client, target);
      accept(server, this.#tokens.get(job.invocation.user));
    });
    const server = new Endpoint(this.shell).once('close', () => this.#connections.delete(client));
    [client.peer, server.peer] = [server, client];
    return client;
  }

  #resetLostConnections(): void {
    for (const [client, { process }] of this.#connections) {
      if (process.isAlive) continue;
      this.#connections.delete(client);
      client.reset();
    }
  }
}
