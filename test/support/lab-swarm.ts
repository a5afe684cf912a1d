import { spawn } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { findLab, hostOf, type Lab, partLab, pathsOf } from '../../src/lab/index.ts';
import { addressOf, keyOf, namespaceOf, portOf } from '../../src/lab/plan/names.ts';
import { untilBack } from '../../src/lab/swarm.ts';
import type { Node } from '../../src/model/index.ts';
import { findByArgument } from '../../src/os/index.ts';
import { apiCall, apiCallOk } from './api-call.ts';
import { importBusybox } from './busybox.ts';
import { succeed, until } from './command.ts';
import { Daemon } from './daemon.ts';
import { type Dockerd, startDockerd } from './dockerd.ts';
import { lab, labOk } from './lab.ts';
import { ifThere } from './leftovers.ts';
import { OwnNetwork } from './network.ts';

/** The swarm of a lab, with busybox on its hosts, and what befalls them. Hosts are called node1, node2 and so on, managers first. */
export class LabSwarm {
  readonly managers: readonly string[];
  readonly workers: readonly string[];
  readonly lab: Lab;
  /** Of the host that was given one. */
  #docker: { readonly host: string; readonly dockerd: Dockerd; daemon?: Daemon } | undefined;

  private constructor(found: Lab) {
    const named = (wanted: string) => found.hosts.filter(({ role }) => role === wanted).map(({ name }) => name);
    this.lab = found;
    this.managers = named('manager');
    this.workers = named('worker');
  }

  static async up(name: string, hosts: { readonly managers: number; readonly workers: number }): Promise<LabSwarm> {
    const counts = ['--managers', String(hosts.managers), '--workers', String(hosts.workers)];
    try {
      await labOk(['up', '--lab', name, ...counts, '--memory', '1g'], { timeoutMs: 300_000 });
      const swarm = new LabSwarm(await findLab(name));
      await importBusybox({ socket: swarm.socketOf('node1') });
      return swarm;
    } catch (error) {
      await lab(['down', '--lab', name]);
      throw error;
    }
  }

  async down(): Promise<void> {
    const { daemon, dockerd } = this.#docker ?? {};
    const failures: unknown[] = [];
    for (const step of [() => daemon?.dispose(), () => dockerd?.stop(), () => labOk(['down', '--lab', this.lab.name])])
      await step()?.catch((error: unknown) => failures.push(error));
    if (failures.length > 0) throw new Error(failures.join('\n'), { cause: failures });
  }

