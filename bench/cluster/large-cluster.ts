import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { assert, messageOf } from '../../src/base/index.ts';
import { callApi } from '../../src/client/index.ts';
import { runBatch } from '../../src/lab/command.ts';
import { lastLogLine } from '../../src/lab/hosts.ts';
import {
  ensureLab,
  fetchPoolStatuses,
  type Host,
  hostPaths,
  killHosts,
  type Lab,
  type PoolStatus,
  planHosts,
  removeLab,
} from '../../src/lab/index.ts';
import { hostNamespace } from '../../src/lab/plan/names.ts';
import { planPools, poolPaths } from '../../src/lab/plan/simulated.ts';
import { ensureSimulatedWorkers } from '../../src/lab/simulated/launch.ts';
import { writeLab } from '../../src/lab/state.ts';
import { PROBE } from '../../src/network/plan/peer-probes.ts';
import { findByArguments, tryRemoveCgroups } from '../../src/os/index.ts';
import { nodeOf } from '../../test/support/previous-release.ts';
import { cpuMs } from '../managers/processes.ts';
import { limitCpu } from './cpu-limit.ts';
import { writtenLogBytes } from './log-bytes.ts';

const MANAGERS = 3;
const POLL_INTERVAL_MS = 500;
const LOG_INTERVAL_MS = 10_000;
/** A wait fails if its count has not increased for this long. */
const STALL_TIMEOUT_MS = 300_000;
const MAX_ATTEMPTS = 8;
const RETRY_DELAY_MS = 5_000;
const COMMAND_TIMEOUT_MS = 600_000;
const MAX_OUTPUT_BYTES = 256 * 1024 * 1024;

type Counter = Exclude<keyof PoolStatus, 'ingressServices'>;

/** The resources that a process has used since it started. */
export interface ProcessUsage {
  readonly cpuMs: number;
  readonly peakMemoryBytes: number;
}

interface CommandOptions {
  readonly input?: string;
  readonly host?: Host | undefined;
  readonly timeoutMs?: number;
}

interface LogLine {
  readonly level: string;
  readonly msg: string;
  readonly nodeId?: string;
  /** The manager with which a simulated worker had its session. */
  readonly manager?: string;
  readonly reason?: string;
}

/** A lab of three managers and many simulated workers. */
export class LargeCluster {
  readonly log: (text: string) => void;
  readonly signal: AbortSignal;
  /** The managers that are running. */
  managers: readonly Host[];
  /** The number of steps that `retry` has repeated. */
  retries = 0;
  readonly #managerUsage = new Map<string, ProcessUsage>();
  readonly #cgroups: string[] = [];
  readonly #program: readonly string[];
  #lab: Lab;

  private constructor(lab: Lab, program: readonly string[], log: (text: string) => void, signal: AbortSignal) {
    this.#program = program;
    this.#lab = lab;
    this.log = log;
    this.signal = signal;
    this.managers = lab.hosts;
  }

  /** Starts the managers. The workers join later, so that the swarm can be configured first. */
  static async start(
    log: (text: string) => void,
    signal: AbortSignal,
    bundle = resolve('dist/ruche.mjs'),
  ): Promise<LargeCluster> {
    const program = [nodeOf(bundle), bundle];
    const spec = {
      name: `bench-${process.pid}`,
      hosts: planHosts(MANAGERS, 0),
      cpus: 0,
      memoryBytes: 0,
      isSwarm: true,
    };
    const lab = await ensureLab(spec, { program, common: {}, signal, onProgress: () => undefined });
    return new LargeCluster(lab, program, log, signal);
  }

  /** Joins simulated workers and resolves when all of them have a session. */
  async addWorkers(simulatedWorkers: number): Promise<void> {
    this.#lab = { ...this.#lab, simulatedWorkers };
    await writeLab(this.#lab);
    const logProgress = throttled(this.log);
    await ensureSimulatedWorkers(this.#lab, {
      program: this.#program,
      signal: this.signal,
      onProgress: (_step, count, total) => logProgress(`${count} of ${total} workers connected`),
    });
  }

