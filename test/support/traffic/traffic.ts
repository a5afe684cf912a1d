import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { addressOf } from '../../../src/lab/index.ts';
import { isTerminal, type Service, type Task } from '../../../src/model/index.ts';
import { apiCallOk } from '../api-call.ts';
import { importImages } from '../busybox.ts';
import { succeed, until } from '../command.ts';
import type { LabSwarm } from '../lab-swarm.ts';
import type { Calls, TrafficCalls, TrafficPlan } from './client.ts';

const PORT = 8080;
const NAME_SERVER = '169.254.255.53';
/** The machine's own Node with its libraries, and the server. */
const MOUNTS = ['/usr', '/lib', '/lib64', process.execPath, import.meta.dirname];

/** Where the kernel shares processors by sessions, `nice` counts within one alone. */
const AS_SESSION = '[ ! -e /proc/self/autogroup ] || echo -15 > /proc/self/autogroup; exec "$@"';
/** Real clients have machines of their own: one that waits for a processor behind all hosts of the lab would time that. */
const FAVOURED = ['setsid', 'setpriv', '--pdeathsig', 'KILL', 'nice', '-n', '-15', 'sh', '-c', AS_SESSION, 'sh'];

interface Client {
  readonly child: ChildProcess;
  readonly output: Promise<string>;
}

/** A service under steady load, through a published port of every host and through its own address, from outside and from a task. */
export class Traffic {
  readonly #swarm: LabSwarm;
  readonly #clients: readonly Client[];
  readonly #beside: ChildProcess;

  private constructor(swarm: LabSwarm, clients: readonly Client[], beside: ChildProcess) {
    this.#swarm = swarm;
    this.#clients = clients;
    this.#beside = beside;
  }

  /** Resolves when the service runs and the load has begun. */
  static async begin(swarm: LabSwarm, replicas: number, everyMs: number): Promise<Traffic> {
    await importImages({ socket: swarm.socketOf('node1') }, { 'traffic:1': [], 'traffic:2': [] });
    const docker = (...args: string[]) => dockerOf(swarm, 'node1', args);
    await docker('network', 'create', '-d', 'overlay', 'traffic');
    const mounts = MOUNTS.flatMap((path) => ['--mount', `type=bind,readonly,source=${path},target=${path}`]);
    const create = ['service', 'create', '-q', '--detach', '--no-resolve-image', '--network', 'traffic', '--name'];
    const health = [
      '--health-cmd',
      `wget -q -O /dev/null 127.0.0.1:${PORT}`,
      '--health-interval',
      '500ms',
      '--health-start-period',
      '30s',
    ];
    const served = ['--replicas', String(replicas), '-p', `${PORT}:${PORT}`, '--update-parallelism', '2'];
    const command = [process.execPath, join(import.meta.dirname, 'server.ts'), String(PORT)];
    await docker(...create, 'served', ...served, ...health, ...mounts, 'traffic:1', ...command);
    const stays = ['--constraint', 'node.hostname==node1', '--label', 'ruche.unreachable.timeout=1h'];
    await docker(...create, 'client', ...stays, 'traffic:1', 'sleep', '86400');
    await untilSettled(swarm, 'served', replicas);
    await untilSettled(swarm, 'client', 1);
    const vip = await docker('service', 'inspect', 'served', '--format', '{{json .Endpoint.VirtualIPs}}');
    const network = await docker('network', 'inspect', 'traffic', '--format', '{{.ID}}');
    // As the docker CLI prints what the API answers.
    const addresses = JSON.parse(vip) as ReadonlyArray<{ readonly NetworkID: string; readonly Addr: string }>;
    const own = addresses.find(({ NetworkID }) => NetworkID === network)?.Addr.split('/')[0] ?? '';
    const hosts = swarm.lab.hosts.map((host) => `${addressOf(swarm.lab, host)}:${PORT}`);
    const lookups = { name: 'served', server: NAME_SERVER };
    const { child: beside, port } = await startServer();
    const clients = [
      startClient([], { targets: hosts, floor: `127.0.0.1:${port}`, everyMs }),
      startClient(['nsenter', '-t', await pidOf(swarm, 'client'), '-n'], {
        targets: [`${own}:${PORT}`],
        lookups,
        everyMs,
      }),
    ];
    return new Traffic(swarm, clients, beside);
  }