  /** A lab has the embedded engine alone: this worker leaves, and joins again by a daemon that drives a Docker Engine on its host. */
  async giveDockerEngine(host: string): Promise<void> {
    await this.leave(host);
    await this.kill(host);
    await apiCallOk(this.socketOf('node1'), 'DELETE', `/nodes/${host}?force=true`);
    const network = this.#networkOf(host);
    const dockerd = await startDockerd('lab', network);
    this.#docker = { host, dockerd };
    const configuration = { hostname: host };
    this.#docker.daemon = await Daemon.start({
      engine: 'docker',
      dockerSocket: dockerd.socket,
      network,
      configuration,
    });
    await this.join(host);
  }

  /** What a command begins with to run in the network of a host. */
  entryOf(host: string): readonly string[] {
    return this.#networkOf(host).entry;
  }

  #networkOf(name: string): OwnNetwork {
    return OwnNetwork.of(namespaceOf(this.lab, { name }), addressOf(this.lab, { name }));
  }

  /** By force, if it is a manager. */
  async leave(host: string): Promise<void> {
    const force = this.managers.includes(host) ? ['--force'] : [];
    await this.#cli(host, 'swarm', 'leave', ...force);
  }

  /** As a worker. */
  async join(host: string): Promise<void> {
    const token = await this.#cli('node1', 'swarm', 'join-token', '-q', 'worker');
    await this.#cli(host, 'swarm', 'join', '--token', token, `${addressOf(this.lab, { name: 'node1' })}:2377`);
  }

  #cli(host: string, ...args: readonly string[]): Promise<string> {
    return succeed('docker', ['-H', `unix://${this.socketOf(host)}`, ...args]);
  }

  get hosts(): readonly string[] {
    return [...this.managers, ...this.workers];
  }

  socketOf(host: string): string {
    const other = this.#docker?.host === host ? this.#docker.daemon : undefined;
    return other?.socket ?? pathsOf(this.lab, { name: host }).socket;
  }

  logOf(host: string): string {
    return pathsOf(this.lab, { name: host }).log;
  }

  /** A socket by which a client on host `from` speaks to the API of `host`, over the links between them; good until `signal` fires. */
  async remoteSocketOf(host: string, from: string, signal: AbortSignal): Promise<string> {
    const relay = (name: string, ...ends: string[]) => {
      const inside = ['ip', 'netns', 'exec', namespaceOf(this.lab, hostOf(this.lab, name))];
      const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...inside, 'socat', ...ends], { stdio: 'ignore' });
      signal.addEventListener('abort', () => child.kill(), { once: true });
    };
    const socket = `${this.socketOf(from)}.${host}`;
    relay(host, 'TCP-LISTEN:2375', `UNIX-CONNECT:${this.socketOf(host)}`);
    relay(
      from,
      `UNIX-LISTEN:${socket}`,
      `TCP:${addressOf(this.lab, hostOf(this.lab, host))}:2375,retry=50,interval=0.1`,
    );
    await until('the relay listens', async () => existsSync(socket));
    return socket;
  }

  /** The manager that leads, as soon as one knows. */
  leader(): Promise<string> {
    return until('a manager leads', async () => {
      for (const host of this.managers) {
        const answer = await apiCall(this.socketOf(host), 'GET', '/nodes').catch(() => undefined);
        const nodes = answer?.status === 200 ? (answer.body as Node[]) : [];
        const leading = nodes.find(({ ManagerStatus }) => ManagerStatus?.Leader);
        if (leading !== undefined) return leading.Description?.Hostname;
      }
      return undefined;
    });
  }

  /** The daemon of a host dies as by `kill -9`. What it runs does not. */
  async kill(host: string): Promise<void> {
    const found = await findByArgument(pathsOf(this.lab, { name: host }).configuration);
    // A program that it starts looks like the daemon for a moment.
    const pids = found.filter((pid) => {
      const parent = /^PPid:\s+(\d+)/m.exec(ifThere(() => readFileSync(`/proc/${pid}/status`, 'utf8')) ?? '')?.[1];
      return parent !== undefined && !found.includes(Number(parent));
    });
    if (pids.length !== 1) throw new Error(`${host} has ${pids.length} daemons`);
    for (const pid of pids) process.kill(pid, 'SIGKILL');
  }

  async start(...hosts: readonly string[]): Promise<void> {
    await labOk(['start', '--lab', this.lab.name, ...hosts]);
  }

  /** Until a host that was started takes part in the swarm again. */
  untilBack(host: string): Promise<void> {
    return untilBack(this.lab, hostOf(this.lab, host));
  }

  /** All daemons, each when the one before is back. */
  async restart(): Promise<void> {
    await labOk(['restart', '--lab', this.lab.name], { timeoutMs: 180_000 });
  }

  /** Nothing passes between a host and all others. */
  async cutOff(host: string): Promise<void> {
    const groups = [[host], this.hosts.filter((other) => other !== host)];
    const named = groups.map((names) => names.map((name) => hostOf(this.lab, name)));
    await partLab(this.lab, named, false);
  }

  async heal(): Promise<void> {
    await partLab(this.lab, [], false);
  }

  /** All links of the hosts carry so much each way, as a switch with a queue of 100 ms. */
  async limitLinks(megabits: number): Promise<void> {
    const shape = ['root', 'tbf', 'rate', `${megabits}mbit`, 'burst', '64kb', 'latency', '100ms'];
    const limit = (namespace: string, device: string) =>
      succeed('tc', ['-n', namespace, 'qdisc', 'replace', 'dev', device, ...shape]);
    for (const host of this.lab.hosts) {
      const inside = namespaceOf(this.lab, host);
      // Packets as on a wire: the kernel passes 64 kB at a time to a device of its own, and a queue that is full loses all of it.
      await succeed('ip', ['-n', inside, 'link', 'set', 'eth0', 'gso_max_segs', '1']);
      await limit(inside, 'eth0');
      await limit(keyOf(this.lab), portOf(this.lab, host));
    }
  }
}
