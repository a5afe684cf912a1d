import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { labHostAddress } from '../../../src/lab/index.ts';
import { isTerminal, type Service, type Task } from '../../../src/model/index.ts';
import { apiCallOk } from '../api-call.ts';
import { importImages } from '../busybox.ts';
import { succeed, waitFor } from '../command.ts';
import type { LabSwarm } from '../lab-swarm.ts';
import { healthcheckInstruction } from '../short-waits.ts';
import type { Calls, TrafficCalls, TrafficPlan } from './client.ts';

const PORT = 8080;
const DNS_SERVER = '169.254.255.53';
/** The host's Node.js binary, its libraries, and the server script. */
export const MOUNTS = ['/usr', '/lib', '/lib64', process.execPath, import.meta.dirname];

/** With autogroup scheduling, `nice` only applies within a session, so the session's priority is raised too. */
const RAISE_AUTOGROUP_PRIORITY = '[ ! -e /proc/self/autogroup ] || echo -15 > /proc/self/autogroup; exec "$@"';
/**
 * Real clients run on separate hosts. Without a higher priority, they would measure their own wait for a CPU behind the
 * lab's hosts.
 */
const HIGH_PRIORITY_PREFIX = [
  'setsid',
  'setpriv',
  '--pdeathsig',
  'KILL',
  'nice',
  '-n',
  '-15',
  'sh',
  '-c',
  RAISE_AUTOGROUP_PRIORITY,
  'sh',
];

interface Client {
  readonly child: ChildProcess;
  readonly output: Promise<string>;
}

/**
 * A service under steady load: from outside through the published port of every host, and from a task through the
 * service VIP.
 */
export class Traffic {
  readonly #swarm: LabSwarm;
  readonly #clients: readonly Client[];
  readonly #baselineServer: ChildProcess;

  private constructor(swarm: LabSwarm, clients: readonly Client[], baselineServer: ChildProcess) {
    this.#swarm = swarm;
    this.#clients = clients;
    this.#baselineServer = baselineServer;
  }

  /** Resolves when the service is running and the load has started. */
  static async start(swarm: LabSwarm, replicas: number, everyMs: number): Promise<Traffic> {
    const instructions = [healthcheckInstruction(`wget -q -O /dev/null 127.0.0.1:${PORT}`)];
    await importImages({ socket: swarm.socketOf('node1') }, { 'traffic:1': instructions, 'traffic:2': instructions });
    const docker = (...args: string[]) => runDocker(swarm, 'node1', args);
    await docker('network', 'create', '-d', 'overlay', 'traffic');
    const mounts = MOUNTS.flatMap((path) => ['--mount', `type=bind,readonly,source=${path},target=${path}`]);
    const create = ['service', 'create', '-q', '--detach', '--no-resolve-image', '--network', 'traffic', '--name'];
    const serviceFlags = ['--replicas', String(replicas), '-p', `${PORT}:${PORT}`, '--update-parallelism', '2'];
    const command = [process.execPath, join(import.meta.dirname, 'server.ts'), String(PORT)];
    await docker(...create, 'served', ...serviceFlags, ...mounts, 'traffic:1', ...command);
    const pinFlags = ['--constraint', 'node.hostname==node1', '--label', 'ruche.unreachable.timeout=1h'];
    await docker(...create, 'client', ...pinFlags, '--no-healthcheck', 'traffic:1', 'sleep', '86400');
    await waitForConvergence(swarm, 'served', replicas);
    await waitForConvergence(swarm, 'client', 1);
    const vip = await docker('service', 'inspect', 'served', '--format', '{{json .Endpoint.VirtualIPs}}');
    const network = await docker('network', 'inspect', 'traffic', '--format', '{{.ID}}');
    // The docker CLI prints the API's JSON.
    const addresses = JSON.parse(vip) as ReadonlyArray<{ readonly NetworkID: string; readonly Addr: string }>;
    const serviceVip = addresses.find(({ NetworkID }) => NetworkID === network)?.Addr.split('/')[0] ?? '';
    const hosts = swarm.lab.hosts.map((host) => `${labHostAddress(swarm.lab, host)}:${PORT}`);
    const lookups = { name: 'served', server: DNS_SERVER };
    const { child: baselineServer, port } = await startServer();
    const clients = [
      startClient([], { targets: hosts, baseline: `127.0.0.1:${port}`, everyMs }),
      startClient(['nsenter', '-t', await pidOf(swarm, 'client'), '-n'], {
        targets: [`${serviceVip}:${PORT}`],
        lookups,
        everyMs,
      }),
    ];
    return new Traffic(swarm, clients, baselineServer);
  }