  /** `docker` on a manager that is there. */
  docker(host: string, ...args: string[]): Promise<string> {
    return dockerOf(this.#swarm, host, args);
  }

  /** Resolves when so many tasks run, no update is under way, and nothing else of the service runs any more. */
  untilSettled(replicas: number, host?: string): Promise<void> {
    return untilSettled(this.#swarm, 'served', replicas, host);
  }

  /** Ends the load and gives what came of it. */
  async end(): Promise<TrafficCalls> {
    for (const { child } of this.#clients) child.kill('SIGTERM');
    const all = await Promise.all(this.#clients.map(async ({ output }) => JSON.parse(await output) as TrafficCalls));
    const sum = (kind: keyof TrafficCalls): Calls => ({
      all: all.flatMap((one) => one[kind].all),
      failures: all.flatMap((one) => one[kind].failures),
      slow: all.flatMap((one) => one[kind].slow),
    });
    this.#beside.kill('SIGTERM');
    return { kept: sum('kept'), new: sum('new'), lookups: sum('lookups'), floor: sum('floor') };
  }
}

/** The same as the tasks', in the machine's own network. */
async function startServer(): Promise<{ readonly child: ChildProcess; readonly port: number }> {
  const command = [join(import.meta.dirname, 'server.ts'), '0'];
  const child = spawn(process.execPath, command, { stdio: ['ignore', 'pipe', 'inherit'] });
  const [said]: unknown[] = await once(child.stdout, 'data');
  // As the server writes it.
  const { port } = JSON.parse(String(said)) as { readonly port: number };
  return { child, port };
}

function startClient(prefix: readonly string[], plan: TrafficPlan): Client {
  const [program = '', ...args] = [...FAVOURED, ...prefix, process.execPath, join(import.meta.dirname, 'client.ts')];
  const child = spawn(program, [...args, JSON.stringify(plan)], { stdio: ['ignore', 'pipe', 'inherit'] });
  const ended = once(child, 'close');
  return { child, output: Promise.all([text(child.stdout), ended]).then(([said]) => said) };
}

function dockerOf(swarm: LabSwarm, host: string, args: readonly string[]): Promise<string> {
  return succeed('docker', ['-H', `unix://${swarm.socketOf(host)}`, ...args]);
}

async function pidOf(swarm: LabSwarm, service: string): Promise<string> {
  for (const host of swarm.hosts) {
    const filter = `label=com.docker.swarm.service.name=${service}`;
    const id = await dockerOf(swarm, host, ['ps', '-q', '--filter', filter]);
    if (id !== '') return dockerOf(swarm, host, ['inspect', id, '--format', '{{.State.Pid}}']);
  }
  throw new Error(`no host runs ${service}`);
}

async function untilSettled(swarm: LabSwarm, name: string, replicas: number, host = 'node1'): Promise<void> {
  const socket = swarm.socketOf(host);
  const filters = encodeURIComponent(JSON.stringify({ service: [name] }));
  const isSettled = async () => {
    const { UpdateStatus } = (await apiCallOk(socket, 'GET', `/services/${name}`)) as Service;
    const tasks = (await apiCallOk(socket, 'GET', `/tasks?filters=${filters}`)) as readonly Task[];
    const live = tasks.filter(({ Status }) => !isTerminal(Status.State));
    const isServed = live.length === replicas && live.every(({ Status }) => Status.State === 'running');
    return isServed && UpdateStatus?.State !== 'updating';
  };
  await until(`${replicas} tasks of ${name} run, and no others`, isSettled, 120_000);
}
