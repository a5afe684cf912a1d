/** The programs in the image `explorer`, and the proxy in front of them. `../lab/application.sh` is their real counterpart. */
import { hash } from 'node:crypto';
import type { ProbeRequest, ProbeResult } from '../../../src/agent/index.ts';
import type { ContainerCreate, ContainerEvent } from '../../../src/engine/index.ts';
import { findAssignment, planProxy } from '../../../src/ingress/plan.ts';
import {
  DEFAULT_ROUTE_WAIT_MS,
  type NodeExamination,
  type NodeId,
  type NodeQuery,
  proxySettingsKey,
  SERVICE_NAME_LABEL,
  STACK_LABEL,
  type TaskId,
  taskIdOf,
} from '../../../src/model/index.ts';
import { ms } from '../../sim/virtual/index.ts';
import type { Host, HostSoftware } from '../../sim/world/host.ts';
import type { World } from '../../sim/world/world.ts';
import type { ContainerBehavior, SimulatedContainer } from '../../support/engine/simulated/container.ts';
import { DAMAGE, type Page, type Request, type Response, SECOND_WRITER } from '../cluster.ts';
import { STORE_PORT, WEB_PORT } from '../project.ts';

const LISTEN_AFTER_MS = 400;
const MIGRATION_ATTEMPTS = 8;
const PORTS: Readonly<Record<string, number>> = { web: WEB_PORT, 'redis-server': STORE_PORT };

interface Task {
  readonly host: Host;
  readonly container: SimulatedContainer;
}

const programOf = ({ Cmd }: ContainerCreate) => Cmd?.[0] ?? '';
const versionOf = ({ Image }: ContainerCreate) => /^explorer:([\w-]+)/.exec(Image)?.[1] ?? '';
const variableOf = ({ Env }: ContainerCreate, name: string) =>
  Env?.findLast((entry) => entry.startsWith(`${name}=`))?.slice(name.length + 1) ?? '';

export class Application implements HostSoftware {
  readonly #world: World;
  readonly #sleep: (delayMs: number) => Promise<void>;

