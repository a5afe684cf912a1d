import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chown, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ownerOf } from '../../src/node/runtime/embedded/embedded.ts';
import { type ApiAnswer, apiCall, apiCallOk } from './api-call.ts';
import { type CommandOptions, run, succeed, until } from './command.ts';
import { untilNoTrace } from './leftovers.ts';
import type { OwnMounts } from './mounts.ts';
import type { OwnNetwork } from './network.ts';
import { ownPlace } from './node/listen-address.ts';

export interface DaemonOptions {
  readonly engine: 'embedded' | 'docker';
  readonly dockerSocket?: string;
  /** Lays settings over the configuration file. */
  readonly configuration?: Readonly<Record<string, unknown>>;
  /** More of its command line. */
  readonly flags?: readonly string[];
  /** Keeps state and run directories that a daemon before left. */
  readonly directory?: string;
  /** Instead of one of its own: another daemon's. */
  readonly runDirectory?: string;
  /** Instead of the machine's. */
  readonly network?: OwnNetwork;
  /** Instead of the machine's. */
  readonly mounts?: OwnMounts;
  /** Number of the user, and of his only group, who runs it instead of root. */
  readonly user?: number;
}

/** A start takes a third of a second of a processor, which a machine with many other tests under way may not give it soon. */
const START_TIMEOUT_MS = 60_000;
/** Tasks that heed no signal have ten seconds each, and a busy machine takes its time. */
const LEAVE_TIMEOUT_MS = 60_000;

/** A real daemon of the bundle, in its own directories, driven by the real docker CLI. */
export class Daemon {
  readonly directory: string;
  readonly socket: string;
  /** Where it listens as the manager that `initSwarm` makes of it. */
  readonly address: string;
  readonly #options: DaemonOptions;
  #process: ChildProcess | undefined;
  /** Resolves when the process has ended and all that it said was read. */
  #closed: Promise<unknown> = Promise.resolve();
  #output = '';
  /** Whether it was told to stop, so that what is left is as the caller wants it. */
  #isStopped = false;

  private constructor(directory: string, options: DaemonOptions) {
    this.directory = directory;
    this.socket = join(directory, 'ruche.sock');
    const { host } = options.network ?? {};
    this.address = host === undefined ? ownPlace().address : `${host}:2377`;
    this.#options = options;
  }

  /** Starts a daemon and waits until it answers. */
  static async start(options: DaemonOptions): Promise<Daemon> {
    const directory = options.directory ?? (await mkdtemp(join(tmpdir(), 'ruche-e2e-')));
    if (options.user !== undefined) await chown(directory, options.user, options.user);
    const daemon = new Daemon(directory, options);
    try {
      await daemon.launch();
    } catch (error) {
      await daemon.kill();
      if (options.directory === undefined) await rm(directory, { recursive: true });
      throw error;
    }
    return daemon;
  }

  get pid(): number {
    return this.#process?.pid ?? 0;
  }

  /** What the daemon has written to its log so far. */
  get output(): string {
    return this.#output;
  }

  /** `program` is a bundle, also one of another version. */
  async launch(program?: string): Promise<void> {
    const child = await this.spawn(program);
    const answers = async () => {
      if (child.exitCode !== null) throw new Error(`the daemon ended with ${child.exitCode}: ${this.#output}`);
      return (await this.get('/_ping').catch(() => undefined))?.status === 200;
    };
    await until('the daemon answers', answers, START_TIMEOUT_MS);
  }