  /** Runs the docker CLI against the given manager. */
  docker(host: string, ...args: string[]): Promise<string> {
    return runDocker(this.#swarm, host, args);
  }

  /** Waits until exactly `replicas` tasks are running, no other task is live, and no update is in progress. */
  waitForConvergence(replicas: number, host?: string): Promise<void> {
    return waitForConvergence(this.#swarm, 'served', replicas, host);
  }

  /** Stops the load and returns the results. */
  async stop(): Promise<TrafficCalls> {
    for (const { child } of this.#clients) child.kill('SIGTERM');
    const all = await Promise.all(this.#clients.map(async ({ output }) => JSON.parse(await output) as TrafficCalls));
    const sum = (kind: keyof TrafficCalls): Calls => ({
      all: all.flatMap((result) => result[kind].all),
      failures: all.flatMap((result) => result[kind].failures),
      slow: all.flatMap((result) => result[kind].slow),
    });
    this.#baselineServer.kill('SIGTERM');
    return { keepAlive: sum('keepAlive'), new: sum('new'), lookups: sum('lookups'), baseline: sum('baseline') };
  }
}

/** Starts the same server as the tasks run, but in the host's network namespace. */
async function startServer(): Promise<{ readonly child: ChildProcess; readonly port: number }> {
  const command = [join(import.meta.dirname, 'server.ts'), '0'];
  const child = spawn(process.execPath, command, { stdio: ['ignore', 'pipe', 'inherit'] });
  const [output]: unknown[] = await once(child.stdout, 'data');
  // The server prints its address as JSON.
  const { port } = JSON.parse(String(output)) as { readonly port: number };
  return { child, port };
}

/** Starts the load. After SIGTERM, the client's output is its `TrafficCalls` as JSON. */
export function startClient(prefix: readonly string[], plan: TrafficPlan): Client {
  const [program = '', ...args] = [
    ...HIGH_PRIORITY_PREFIX,
    ...prefix,
    process.execPath,
    join(import.meta.dirname, 'client.ts'),
  ];
  const child = spawn(program, [...args, JSON.stringify(plan)], { stdio: ['ignore', 'pipe', 'inherit'] });
  const closed = once(child, 'close');
  return { child, output: Promise.all([text(child.stdout), closed]).then(([output]) => output) };
}

function runDocker(swarm: LabSwarm, host: string, args: readonly string[]): Promise<string> {
  return succeed('docker', ['-H', `unix://${swarm.socketOf(host)}`, ...args]);
}

async function pidOf(swarm: LabSwarm, service: string): Promise<string> {
  for (const host of swarm.hosts) {
    const filter = `label=com.docker.swarm.service.name=${service}`;
    const id = await runDocker(swarm, host, ['ps', '-q', '--filter', filter]);
    if (id !== '') return runDocker(swarm, host, ['inspect', id, '--format', '{{.State.Pid}}']);
  }
  throw new Error(`no host is running a task of ${service}`);
}

export async function waitForConvergence(
  swarm: LabSwarm,
  name: string,
  replicas: number,
  host = 'node1',
): Promise<void> {
  const socket = swarm.socketOf(host);
  const filters = encodeURIComponent(JSON.stringify({ service: [name] }));
  const isSettled = async () => {
    const { UpdateStatus } = (await apiCallOk(socket, 'GET', `/services/${name}`)) as Service;
    const tasks = (await apiCallOk(socket, 'GET', `/tasks?filters=${filters}`)) as readonly Task[];
    const live = tasks.filter(({ Status }) => !isTerminal(Status.State));
    const isServed = live.length === replicas && live.every(({ Status }) => Status.State === 'running');
    return isServed && UpdateStatus?.State !== 'updating';
  };
  await waitFor(`exactly ${replicas} tasks of ${name} are running`, isSettled, 120_000);
}
