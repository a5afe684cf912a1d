import { type ChildProcess, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import { systemClock } from '../../src/daemon/system.ts';
import type { TaskId } from '../../src/model/index.ts';
import {
  endedConnections,
  type Follow,
  followProgram,
  KernelWatch,
  type KnownNetworks,
  kernelSwitches,
  NetworkKernel,
  type NodePlan,
  planNode,
} from '../../src/network/index.ts';
import { type Item, textOf } from '../../src/network/plan/items.ts';
import { type CommandResult, run, succeed, until } from './command.ts';

export const HOSTS = [1, 2, 3];

export const nodeAddress = (host: number) => `192.0.2.${host}`;
/** Of somebody who is no node, on the same wire. */
export const OUTSIDER = '192.0.2.100';

const entry = (namespace: string) => ['nsenter', `--net=/run/netns/${namespace}`];

export interface Compared {
  readonly namespace: string;
  readonly held: readonly string[];
  readonly planned: readonly string[];
}

/** Three machines on one wire, with a task on each, whose networks are made by the plan alone: without a cluster, a daemon or an engine. */
export class PlannedNodes {
  readonly #key = `ruche-pn${randomBytes(3).toString('hex')}`;
  readonly #servers: ChildProcess[] = [];
  readonly #made = new Map<number, KnownNetworks>();
  readonly #kernels: ReadonlyMap<number, NetworkKernel>;
  readonly #known: (host: number) => KnownNetworks;

  /** `known`: what a node knows at first. */
  constructor(known: (host: number, nodes: PlannedNodes) => KnownNetworks) {
    this.#known = (host) => known(host, this);
    this.#kernels = new Map(
      HOSTS.map((host) => [
        host,
        new NetworkKernel({
          run: (command, input) => this.#succeed(this.machine(host), command, input),
          list: () => readdir('/run/netns'),
          isSandbox: (name) => name.startsWith(`${this.owner(host)}-net-`),
        }),
      ]),
    );
  }

  async begin(): Promise<void> {
    const namespaces = [this.#key, ...HOSTS.flatMap((host) => [this.machine(host), this.namespace(host)])];
    await this.#ip(
      undefined,
      namespaces.map((name) => `netns add ${name}`),
    );
    await this.#ip(
      undefined,
      HOSTS.map((host) => `link add p${host} netns ${this.#key} type veth peer name eth0 netns ${this.machine(host)}`),
    );
    await this.#ip(this.#key, [
      'link add br0 type bridge',
      ...HOSTS.map((host) => `link set p${host} master br0 up`),
      'link set br0 up',
      `address add ${OUTSIDER}/24 dev br0`,
    ]);
    for (const host of HOSTS) {
      await this.#ip(this.namespace(host), ['link set lo up']);
      await this.#ip(this.machine(host), [
        'link set lo up',
        `address add ${nodeAddress(host)}/24 dev eth0`,
        'link set eth0 up',
      ]);
    }
    await Promise.all(HOSTS.map((host) => this.make(host)));
  }

  async end(): Promise<void> {
    for (const { pid } of this.#servers) if (pid !== undefined) process.kill(-pid, 'SIGKILL');
    await this.#ip(
      undefined,
      (await this.#left()).map((name) => `netns delete ${name}`),
    );
  }

  async #left(): Promise<readonly string[]> {
    return (await readdir('/run/netns')).filter((name) => name.startsWith(this.#key));
  }

  owner(host: number): string {
    return `${this.#key}-o${host}`;
  }

  /** The namespace that stands for a machine. */
  machine(host: number): string {
    return `${this.#key}-h${host}`;
  }

  task(host: number): TaskId {
    return `task${host}xxxxxxxxxxxxxxxxxxxx` as TaskId;
  }

  /** That of the host's task. */
  namespace(host: number): string {
    return `${this.owner(host)}-${this.task(host)}`;
  }

  async sandboxes(host: number): Promise<readonly string[]> {
    return (await this.#left()).filter((name) => name.startsWith(`${this.owner(host)}-net-`));
  }

  /** Gives the namespaces of tasks that were left out. */
  async make(host: number, known = this.#known(host)): Promise<readonly string[]> {
    const kernel = this.#kernel(host);
    await kernel.make(planNode(known));
    await kernel.runAll(endedConnections(this.#made.get(host), known));
    this.#made.set(host, known);
    await kernel.linksUp();
    return [...kernel.leftOut];
  }

  /** As `make`, after somebody else changed something. */
  mend(host: number, known?: KnownNetworks): Promise<readonly string[]> {
    this.#kernel(host).doubt();
    return this.make(host, known);
  }

  /** Has the host mend by itself what others break, until what it gives is called. */
  async guard(host: number): Promise<() => Promise<void>> {
    let mended = Promise.resolve();
    const follow: Follow = (command, heard) => followProgram([...entry(this.machine(host)), ...command], heard);
    const watch = new KernelWatch({
      follow,
      switches: kernelSwitches(follow),
      run: (command, input) => this.#succeed(this.machine(host), command, input),
      clock: systemClock(),
      log: { warn: (facts, event) => process.stderr.write(`${event}: ${JSON.stringify(facts)}\n`) },
      onDamage: (namespaces) => {
        this.#kernel(host).doubt(namespaces);
        mended = mended.then(make);
      },
    });
    const make = async () => {
      watch.expect(planNode(this.#known(host)));
      await this.make(host);
      await watch.attend();
    };
    await make();
    return async () => {
      watch.close();
      await mended;
      // What was being mended has begun it anew.
      watch.close();
    };
  }

  /** Runs each command in its namespace, when the host has by itself put back what the one before changed. */
  async breakInTurn(host: number, hands: ReadonlyArray<readonly [namespace: string, command: string]>): Promise<void> {
    const isWhole = async () => {
      const compared = await this.compare(host);
      const isAll = compared.length === planNode(this.#known(host)).size - 1;
      return isAll && compared.every(({ held, planned }) => isDeepStrictEqual(held, planned));
    };
    const stop = await this.guard(host);
    try {
      for (const [namespace, command] of hands) {
        await this.#succeed(namespace, command.split(' '), '');
        await until(`\`${command}\` is undone`, isWhole);
      }
    } finally {
      await stop();
    }
  }

  /** What a host holds of ours, and what it is to hold, by namespace: the same texts when all is as planned. */
  async compare(host: number, known = this.#known(host)): Promise<readonly Compared[]> {
    const plan: NodePlan = planNode(known);
    const { state } = await this.#kernel(host).read(plan);
    const texts = (items: readonly Item[] = []) => items.map(textOf).sort();
    return [...state]
      .filter(([namespace]) => namespace !== this.namespace(host))
      .map(([namespace, items]) => ({ namespace, held: texts(items), planned: texts(plan.get(namespace)) }));
  }

  #kernel(host: number): NetworkKernel {
    const kernel = this.#kernels.get(host);
    if (kernel === undefined) throw new Error(`there is no host ${host}`);
    return kernel;
  }

  inTask(host: number, ...command: readonly string[]): Promise<CommandResult> {
    return this.in(this.namespace(host), command);
  }

  onMachine(host: number, ...command: readonly string[]): Promise<CommandResult> {
    return this.in(this.machine(host), command);
  }

  outside(...command: readonly string[]): Promise<CommandResult> {
    return this.in(this.#key, command);
  }

  in(namespace: string, [program = '', ...args]: readonly string[]): Promise<CommandResult> {
    return run('nsenter', [`--net=/run/netns/${namespace}`, program, ...args]);
  }

  /** Whether one packet is answered; what is not expected to be need not be waited for as long. */
  async pings(from: number, to: string, waitS = 5): Promise<boolean> {
    const program = to.includes(':') ? 'ping6' : 'ping';
    return (await this.inTask(from, 'busybox', program, '-c1', `-W${waitS}`, to)).status === 0;
  }

  /** Has the task of each host answer whoever connects, by tcp on port 80 and udp on 53, with its own name and the client's address; and whoever `more` listens for. */
  async serve(...more: readonly string[]): Promise<void> {
    for (const host of HOSTS)
      for (const listener of [
        'TCP4-LISTEN:80,fork,reuseaddr',
        'TCP6-LISTEN:80,fork,reuseaddr,ipv6only',
        'UDP4-RECVFROM:53,fork',
        ...more,
      ]) {
        const script = `SYSTEM:"read x; echo task${host} $SOCAT_PEERADDR"`;
        const args = [`--net=/run/netns/${this.namespace(host)}`, 'socat', listener, script];
        this.#servers.push(spawn('nsenter', args, { stdio: 'ignore', detached: true }));
      }
    for (const host of HOSTS)
      for (const address of ['tcp/127.0.0.1/80', 'tcp/::1/80', 'udp/127.0.0.1/53'])
        await until(
          `task ${host} serves ${address}`,
          async () => (await this.ask(this.namespace(host), address)) !== 'refused',
        );
  }

  /** What a server says to who asks in this namespace; `address` is like `tcp/192.0.2.1/80`. */
  async ask(namespace: string, address: string): Promise<string> {
    const script = 'exec 3<> /dev/$0 && echo x >&3 && head -n 1 <&3';
    const { status, stdout } = await this.in(namespace, ['timeout', '5', 'bash', '-c', script, address]);
    return status === 0 && stdout !== '' ? stdout.trim() : 'refused';
  }

  /** What is answered to a datagram of a client that keeps its port, as syslog does; `address` is like `192.0.2.1:53`. */
  async askFromOnePort(namespace: string, address: string): Promise<string> {
    const script = 'echo x | socat -t5 - UDP4:$0,sourceport=20001,reuseaddr,readbytes=5';
    return (await this.in(namespace, ['sh', '-c', script, address])).stdout;
  }

  get wire(): string {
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
