import { spawn } from 'node:child_process';
import { hash } from 'node:crypto';
import { chmodSync, existsSync, readFileSync, rmSync } from 'node:fs';
import { findHost, findLab, hostPaths, type Lab, partitionLab } from '../../src/lab/index.ts';
import { bridgePort, hostNamespace, labHostAddress, labNamespace } from '../../src/lab/plan/names.ts';
import { waitForRejoin } from '../../src/lab/swarm.ts';
import type { Node } from '../../src/model/index.ts';
import { findByArgument } from '../../src/os/index.ts';
import { apiCall, apiCallOk } from './api-call.ts';
import { importBusybox } from './busybox.ts';
import { succeed, waitFor } from './command.ts';
import { Daemon } from './daemon.ts';
import { type Dockerd, startDockerd } from './dockerd.ts';
import { setHeartbeat } from './heartbeat.ts';
import { lab, labOk } from './lab.ts';
import { readIfExists } from './leftovers.ts';
import { NetworkNamespace } from './network-namespace.ts';
import type { Heartbeat } from './timing.ts';

export interface LabSwarmOptions {
  readonly managers: number;
  readonly workers: number;
  /** Replaces the default heartbeat period. */
  readonly heartbeat?: Heartbeat;
}

/**
 * A lab swarm with busybox imported, and methods to inject faults. Hosts are named node1, node2 and so on, managers
 * first.
 */
export class LabSwarm {
  readonly managers: readonly string[];
  readonly workers: readonly string[];
  readonly lab: Lab;
  /** The Docker Engine of the host that uses one, if any. */
  #docker: { readonly host: string; readonly dockerd: Dockerd; daemon?: Daemon } | undefined;

  private constructor(found: Lab) {
    const named = (targetRole: string) => found.hosts.filter(({ role }) => role === targetRole).map(({ name }) => name);
    this.lab = found;
    this.managers = named('manager');
    this.workers = named('worker');
  }

  static async up(
    name: string,
    { managers, workers, heartbeat }: LabSwarmOptions,
    ...flags: readonly string[]
  ): Promise<LabSwarm> {
    const counts = ['--managers', String(managers), '--workers', String(workers)];
    try {
      await labOk(['up', '--lab', name, ...counts, '--memory', '1g', ...flags], { timeoutMs: 300_000 });
      const swarm = new LabSwarm(await findLab(name));
      if (heartbeat !== undefined) await setHeartbeat(swarm.socketOf('node1'), heartbeat);
      await importBusybox({ socket: swarm.socketOf('node1') });
      return swarm;
    } catch (error) {
      await lab(['down', '--lab', name]);
      throw error;
    }
  }

  /** Takes over a lab that is already running, such as one that another version of Ruche has started. */
  static async attach(name: string): Promise<LabSwarm> {
    return new LabSwarm(await findLab(name));
  }

  async down(): Promise<void> {
    const { daemon, dockerd } = this.#docker ?? {};
    const failures: unknown[] = [];
    for (const step of [() => daemon?.dispose(), () => dockerd?.stop(), () => labOk(['down', '--lab', this.lab.name])])
      await step()?.catch((error: unknown) => failures.push(error));
    if (failures.length > 0) throw new Error(failures.join('\n'), { cause: failures });
  }

