import { type ChildProcess, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import type { TaskId } from '../../src/model/index.ts';
import {
  type DesiredNetworks,
  type Follow,
  flushStaleConnections,
  followProcess,
  followRules,
  KernelWatch,
  kernelSysctls,
  NetworkKernel,
  type NodePlan,
  planNode,
} from '../../src/network/index.ts';
import { type Item, textOf } from '../../src/network/plan/items.ts';
import { kernelNetlink, systemClock } from '../../src/os/index.ts';
import { type CommandResult, run, succeed, waitFor } from './command.ts';

export const HOSTS = [1, 2, 3];

export const nodeAddress = (host: number) => `192.0.2.${host}`;
/** Address of a non-member host on the same bridge. */
export const OUTSIDER = '192.0.2.100';

const nsenterPrefix = (namespace: string) => ['nsenter', `--net=/run/netns/${namespace}`];

export interface NamespaceComparison {
  readonly namespace: string;
  readonly actual: readonly string[];
  readonly planned: readonly string[];
}

/**
 * Three hosts on one bridge with one task each. Their networks are built directly from the plan, without a cluster,
 * daemon or engine.
 */
export class PlannedNodes {
  readonly #key = `ruche-pn${randomBytes(3).toString('hex')}`;
  readonly #servers: ChildProcess[] = [];
  readonly #applied = new Map<number, DesiredNetworks>();
  readonly #kernels: ReadonlyMap<number, NetworkKernel>;
  readonly #desired: (host: number) => DesiredNetworks;

  /** @param desired Returns the initial desired state of a host. */
  constructor(desired: (host: number, nodes: PlannedNodes) => DesiredNetworks) {
    this.#desired = (host) => desired(host, this);
    this.#kernels = new Map(
      HOSTS.map((host) => [
        host,
        new NetworkKernel({
          run: (command, input) => this.#succeed(this.hostNamespace(host), command, input),
          netlink: kernelNetlink(`/run/netns/${this.hostNamespace(host)}`),
          list: () => readdir('/run/netns'),
          isSandbox: (name) => name.startsWith(`${this.owner(host)}-net-`),
        }),
      ]),
    );
  }

  async start(): Promise<void> {
    const namespaces = [this.#key, ...HOSTS.flatMap((host) => [this.hostNamespace(host), this.namespace(host)])];
    await this.#ip(
      undefined,
      namespaces.map((name) => `netns add ${name}`),
    );
    await this.#ip(
      undefined,
      HOSTS.map(
        (host) => `link add p${host} netns ${this.#key} type veth peer name eth0 netns ${this.hostNamespace(host)}`,
      ),
    );
    await this.#ip(this.#key, [
      'link add br0 type bridge',
      ...HOSTS.map((host) => `link set p${host} master br0 up`),
      'link set br0 up',
      `address add ${OUTSIDER}/24 dev br0`,
    ]);
    for (const host of HOSTS) {
      await this.#ip(this.namespace(host), ['link set lo up']);
      await this.#ip(this.hostNamespace(host), [
        'link set lo up',
        `address add ${nodeAddress(host)}/24 dev eth0`,
        'link set eth0 up',
      ]);
    }
    await Promise.all(HOSTS.map((host) => this.apply(host)));
  }

  async dispose(): Promise<void> {
    for (const { pid } of this.#servers) if (pid !== undefined) process.kill(-pid, 'SIGKILL');
    await this.#ip(
      undefined,
      (await this.#listNamespaces()).map((name) => `netns delete ${name}`),
    );
  }

  async #listNamespaces(): Promise<readonly string[]> {
    return (await readdir('/run/netns')).filter((name) => name.startsWith(this.#key));
  }

  owner(host: number): string {
    return `${this.#key}-o${host}`;
  }

  /** Returns the namespace that represents a host. */
  hostNamespace(host: number): string {
    return `${this.#key}-h${host}`;
  }

  task(host: number): TaskId {
    return `task${host}xxxxxxxxxxxxxxxxxxxx` as TaskId;
  }

  /** Returns the namespace of the host's task. */
  namespace(host: number): string {
    return `${this.owner(host)}-${this.task(host)}`;
  }

  async sandboxes(host: number): Promise<readonly string[]> {
    return (await this.#listNamespaces()).filter((name) => name.startsWith(`${this.owner(host)}-net-`));
  }

  /** Applies the desired state to a host. Returns the namespaces of the tasks that were excluded. */
  async apply(host: number, desired = this.#desired(host)): Promise<readonly string[]> {
    const kernel = this.#kernel(host);
    await kernel.reconcile(planNode(desired));
    await kernel.runAll(flushStaleConnections(this.#applied.get(host), desired));
    this.#applied.set(host, desired);
    await kernel.waitForLinksUp();
    return [...kernel.excluded];
  }

  /** Like `apply`, but rereads the kernel state first to pick up external changes. */
  resync(host: number, desired?: DesiredNetworks): Promise<readonly string[]> {
    this.#kernel(host).invalidate();
    return this.apply(host, desired);
  }

  /** Makes the host repair drift automatically until the returned function is called. */
  async watchForDrift(host: number): Promise<() => Promise<void>> {
    let pendingResync = Promise.resolve();
    let hasLinkEvents = false;
    const follow: Follow = (command, { data, end }) => {
      const onData = (chunk: Buffer) => {
        hasLinkEvents = true;
        data(chunk);
      };
      return followProcess([...nsenterPrefix(this.hostNamespace(host)), ...command], { data: onData, end });
    };
    const hostPath = `/run/netns/${this.hostNamespace(host)}`;
    const watch = new KernelWatch({
      follow,
      followRules: (handlers) => followRules(handlers, hostPath),
      sysctls: kernelSysctls(hostPath),
      netlink: kernelNetlink(hostPath),
      clock: systemClock(),
      isMissingTask: () => false,
      log: { warn: (fields, event) => process.stderr.write(`${event}: ${JSON.stringify(fields)}\n`) },
      onDrift: (namespaces) => {
        this.#kernel(host).invalidate(namespaces);
        pendingResync = pendingResync.then(reapply);
      },
    });
    const reapply = async () => {
      watch.expect(planNode(this.#desired(host)));
      await this.apply(host);
      await watch.resume();
    };
    await reapply();
    await waitFor('both monitors receive events', async () => {
      const harmlessChanges = 'ip link set lo alias "probe $$"; nft "add table probe; delete table probe"';
      await this.#succeed(this.hostNamespace(host), ['sh', '-c', harmlessChanges], '');
      return hasLinkEvents && watch.ruleTransactions > 0;
    });
    return async () => {
      watch.close();
      await pendingResync;
      // A resync that was in flight has restarted the watch.
      watch.close();
    };
  }

  /** Runs each command in its namespace and waits for the host to revert the change before running the next. */
  async injectDrift(
    host: number,
    commands: ReadonlyArray<readonly [namespace: string, command: string]>,
  ): Promise<void> {
    const matchesPlan = async () => {
      const compared = await this.compare(host);
      const hasAllNamespaces = compared.length === planNode(this.#desired(host)).size - 1;
      return hasAllNamespaces && compared.every(({ actual, planned }) => isDeepStrictEqual(actual, planned));
    };
    const stop = await this.watchForDrift(host);
    try {
      for (const [namespace, command] of commands) {
        await this.#succeed(namespace, command.split(' '), '');
        await waitFor(`the effect of \`${command}\` is reverted`, matchesPlan);
      }
    } finally {
      await stop();
    }
  }

  /** Returns the actual and planned objects of each namespace on a host. The lists are equal when there is no drift. */
  async compare(host: number, desired = this.#desired(host)): Promise<readonly NamespaceComparison[]> {
    const plan: NodePlan = planNode(desired);
    const { state } = await this.#kernel(host).read(plan);
    const formatItems = (items: readonly Item[] = []) => items.map(textOf).sort();
    return [...state]
      .filter(([namespace]) => namespace !== this.namespace(host))
      .map(([namespace, items]) => ({
        namespace,
        actual: formatItems(items),
        planned: formatItems(plan.get(namespace)),
      }));
  }

  #kernel(host: number): NetworkKernel {
    const kernel = this.#kernels.get(host);
    if (kernel === undefined) throw new Error(`no such host: ${host}`);
    return kernel;
  }

  inTask(host: number, ...command: readonly string[]): Promise<CommandResult> {
    return this.in(this.namespace(host), command);
  }

  onHost(host: number, ...command: readonly string[]): Promise<CommandResult> {
    return this.in(this.hostNamespace(host), command);
  }

  outside(...command: readonly string[]): Promise<CommandResult> {
    return this.in(this.#key, command);
  }

  in(namespace: string, [program = '', ...args]: readonly string[]): Promise<CommandResult> {
    return run('nsenter', [`--net=/run/netns/${namespace}`, program, ...args]);
  }

  /** Returns whether a single ping gets a reply. Use a shorter `timeoutS` when no reply is expected. */
  async pings(from: number, to: string, timeoutS = 5): Promise<boolean> {
    const program = to.includes(':') ? 'ping6' : 'ping';
    return (await this.inTask(from, 'busybox', program, '-c1', `-W${timeoutS}`, to)).status === 0;
  }

  /**
   * Starts servers in each host's task, on TCP port 80, UDP port 53 and any extra socat listeners. They reply with the
   * task name and the client's address.
   */
  async serve(...extraListeners: readonly string[]): Promise<void> {
    for (const host of HOSTS)
      for (const listener of [
        'TCP4-LISTEN:80,fork,reuseaddr',
        'TCP6-LISTEN:80,fork,reuseaddr,ipv6only',
        'UDP4-RECVFROM:53,fork',
        ...extraListeners,
      ]) {
        const script = `SYSTEM:"read x; echo task${host} $SOCAT_PEERADDR"`;
        const args = [`--net=/run/netns/${this.namespace(host)}`, 'socat', listener, script];
        this.#servers.push(spawn('nsenter', args, { stdio: 'ignore', detached: true }));
      }
    for (const host of HOSTS)
      for (const address of ['tcp/127.0.0.1/80', 'tcp/::1/80', 'udp/127.0.0.1/53'])
        await waitFor(
          `task ${host} serves ${address}`,
          async () => (await this.request(this.namespace(host), address)) !== 'refused',
        );
  }

  /** Connects from a namespace to an address such as `tcp/192.0.2.1/80` and returns the server's reply. */
  async request(namespace: string, address: string): Promise<string> {
    const script = 'exec 3<> /dev/$0 && echo x >&3 && head -n 1 <&3';
    const { status, stdout } = await this.in(namespace, ['timeout', '5', 'bash', '-c', script, address]);
    return status === 0 && stdout !== '' ? stdout.trim() : 'refused';
  }

  /**
   * Sends a datagram from a fixed source port, as syslog does, to an address such as `192.0.2.1:53`. Returns the reply.
   */
  async requestFromFixedPort(namespace: string, address: string): Promise<string> {
    const script = 'echo x | socat -t5 - UDP4:$0,sourceport=20001,reuseaddr,readbytes=5';
    return (await this.in(namespace, ['sh', '-c', script, address])).stdout;
  }

  get bridgeNamespace(): string {
    return this.#key;
  }

  async #ip(namespace: string | undefined, lines: readonly string[]): Promise<void> {
    const where = namespace === undefined ? [] : ['-n', namespace];
    await succeed('ip', [...where, '-batch', '-'], { input: lines.map((line) => `${line}\n`).join('') });
  }

  #succeed(namespace: string, [program = '', ...args]: readonly string[], input: string): Promise<string> {
    return succeed('nsenter', [`--net=/run/netns/${namespace}`, program, ...args], { input });
  }
}
