import { readFile, writeFile } from 'node:fs/promises';
import { loadavg } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { expect } from 'vitest';
import type { ClusterStatus } from '../../../src/contract/index.ts';
import { apiCallOk } from '../api-call.ts';
import { type CommandOptions, type CommandResult, run, succeed, waitFor } from '../command.ts';
import { FloatingCluster } from '../ingress/floating-cluster.ts';
import { LabSwarm } from '../lab-swarm.ts';
import { Database, edit } from '../recipe/database.ts';
import { importDebian } from '../recipe/images.ts';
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
`;

/** With the default of 10,000 entries, the run would end before the Raft log is first compacted, so the log would only grow. */
const SNAPSHOT_INTERVAL = 500;

export const METRICS_PORT = 9323;
const COMMAND_TIMEOUT_MS = 900_000;
const PRIMARY_TIMEOUT_MS = 5_000;
const MANAGER_TIMEOUT_MS = 120_000;

/** Prints a line of the timeline. The time matches the daemons' logs, and the load shows whether the CPUs were scarce. */
export function log(message: string): void {
  process.stdout.write(`${new Date().toISOString().slice(11, 23)} [load ${loadavg()[0]?.toFixed(1)}] ${message}\n`);
}

/** The tutorial's application in a lab of three managers and three workers. */
export class Shop {
  readonly swarm: LabSwarm;
  readonly floatingAddress: string;
  /** A manager and a worker whose daemons are never restarted, so that their leaks add up. */
  readonly sparedHosts: readonly string[];
  readonly #home: string;

  private constructor(swarm: LabSwarm, home: string) {
    this.swarm = swarm;
    this.#home = home;
    this.floatingAddress = new FloatingCluster(swarm).address;
    this.sparedHosts = [...swarm.managers.slice(-1), ...swarm.workers.slice(-1)];
  }

  /** Follows the tutorial up to its first deployment, which it makes with the replicated database and a floating address. */
  static async deploy(home: string, labName: string): Promise<Shop> {
    const tutorial = await readFile('docs/tutorial.md', 'utf8');
    const daemonConfig = join(home, 'daemon.json');
    await writeFile(daemonConfig, JSON.stringify({ metricsAddress: `0.0.0.0:${METRICS_PORT}` }));
    const page = tutorial
      .replaceAll('--lab tutorial', `--lab ${labName}`)
      .replace('--workers 0', `--workers 3 --daemon-config ${daemonConfig}`);
    for (const step of parseSteps(page).filter(({ mode }) => mode !== 'skip')) {
      if (step.script.includes('ruche deploy')) break;
      const { status, output } = await runStep(home, step);
      expect(status, `${step.script}\n\n${output}`).toBe(0);
    }
    const swarm = await LabSwarm.attach(labName);
    expect([swarm.managers.length, swarm.workers.length]).toEqual([3, 3]);
    const firstManager = `unix://${swarm.socketOf('node1')}`;
    await succeed('docker', ['-H', firstManager, 'swarm', 'update', '--snapshot-interval', String(SNAPSHOT_INTERVAL)]);
    // Releases are built on any manager, so each needs the base image.
    const copyImage = 'docker -H "unix://$1" save node:24-slim | docker -H "unix://$2" load';
    for (const manager of swarm.managers.slice(1))
      await succeed('sh', ['-c', copyImage, 'sh', swarm.socketOf('node1'), swarm.socketOf(manager)]);
    const shop = new Shop(swarm, home);
    await shop.#addDatabase();
    await shop.rucheOk(['ingress', 'enable', '--floating-address', shop.floatingAddress]);
    await writeFile(shop.path('shop/compose.override.yaml'), COMPOSE_OVERRIDE);
    await shop.rucheOk(shop.deployArguments());
    return shop;
  }

  /** The image is built once, as the guide advises. Otherwise, each release through another manager would update the database. */
  async #addDatabase(): Promise<void> {
    const recipe = this.path('shop/postgres');
    const socket = this.swarm.socketOf('node1');
    await importDebian(socket);
    await this.rucheOk(['recipe', 'add', 'postgres', '--directory', recipe]);
    await succeed('docker', ['-H', `unix://${socket}`, 'build', '--tag', 'database:1', recipe], {
      env: { DOCKER_BUILDKIT: '0' },
      timeoutMs: COMMAND_TIMEOUT_MS,
    });
    await edit(join(recipe, 'compose.yaml'), 'build: .', 'image: database:1');
    await edit(join(recipe, 'compose.yaml'), '@daily', '* * * * *');
  }

  deployArguments(): string[] {
    const files = ['replicated.yaml', 'compose.override.yaml'].flatMap((name) => ['--file', this.path(`shop/${name}`)]);
    return ['deploy', '--builder', 'cluster', '--yes', ...files];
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

  /** Returns the host of the database's primary, or `undefined` during a failover. */
  primaryHost(): Promise<string | undefined> {
    const database = new Database(this.swarm);
    const probes = this.swarm.hosts.map(async (host) => {
      await database.exec(host, 'wget -qO /dev/null 127.0.0.1:8009/primary');
      return host;
    });
    // A paused host does not respond.
    return Promise.race([Promise.any(probes).catch(() => undefined), delay(PRIMARY_TIMEOUT_MS, undefined)]);
  }

  /** Returns `undefined` during an election. */
  async leader(): Promise<string | undefined> {
    const { Quorum } = await this.get<ClusterStatus>('/ruche/v1/status');
    return Quorum.Managers.find(({ Leader }) => Leader)?.Name;
  }
}