  /**
   * Makes each manager's host respond to the probes of the data path, as a worker's kernel would. Simulated workers have no
   * kernel, so the managers would otherwise report all of them as unreachable.
   */
  async respondToPeerProbes(): Promise<void> {
    // The daemon would insert rules that accept its traffic into a chain of the type `filter`.
    const text = `table ip simulated_workers {
  chain probes {
    type route hook output priority raw;
    ip saddr ${PROBE.source} tcp dport ${PROBE.port} reject with tcp reset
  }
}
`;
    for (const host of this.managers)
      await runBatch({ program: 'nft', namespace: hostNamespace(this.#lab, host), text });
  }

  /** Runs a docker command whose arguments are separated by spaces, and returns the lines of its output. */
  docker(
    command: string,
    { input = '', host, timeoutMs = COMMAND_TIMEOUT_MS }: CommandOptions = {},
  ): Promise<string[]> {
    const args = ['--host', `unix://${this.#socket(host)}`, ...command.split(' ')];
    const options = { signal: this.signal, timeout: timeoutMs, maxBuffer: MAX_OUTPUT_BYTES };
    return new Promise((resolve, reject) => {
      const child = execFile('docker', args, options, (error, stdout) =>
        error === null ? resolve(stdout.split('\n').filter((line) => line !== '')) : reject(error),
      );
      // If the command exits without reading its input, its exit status reports the failure.
      child.stdin?.on('error', () => undefined).end(input);
    });
  }

  /** Reads fields that the list commands of the docker CLI do not show. */
  async get<Body>(path: string): Promise<Body> {
    const response = await callApi(this.#socket(), path, { signal: this.signal });
    if (!response.ok) throw new Error(`GET ${path} failed: ${response.message}`);
    return response.body as Body;
  }

  async leader(): Promise<Host> {
    const lines = await this.docker('node ls --filter role=manager --format {{.Hostname}}={{.ManagerStatus}}');
    const leader = this.managers.find(({ name }) => lines.includes(`${name}=Leader`));
    assert(leader !== undefined, 'a running manager is the leader');
    return leader;
  }

  /** Limits the daemon of each manager to this many CPUs. */
  async limitManagers(cpus: number): Promise<void> {
    for (const host of this.managers) {
      const cgroup = `ruche-${this.#lab.name}-${host.name}`;
      this.#cgroups.push(cgroup);
      await limitCpu(cgroup, await this.#pidOf(host), cpus);
    }
    this.log(`limited each manager to ${cpus} CPUs`);
  }

  /** Repeats a step that fails, because an overloaded manager may reject a request. Each failure is logged. */
  async retry<T>(step: () => Promise<T>): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await step();
      } catch (error) {
        if (attempt === MAX_ATTEMPTS || this.signal.aborted) throw error;
        this.retries++;
        this.log(`retrying after: ${messageOf(error).trim().slice(-200)}`);
        await delay(RETRY_DELAY_MS, undefined, { signal: this.signal });
      }
    }
  }

  async kill(host: Host): Promise<void> {
    await this.managerUsage();
    this.managers = this.managers.filter((other) => other !== host);
    await killHosts(this.#lab, [host]);
  }

  async pools(): Promise<readonly PoolStatus[]> {
    const statuses = await fetchPoolStatuses(this.#lab);
    const pools = planPools(this.#lab);
    if (statuses.length === pools.length) return statuses;
    const lines = await Promise.all(pools.map((pool) => lastLogLine(poolPaths(pool).log)));
    throw new Error(`a process of simulated workers does not respond; last log lines: ${lines.join('; ')}`);
  }

  /** Returns the sum of a counter over all simulated workers. */
  async total(counter: Counter): Promise<number> {
    return (await this.pools()).reduce((sum, pool) => sum + pool[counter], 0);
  }

  /** Returns the usage of each manager's daemon. A killed manager keeps its last values. */
  async managerUsage(): Promise<readonly ProcessUsage[]> {
    for (const host of this.managers) this.#managerUsage.set(host.name, await usageOf(await this.#pidOf(host)));
    return [...this.#managerUsage.values()];
  }

  /** Returns the bytes that one manager has written to its Raft log. All of them write the same entries. */
  async logBytes(): Promise<number> {
    const sizes = await Promise.all(this.managers.map((host) => writtenLogBytes(hostPaths(this.#lab, host).state)));
    return Math.max(...sizes);
  }

  async poolUsage(): Promise<readonly ProcessUsage[]> {
    return Promise.all((await this.pools()).map(({ pid }) => usageOf(pid)));
  }

  /** Polls `count` until it reaches `target`. Fails if it stops increasing. */
  async waitFor(what: string, target: number, count: () => Promise<number>): Promise<void> {
    const logProgress = throttled(this.log);
    let best = { count: Number.NEGATIVE_INFINITY, at: 0 };
    for (let current = await this.retry(count); current < target; current = await this.retry(count)) {
      if (current > best.count) best = { count: current, at: performance.now() };
      else if (performance.now() - best.at > STALL_TIMEOUT_MS)
        throw new Error(`stalled at ${current} of ${target} ${what}`);
      logProgress(`${current} of ${target} ${what}`);
      await delay(POLL_INTERVAL_MS, undefined, { signal: this.signal });
    }
  }

  /** Returns the warnings and errors in the logs of all managers. */
  managerWarnings(): Promise<readonly LogLine[]> {
    return readWarnings(this.#lab.hosts.map((host) => hostPaths(this.#lab, host).log));
  }

  /** Returns the warnings and errors in the logs of the simulated workers. */
  workerWarnings(): Promise<readonly LogLine[]> {
    return readWarnings(planPools(this.#lab).map((pool) => poolPaths(pool).log));
  }

  /** Returns one line for each kind of warning that the managers and workers have logged. */
  async warningSummary(): Promise<readonly string[]> {
    const workerWarnings = await this.workerWarnings();
    const groups = Map.groupBy([...(await this.managerWarnings()), ...workerWarnings], ({ msg, reason = '' }) =>
      `${msg} ${reason.replace(/\S*\d\S*/g, 'N').slice(0, 100)}`.trim(),
    );
    return [...groups].map(([text, lines]) => `logged ${lines.length} times: ${text}`);
  }

  async remove(): Promise<void> {
    await removeLab(this.#lab);
    if (!(await tryRemoveCgroups(this.#cgroups))) this.log(`failed to remove ${this.#cgroups.join(', ')}`);
  }

  async #pidOf(host: Host): Promise<number> {
    const { configuration } = hostPaths(this.#lab, host);
    const [pid] = await findByArguments((args) => args.includes(configuration));
    if (pid === undefined) throw new Error(`the daemon on ${host.name} has stopped`);
    return pid;
  }

  #socket(host = this.managers[0]): string {
    assert(host !== undefined, 'a manager is running');
    return hostPaths(this.#lab, host).socket;
  }
}

async function readWarnings(files: readonly string[]): Promise<readonly LogLine[]> {
  const texts = await Promise.all(files.map((file) => readFile(file, 'utf8')));
  const lines = texts.flatMap((text) => text.split('\n').slice(0, -1));
  return lines.filter((line) => /^\{"level":"(warn|error|fatal)"/.test(line)).map((line) => JSON.parse(line));
}

async function usageOf(pid: number): Promise<ProcessUsage> {
  const [, kibibytes] = /VmHWM:\s+(\d+)/.exec(await readFile(`/proc/${pid}/status`, 'utf8')) ?? [];
  return { cpuMs: cpuMs({ pid }), peakMemoryBytes: Number(kibibytes) * 1024 };
}

/** Returns a logger that drops the lines that follow the previous one too soon. */
function throttled(log: (text: string) => void): (text: string) => void {
  let loggedAt = performance.now();
  return (text) => {
    if (performance.now() - loggedAt < LOG_INTERVAL_MS) return;
    loggedAt = performance.now();
    log(text);
  };
}