  /**
   * Moves a worker to a Docker Engine. All hosts of a lab have the same engine, so the worker leaves and rejoins
   * through a separate daemon on the same host.
   */
  async switchToDockerEngine(host: string): Promise<void> {
    await this.leave(host);
    await this.kill(host);
    await apiCallOk(this.socketOf('node1'), 'DELETE', `/nodes/${host}?force=true`);
    const network = this.#networkOf(host);
    const dockerd = await startDockerd('lab', network);
    this.#docker = { host, dockerd };
    const configuration = { hostname: host, srvDirectory: hostPaths(this.lab, { name: host }).srv };
    this.#docker.daemon = await Daemon.start({
      engine: 'docker',
      dockerSocket: dockerd.socket,
      network,
      configuration,
    });
    // HAProxy's user must be able to enter the run directory.
    chmodSync(this.#docker.daemon.directory, 0o711);
    await this.join(host);
  }

  /** Returns the command prefix that runs a program in a host's network namespace. */
  nsenterPrefix(host: string): readonly string[] {
    return this.#networkOf(host).nsenterPrefix;
  }

  #networkOf(name: string): NetworkNamespace {
    return NetworkNamespace.fromExisting(hostNamespace(this.lab, { name }), labHostAddress(this.lab, { name }));
  }

  /** Leaves the swarm, with `--force` for a manager. */
  async leave(host: string): Promise<void> {
    const force = this.managers.includes(host) ? ['--force'] : [];
    await this.#cli(host, 'swarm', 'leave', ...force);
  }

  /** Joins the swarm as a worker. */
  async join(host: string): Promise<void> {
    const token = await this.#cli('node1', 'swarm', 'join-token', '-q', 'worker');
    await this.#cli(host, 'swarm', 'join', '--token', token, `${labHostAddress(this.lab, { name: 'node1' })}:2377`);
  }

  #cli(host: string, ...args: readonly string[]): Promise<string> {
    return succeed('docker', ['-H', `unix://${this.socketOf(host)}`, ...args]);
  }

  /** Deletes a volume that a service requires, which Ruche's API refuses to do. */
  async loseVolume(host: string, name: string): Promise<void> {
    const dockerd = this.#docker?.host === host ? this.#docker.dockerd : undefined;
    // The embedded engine has no socket of its own, so the volume must lose its protection first.
    if (dockerd === undefined)
      rmSync(`${hostPaths(this.lab, { name: host }).state}/volume-marks/${hash('sha256', name)}.json`);
    await apiCallOk(dockerd?.socket ?? this.socketOf(host), 'DELETE', `/volumes/${name}`);
  }

  get hosts(): readonly string[] {
    return [...this.managers, ...this.workers];
  }

  socketOf(host: string): string {
    const other = this.#docker?.host === host ? this.#docker.daemon : undefined;
    return other?.socket ?? hostPaths(this.lab, { name: host }).socket;
  }

  logOf(host: string): string {
    return hostPaths(this.lab, { name: host }).log;
  }

  /**
   * Returns a socket that connects from host `from` to the API of `host` over the lab network. It is valid until
   * `signal` is aborted.
   */
  async remoteSocketOf(host: string, from: string, signal: AbortSignal): Promise<string> {
    const relay = (name: string, ...ends: string[]) => {
      const inside = ['ip', 'netns', 'exec', hostNamespace(this.lab, findHost(this.lab, name))];
      const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...inside, 'socat', ...ends], { stdio: 'ignore' });
      signal.addEventListener('abort', () => child.kill(), { once: true });
    };
    const socket = `${this.socketOf(from)}.${host}`;
    relay(host, 'TCP-LISTEN:2375', `UNIX-CONNECT:${this.socketOf(host)}`);
    relay(
      from,
      `UNIX-LISTEN:${socket}`,
      `TCP:${labHostAddress(this.lab, findHost(this.lab, host))}:2375,retry=50,interval=0.1`,
    );
    await waitFor('the relay is listening', async () => existsSync(socket));
    return socket;
  }

  /** Waits until a manager reports a leader and returns the leader's name. */
  leader(): Promise<string> {
    return waitFor('a leader is elected', async () => {
      for (const host of this.managers) {
        const response = await apiCall(this.socketOf(host), 'GET', '/nodes').catch(() => undefined);
        const nodes = response?.status === 200 ? (response.body as Node[]) : [];
        const leaderNode = nodes.find(({ ManagerStatus }) => ManagerStatus?.Leader);
        if (leaderNode !== undefined) return leaderNode.Description?.Hostname;
      }
      return undefined;
    });
  }

  /** Kills a host's daemon with SIGKILL. Its containers keep running. */
  async kill(host: string): Promise<void> {
    const other = this.#docker?.host === host ? this.#docker.daemon : undefined;
    if (other === undefined) process.kill(await this.daemonPid(host), 'SIGKILL');
    else await other.kill();
  }

  /** Returns the processes in a host's network namespace: the daemon and its helpers, but not the containers. */
  async hostPids(host: string): Promise<number[]> {
    const pids = await succeed('ip', ['netns', 'pids', hostNamespace(this.lab, { name: host })]);
    return pids.split('\n').filter(Boolean).map(Number);
  }

  async daemonPid(host: string): Promise<number> {
    const found = await findByArgument(hostPaths(this.lab, { name: host }).configuration);
    // A newly forked child has the daemon's command line until it calls exec.
    const pids = found.filter((pid) => {
      const parent = /^PPid:\s+(\d+)/m.exec(readIfExists(() => readFileSync(`/proc/${pid}/status`, 'utf8')) ?? '')?.[1];
      return parent !== undefined && !found.includes(Number(parent));
    });
    const [pid] = pids;
    if (pid === undefined || pids.length > 1) throw new Error(`expected one daemon on ${host}, found ${pids.length}`);
    return pid;
  }

  async start(...hosts: readonly string[]): Promise<void> {
    await labOk(['start', '--lab', this.lab.name, ...hosts]);
  }

  /** Waits until a restarted host has rejoined the swarm. */
  waitUntilRejoined(host: string): Promise<void> {
    return waitForRejoin(this.lab, findHost(this.lab, host));
  }

  /** Restarts all daemons one at a time, waiting for each to rejoin. */
  async restart(): Promise<void> {
    await labOk(['restart', '--lab', this.lab.name]);
  }

  /** Partitions a host from all other hosts. With `isOneWay`, it still receives their packets. */
  async isolate(host: string, { isOneWay = false } = {}): Promise<void> {
    const groups = [[host], this.hosts.filter((other) => other !== host)];
    const named = groups.map((names) => names.map((name) => findHost(this.lab, name)));
    await partitionLab(this.lab, named, isOneWay);
  }

  async heal(): Promise<void> {
    await partitionLab(this.lab, [], false);
  }

  /** Limits the bandwidth of every host link in both directions, like a switch with a 100 ms queue. */
  async limitBandwidth(megabits: number): Promise<void> {
    const shape = ['root', 'tbf', 'rate', `${megabits}mbit`, 'burst', '64kb', 'latency', '100ms'];
    const limit = (namespace: string, device: string) =>
      succeed('tc', ['-n', namespace, 'qdisc', 'replace', 'dev', device, ...shape]);
    for (const host of this.lab.hosts) {
      const inside = hostNamespace(this.lab, host);
      // Disable GSO batching. Otherwise the kernel passes 64 kB at a time to virtual devices, and a full queue drops
      // the whole batch.
      await succeed('ip', ['-n', inside, 'link', 'set', 'eth0', 'gso_max_segs', '1']);
      await limit(inside, 'eth0');
      await limit(labNamespace(this.lab), bridgePort(this.lab, host));
    }
  }
}