  constructor(world: World, sleep: (delayMs: number) => Promise<void>) {
    this.#world = world;
    this.#sleep = sleep;
    world.observers.push({ onContainerEvent: (host, event) => this.#onEvent(host, event) });
  }

  behaviorOf(create: ContainerCreate): ContainerBehavior {
    const Mounts = (create.HostConfig?.Mounts ?? []).map(({ Type = 'bind', Source = '', Target = '', ReadOnly }) => ({
      ...{ Type, Destination: Target, RW: !ReadOnly },
      ...(Type === 'volume' ? { Name: Source } : { Source }),
    }));
    const common = {
      stopMs: 100,
      stopExitCode: 0,
      inspected: { Mounts, Config: { Cmd: create.Cmd, Env: create.Env, ExposedPorts: create.ExposedPorts } },
    };
    if (programOf(create) === 'true') return { ...common, exitAfterMs: 100 };
    const crashes = programOf(create) === 'web' && versionOf(create).endsWith('-crash');
    return crashes ? { ...common, exitAfterMs: 200, exitCode: 1 } : common;
  }

  describe(host: Host) {
    const settings = findAssignment(host.endpointRecords, host.nodeId)?.settings;
    const proxy = settings && { Ports: [80, 443], SettingsDigest: hash('sha256', proxySettingsKey(settings)) };
    const Address = `192.0.2.${1 + [...this.#world.hosts.values()].indexOf(host)}`;
    return { DataPath: { Address }, ...(proxy && { Proxy: proxy }) };
  }

  probe({ taskId, target }: ProbeRequest): ProbeResult {
    const task = this.#findTask(taskId);
    const ports = this.#portsOf(task);
    if (target.protocol === 'listener')
      return { outcome: ports.length > 0 ? 'success' : 'failure', message: '', ports };
    if (task === undefined || ports.length === 0) return { outcome: 'failure', message: 'connection refused' };
    if (target.protocol !== 'http' && target.protocol !== 'site') return { outcome: 'success', message: 'ok' };
    const status = this.#statusOf(task);
    return { outcome: status === 200 ? 'success' : 'failure', message: `status ${status}`, status };
  }

  async examineNode(nodeId: NodeId, { tasks }: NodeQuery): Promise<NodeExamination> {
    await this.#sleep(5);
    if (this.#world.data.reach(nodeId) === undefined) throw new Error('its node does not respond');
    const examined = tasks.map(({ taskId, requests, publishedPorts }) => {
      const task = this.#findTask(taskId);
      if (task === undefined) return 'the task does not run';
      const ports = this.#portsOf(task);
      return {
        hasHealthCheck: false,
        isListening: ports.length > 0,
        isSilent: ports.length === 0,
        openPorts: publishedPorts.filter((port) => ports.includes(port)),
        singleAddressPorts: [],
        responses: requests.map(() => (ports.length > 0 ? this.#statusOf(task) : 'connection refused')),
      };
    });
    return { tasks: examined, traffic: [] };
  }

  /** Routes a request as the proxy of a node would, from the real plan of that proxy. */
  async visit({ host, hasPassword, row }: Request): Promise<Response> {
    const giveUpAt = this.#world.timeline.now + ms(DEFAULT_ROUTE_WAIT_MS);
    for (; this.#world.timeline.now < giveUpAt; await this.#sleep(100)) {
      const entry = [...this.#world.hosts.values()].find(({ hasPower }) => hasPower);
      const plan = entry && planProxy(entry.endpointRecords, entry.nodeId);
      const name = plan?.routing.hosts.get(host)?.get('/');
      const backend = plan?.routing.backends.find((each) => each.name === name);
      if (plan === undefined || backend === undefined) return this.#fail('there is no route');
      if (backend.route.BasicAuth !== undefined && !hasPassword) return 'denied';
      if (plan.withoutDependency.has(backend.serviceId)) continue;

      const servers = (plan.servers.get(backend.serviceId) ?? []).map(({ name }) => this.#findTask(name as TaskId));
      const listening = servers.filter((task) => this.#portsOf(task).length > 0);
      const task = listening[(row ?? 0) % listening.length];
      if (task !== undefined) return this.#respond(task, row) ?? this.#fail('the application has responded with 500');
      if (!plan.changing.has(backend.serviceId)) return this.#fail('no task serves');
    }
    return this.#fail('the wait has ended');
  }

  #fail(reason: string): Response {
    this.#world.trace.record('visitor', `request failed: ${reason}`);
    return 'failed';
  }

  /** Returns the running containers of all hosts. */
  #tasks(): Task[] {
    return [...this.#world.hosts.values()].flatMap((host) => {
      const running = host.engine.containers().filter(({ isRunning }) => isRunning);
      return running.map((container) => ({ host, container }));
    });
  }

  #findTask(id: TaskId): Task | undefined {
    return this.#tasks().find(({ container }) => taskIdOf(container.create.Labels) === id);
  }

  #portsOf(task: Task | undefined): number[] {
    if (task === undefined) return [];
    const ageMs = task.host.wall() - Date.parse(task.container.inspect().State.StartedAt);
    const port = PORTS[programOf(task.container.create)];
    return port !== undefined && ageMs >= LISTEN_AFTER_MS ? [port] : [];
  }

  #statusOf(task: Task): number {
    return this.#respond(task, undefined) === undefined ? 500 : 200;
  }

  #respond(task: Task, row: number | undefined): Page | undefined {
    const { create } = task.container;
    const entries = this.#ledgerOfStore(task);
    if (entries === undefined || versionOf(create).endsWith('-error')) return undefined;
    const files = ledgerAt(task, '/files');
    if (row !== undefined) for (const ledger of [entries, files]) ledger?.push(row);
    const [secret] = task.host.files.filesByTask.get(taskIdOf(create.Labels) as TaskId) ?? [];
    return {
      project: variableOf(create, 'APPLICATION'),
      version: versionOf(create),
      mode: variableOf(create, 'MODE'),
      key: Number(/\d+/.exec(Buffer.from(secret?.bytes ?? []).toString())),
      entries: [...entries],
      files: files && [...files],
    };
  }

  /** Returns the data of the store that the load balancer of a task's host leads to. */
  #ledgerOfStore({ host, container: { create } }: Task): number[] | undefined {
    const service = `${create.Labels?.[STACK_LABEL]}_${variableOf(create, 'STORE')}`;
    const isServing = (id: TaskId | undefined) =>
      [...host.endpointRecords.values()].some(
        (record) => record.Kind === 'task' && record.ID === id && record.IsServing,
      );
    const store = this.#tasks().find((task) => {
      const { Labels } = task.container.create;
      return Labels?.[SERVICE_NAME_LABEL] === service && isServing(taskIdOf(Labels)) && this.#portsOf(task).length > 0;
    });
    return store && (ledgerAt(store, '/data') ?? store.host.data.openAnonymous(store.container.id).entries);
  }

  #onEvent(host: Host, { kind, id }: ContainerEvent): void {
    const container = host.engine.container(id);
    if (kind !== 'started' || container === undefined) return;
    const task = { host, container };
    if (programOf(container.create) === 'migrate') void this.#migrate(task);
    const isStore = (each: Task) => programOf(each.container.create) === 'redis-server';
    const ledger = isStore(task) ? ledgerAt(task, '/data') : undefined;
    const servers = this.#tasks().filter((each) => isStore(each) && ledgerAt(each, '/data') === ledger);
    if (servers.length > 1) ledger?.push(SECOND_WRITER);
  }

  async #migrate(task: Task): Promise<void> {
    const { container } = task;
    const version = versionOf(container.create);
    for (let attempt = 0; attempt < MIGRATION_ATTEMPTS; attempt++) {
      await this.#sleep(1_000);
      const ledger = container.isRunning ? this.#ledgerOfStore(task) : undefined;
      if (ledger === undefined) continue;
      const isBroken = version.endsWith('-migration');
      ledger.push(isBroken ? DAMAGE : -Number.parseInt(version, 10));
      return container.exit(isBroken ? 1 : 0);
    }
    container.exit(1);
  }
}

function ledgerAt({ host, container }: Task, path: string): number[] | undefined {
  const mount = container.create.HostConfig?.Mounts?.find(({ Target }) => Target === path);
  if (mount === undefined) return undefined;
  return (mount.Source ? host.data.open(mount.Source) : host.data.openAnonymous(container.id)).entries;
}