  /** As `launch`, without waiting for it. */
  async spawn(program = 'dist/ruche.mjs'): Promise<ChildProcess> {
    const { engine, dockerSocket, mounts, network, user } = this.#options;
    const flags = [
      '--socket',
      this.socket,
      '--state',
      join(this.directory, 'state'),
      '--run',
      this.#options.runDirectory ?? join(this.directory, 'run'),
      ...(this.#options.flags ?? []),
    ];
    const docker = dockerSocket === undefined ? [] : ['--docker-socket', dockerSocket];
    const config = await this.#writeConfiguration();
    const command = [process.execPath, program, 'daemon', '--config', config, ...flags];
    const as = user === undefined ? [] : ['setpriv', `--reuid=${user}`, `--regid=${user}`, '--clear-groups'];
    const entry = [...(network?.entry ?? []), ...(mounts?.entry ?? [])];
    const [first = '', ...args] = [...entry, ...as, ...command, '--engine', engine, ...docker];
    const child = spawn(first, args, { stdio: ['ignore', 'pipe', 'pipe'] });
    this.#process = child;
    this.#closed = once(child, 'close');
    this.#isStopped = false;
    for (const stream of [child.stdout, child.stderr]) {
      stream?.on('data', (chunk: Buffer) => {
        this.#output += chunk;
      });
    }
    return child;
  }

  async #writeConfiguration(): Promise<string> {
    const file = join(this.directory, 'ruche.json');
    await writeFile(file, JSON.stringify({ group: 'root', ...this.#options.configuration }));
    return file;
  }

  /** Ends the daemon as a crash would. Containers run on. */
  async kill(): Promise<void> {
    const child = this.#process;
    if (child === undefined || this.#hasEnded()) return;
    child.kill('SIGKILL');
    await once(child, 'exit');
  }

  /** Stops the daemon as an init system would. */
  async stop(): Promise<number | null> {
    const child = this.#process;
    if (child === undefined || this.#hasEnded()) return child?.exitCode ?? null;
    this.#isStopped = true;
    child.kill('SIGTERM');
    await once(child, 'exit');
    return child.exitCode;
  }

  /** Waits until the daemon has ended by itself; gives its status. */
  async ended(): Promise<number | null> {
    const child = this.#process;
    if (child === undefined) throw new Error('the daemon was never started');
    await this.#closed;
    return child.exitCode;
  }

  /** Leaves the swarm, removes containers, stops, and removes the directories. For the end of a suite; throws what it can't remove. */
  async dispose(): Promise<void> {
    // One that ended by itself, or was killed, left its containers running.
    if (this.#hasEnded() && !this.#isStopped) await this.launch();
    await this.clean();
    await this.stop();
    await untilNoTrace([this.directory, ownerOf(join(this.directory, 'state'))]);
    await rm(this.directory, { recursive: true, force: true });
  }

  /** Leaves the swarm and removes containers, if the daemon runs. */
  async clean(): Promise<void> {
    if (this.#hasEnded()) return;
    // 503: in no swarm, or it takes longer than clients wait.
    const { status, body } = await this.call('POST', '/swarm/leave?force=true');
    if (status !== 200 && status !== 503)
      throw new Error(`leaving was answered with ${status}: ${JSON.stringify(body)}`);
    if (status === 503) await until('the swarm is left', () => this.#isOut(), LEAVE_TIMEOUT_MS);
    const containers = (await apiCallOk(this.socket, 'GET', '/containers/json?all=true')) as Array<{ Id: string }>;
    await Promise.all(
      containers.map(async ({ Id }) => {
        const removed = await this.call('DELETE', `/containers/${Id}?force=true&v=true`);
        // One that removes itself may be gone, or going.
        if (![204, 404, 409].includes(removed.status))
          throw new Error(`removing ${Id}: ${JSON.stringify(removed.body)}`);
      }),
    );
  }

  async #isOut(): Promise<boolean> {
    const { Swarm } = (await apiCallOk(this.socket, 'GET', '/info')) as { Swarm: { LocalNodeState: string } };
    return Swarm.LocalNodeState === 'inactive';
  }

  #hasEnded(): boolean {
    return this.#process?.exitCode !== null || this.#process.signalCode !== null;
  }

  /** The docker CLI against this daemon. */
  docker(args: readonly string[], options: CommandOptions = {}) {
    return run('docker', args, { ...options, env: { ...this.#environment(), ...options.env } });
  }

  /** The docker CLI, which must succeed; its trimmed output. */
  dockerOk(args: readonly string[], options: CommandOptions = {}): Promise<string> {
    return succeed('docker', args, { ...options, env: { ...this.#environment(), ...options.env } });
  }

  /** `docker swarm init` where no other daemon listens. */
  initSwarm(): Promise<string> {
    return this.dockerOk(['swarm', 'init', '--listen-addr', this.address, '--advertise-addr', this.address]);
  }

  #environment(): Record<string, string> {
    return {
      DOCKER_HOST: `unix://${this.socket}`,
      DOCKER_CONFIG: join(this.directory, 'docker-config'),
      DOCKER_CONTEXT: '',
    };
  }

  get(path: string) {
    return this.call('GET', path);
  }

  /** One API call; the body is parsed when it is JSON. */
  call(method: string, path: string, body?: unknown): Promise<ApiAnswer> {
    return apiCall(this.socket, method, path, body);
  }
}
