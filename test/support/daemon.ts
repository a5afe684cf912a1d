import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chown, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { ownerName } from '../../src/node/runtime/owner-name.ts';
import { type ApiResponse, apiCall, apiCallOk } from './api-call.ts';
import { type CommandOptions, run, succeed, waitFor } from './command.ts';
import { keepLog } from './daemon-logs.ts';
import { waitForNoLeftovers } from './leftovers.ts';
import type { MountNamespace } from './mount-namespace.ts';
import type { NetworkNamespace } from './network-namespace.ts';
import { uniqueListenAddress } from './node/listen-address.ts';

export interface DaemonOptions {
  readonly engine: 'embedded' | 'docker';
  readonly dockerSocket?: string;
  /** Settings to merge into the configuration file. */
  readonly configuration?: Readonly<Record<string, unknown>>;
  /** The path of the bundle, which may be of another version. */
  readonly program?: string;
  /** Additional command-line flags. */
  readonly flags?: readonly string[];
  /** Reuses the state and run directories of a previous daemon. */
  readonly directory?: string;
  /** Uses another daemon's run directory instead of a private one. */
  readonly runDirectory?: string;
  /** Network namespace to run in. Defaults to the host's. */
  readonly network?: NetworkNamespace;
  /** Mount namespace to run in. Defaults to the host's. */
  readonly mounts?: MountNamespace;
  /** UID (and only GID) to run as instead of root. */
  readonly user?: number;
}

/** A real daemon process that runs the bundle in its own directories and is driven by the real docker CLI. */
export class Daemon {
  readonly directory: string;
  readonly socket: string;
  /** The address that the daemon listens on after `initSwarm`. */
  readonly address: string;
  readonly #options: DaemonOptions;
  #process: ChildProcess | undefined;
  /** Resolves when the process has exited and all of its output has been read. */
  #closed: Promise<unknown> = Promise.resolve();
  #output = '';
  /** Whether the test stopped the daemon on purpose, in which case `dispose` does not restart it. */
  #isStopped = false;

  private constructor(directory: string, options: DaemonOptions) {
    this.directory = directory;
    this.socket = join(directory, 'ruche.sock');
    const { host } = options.network ?? {};
    this.address = host === undefined ? uniqueListenAddress().address : `${host}:2377`;
    this.#options = options;
  }

