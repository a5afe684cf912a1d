import { readFile, writeFile } from 'node:fs/promises';
import { loadavg } from 'node:os';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { ClusterStatus, StackInfo } from '../../../src/contract/index.ts';
import { apiCallOk } from '../api-call.ts';
import { type CommandOptions, type CommandResult, run, succeed, waitFor } from '../command.ts';
import { LabSwarm } from '../lab-swarm.ts';
import { parseSteps, runStep } from '../tutorial.ts';

/** Makes the tutorial's nightly work happen every minute, and lets a light load move the number of replicas. */
const COMPOSE_OVERRIDE = `
services:
  web:
    deploy:
      labels: {ruche.autoscale.window: 30s}
      resources:
        reservations: {cpus: "0.025"}
  report:
    deploy:
      labels: {ruche.cron.schedule: "*/30 * * * * *"}
  db:
    deploy:
      labels: {ruche.backup.schedule: "* * * * *"}
`;

/** With the default of 10,000 entries, the run would end before the Raft log is first compacted, so the log would only grow. */
const SNAPSHOT_INTERVAL = 500;

export const METRICS_PORT = 9323;
const COMMAND_TIMEOUT_MS = 900_000;
const MANAGER_TIMEOUT_MS = 120_000;

/** Prints a line of the timeline. The time matches the daemons' logs, and the load shows whether the CPUs were scarce. */
export function log(message: string): void {
  process.stdout.write(`${new Date().toISOString().slice(11, 23)} [load ${loadavg()[0]?.toFixed(1)}] ${message}\n`);
}

/** The tutorial's application in a lab of three managers and three workers. */
export class Shop {
  readonly swarm: LabSwarm;
  readonly databaseHost: string;
  /** A manager and a worker whose daemons are never restarted, so that their leaks add up. */
  readonly sparedHosts: readonly string[];
  readonly #home: string;

  private constructor(swarm: LabSwarm, home: string, databaseHost: string) {
    this.swarm = swarm;
    this.#home = home;
    this.databaseHost = databaseHost;
    const spare = (hosts: readonly string[]) => hosts.filter((host) => host !== databaseHost).slice(-1);
    this.sparedHosts = [...spare(swarm.managers), ...spare(swarm.workers)];
  }

  /** Follows the tutorial up to its first deployment. */
  static async deploy(home: string, labName: string): Promise<Shop> {
    const tutorial = await readFile('docs/tutorial.md', 'utf8');
    const daemonConfig = join(home, 'daemon.json');
    await writeFile(daemonConfig, JSON.stringify({ metricsAddress: `0.0.0.0:${METRICS_PORT}` }));
    const page = tutorial
      .replaceAll('--lab tutorial', `--lab ${labName}`)
      .replace('--workers 0', `--workers 3 --daemon-config ${daemonConfig}`);
    for (const step of parseSteps(page).filter(({ mode }) => mode !== 'skip')) {
      const isDeployment = step.script.includes('ruche deploy');
      if (isDeployment) await writeFile(join(home, 'tutorial/shop/compose.override.yaml'), COMPOSE_OVERRIDE);
      const { status, output } = await runStep(home, step);
      expect(status, `${step.script}\n\n${output}`).toBe(0);
      if (isDeployment) break;
    }
    const swarm = await LabSwarm.attach(labName);
    expect([swarm.managers.length, swarm.workers.length]).toEqual([3, 3]);
    const firstManager = `unix://${swarm.socketOf('node1')}`;
    await succeed('docker', ['-H', firstManager, 'swarm', 'update', '--snapshot-interval', String(SNAPSHOT_INTERVAL)]);
    // Releases are built on any manager, so each needs the base image.
    const copyImage = 'docker -H "unix://$1" save node:24-slim | docker -H "unix://$2" load';
    for (const manager of swarm.managers.slice(1))
      await succeed('sh', ['-c', copyImage, 'sh', swarm.socketOf('node1'), swarm.socketOf(manager)]);
    const stack = (await apiCallOk(swarm.socketOf('node1'), 'GET', '/ruche/v1/stacks/shop')) as StackInfo;
    const databaseHost = stack.Volumes[0]?.Hostname ?? '';
    expect(swarm.hosts).toContain(databaseHost);
    return new Shop(swarm, home, databaseHost);
  }

  /** Returns the path of a file in the tutorial's directory. */
  path(name: string): string {
    return join(this.#home, 'tutorial', name);
  }

  /** Runs `ruche` against a manager. */
  ruche(manager: string, args: readonly string[], options?: CommandOptions): Promise<CommandResult> {
    const env = { HOME: this.#home, DOCKER_CONTEXT: '', DOCKER_HOST: `unix://${this.swarm.socketOf(manager)}` };
    return run(process.execPath, ['dist/ruche.mjs', ...args], { env, timeoutMs: COMMAND_TIMEOUT_MS, ...options });
  }

  /** Runs `ruche` against the first manager, and returns its output. The command must succeed. */
  async rucheOk(args: readonly string[], options?: CommandOptions): Promise<string> {
    const { status, stdout, stderr } = await this.ruche('node1', args, options);
    expect(status, `ruche ${args.join(' ')}\n${stdout}${stderr}`).toBe(0);
    return stdout;
  }

  /** Reads from whichever manager responds first, and waits while none can. */
  get<T>(path: string): Promise<T> {
    const request = async (host: string) => (await apiCallOk(this.swarm.socketOf(host), 'GET', path)) as T;
    const tryAll = () => Promise.any(this.swarm.managers.map(request)).catch(() => undefined);
    return waitFor(`a manager responds to GET ${path}`, tryAll, MANAGER_TIMEOUT_MS);
  }

  /** Returns `undefined` during an election. */
  async leader(): Promise<string | undefined> {
    const { Quorum } = await this.get<ClusterStatus>('/ruche/v1/status');
    return Quorum.Managers.find(({ Leader }) => Leader)?.Name;
  }
}