  /** Starts a daemon and waits until it responds. */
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
    const pid = this.#process?.pid;
    if (pid === undefined) throw new Error('the daemon was never started');
    return pid;
  }

  /** The daemon's log output so far. */
  get output(): string {
    return this.#output;
  }

  /**
   * Starts the process and waits until it responds. `program` is the path of a bundle, which may be of another version.
   */
  async launch(program?: string): Promise<void> {
    const child = await this.spawn(program);
    const isResponding = async () => {
      if (child.exitCode !== null) throw new Error(`the daemon exited with status ${child.exitCode}: ${this.#output}`);
      return (await this.get('/_ping').catch(() => undefined))?.status === 200;
    };
    await waitFor('the daemon responds', isResponding);
  }

  /** Like `launch`, but does not wait for the daemon to respond. */
  async spawn(program = this.#options.program ?? 'dist/ruche.mjs'): Promise<ChildProcess> {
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
    const setprivPrefix = user === undefined ? [] : ['setpriv', `--reuid=${user}`, `--regid=${user}`, '--clear-groups'];
    const nsenterPrefix = [...(network?.nsenterPrefix ?? []), ...(mounts?.nsenterPrefix ?? [])];
    const [first = '', ...args] = [...nsenterPrefix, ...setprivPrefix, ...command, '--engine', engine, ...docker];
    const child = spawn(first, args, { stdio: ['ignore', 'pipe', 'pipe'] });
    this.#process = child;
    this.#closed = once(child, 'close');
    this.#isStopped = false;
    for (const stream of [child.stdout, child.stderr]) {
      stream?.on('data', (chunk: Buffer) => {
        this.#output += chunk;
        keepLog(basename(this.directory), chunk);
      });
    }
    return child;
  }

  async #writeConfiguration(): Promise<string> {
    const file = join(this.directory, 'ruche.json');
    // Standalone containers must not create links or firewall rules in the host's own namespace.
    const defaultNetwork = this.#options.network === undefined ? 'none' : 'bridge';
    await writeFile(file, JSON.stringify({ group: 'root', defaultNetwork, ...this.#options.configuration }));
    return file;
  }

  /** Kills the daemon to simulate a crash. Containers keep running. */
  async kill(): Promise<void> {
    const child = this.#process;
    if (child === undefined || this.#hasExited()) return;
    child.kill('SIGKILL');
    await once(child, 'exit');
  }

  /** Stops the daemon with SIGTERM, as an init system would. */
  async stop(): Promise<number | null> {
    const child = this.#process;
    if (child === undefined || this.#hasExited()) return child?.exitCode ?? null;
    this.#isStopped = true;
    child.kill('SIGTERM');
    await once(child, 'exit');
    return child.exitCode;
  }

  /** Waits for the daemon to exit on its own and returns its exit status. */
  async waitForExit(): Promise<number | null> {
    const child = this.#process;
    if (child === undefined) throw new Error('the daemon was never started');
    await this.#closed;
    return child.exitCode;
  }

  /**
   * Leaves the swarm, removes all containers, stops the daemon and deletes its directories. Throws if anything is left
   * behind.
   */
  async dispose(): Promise<void> {
    // A daemon that exited or was killed left its containers running, so restart it to remove them.
    if (this.#hasExited() && !this.#isStopped) await this.launch();
    await this.clean();
    await this.stop();
    await waitForNoLeftovers([this.directory, ownerName(join(this.directory, 'state'))]);
    await rm(this.directory, { recursive: true, force: true });
  }

  /** Leaves the swarm and removes all containers. Does nothing if the daemon is not running. */
  async clean(): Promise<void> {
    if (this.#hasExited()) return;
    // 503 means that the node is not in a swarm, or that leaving takes longer than the request timeout.
    const { status, body } = await this.call('POST', '/swarm/leave?force=true');
    if (status !== 200 && status !== 503)
      throw new Error(`swarm leave returned status ${status}: ${JSON.stringify(body)}`);
    if (status === 503) await waitFor('the node has left the swarm', () => this.#hasLeftSwarm());
    const containers = (await apiCallOk(this.socket, 'GET', '/containers/json?all=true')) as Array<{ Id: string }>;
    await Promise.all(
      containers.map(async ({ Id }) => {
        const removed = await this.call('DELETE', `/containers/${Id}?force=true&v=true`);
        // An auto-removed container may already be removed (404) or in removal (409).
        if (![204, 404, 409].includes(removed.status))
          throw new Error(`failed to remove container ${Id}: ${JSON.stringify(removed.body)}`);
      }),
    );
  }

  async #hasLeftSwarm(): Promise<boolean> {
    const { Swarm } = (await apiCallOk(this.socket, 'GET', '/info')) as { Swarm: { LocalNodeState: string } };
    return Swarm.LocalNodeState === 'inactive';
  }

  #hasExited(): boolean {
    return this.#process?.exitCode !== null || this.#process.signalCode !== null;
  }

  /** Runs the docker CLI against this daemon. */
  docker(args: readonly string[], options: CommandOptions = {}) {
    return run('docker', args, { ...options, env: { ...this.#environment(), ...options.env } });
  }

  /** Runs the docker CLI and returns its trimmed output. Throws if the command fails. */
  dockerOk(args: readonly string[], options: CommandOptions = {}): Promise<string> {
    return succeed('docker', args, { ...options, env: { ...this.#environment(), ...options.env } });
  }

  /** Creates an unencrypted swarm on an address that no other daemon uses. The docker CLI has no option for that. */
  async initSwarm(): Promise<void> {
    const [, ListenAddr, , AdvertiseAddr] = this.addressFlags;
    const Spec = { Labels: { 'ruche.network.encryption': 'false', 'ruche.limits.old-runc': 'allow' } };
    const { status, body } = await this.call('POST', '/swarm/init', { ListenAddr, AdvertiseAddr, Spec });
    if (status !== 200) throw new Error(`swarm init failed: ${JSON.stringify(body)}`);
  }

  /** The address options of `docker swarm init` and `docker swarm join`. */
  get addressFlags(): readonly string[] {
    return ['--listen-addr', this.#options.network?.privateHost ?? this.address, '--advertise-addr', this.address];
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

  /** Makes one API request. A JSON response body is parsed. */
  call(method: string, path: string, body?: unknown): Promise<ApiResponse> {
    return apiCall(this.socket, method, path, body);
  }
}
