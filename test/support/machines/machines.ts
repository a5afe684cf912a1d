import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { removeCgroups } from '../../../src/lab/processes.ts';
import { type CommandOptions, run, succeed, succeedOnline, waitFor } from '../command.ts';
import { TEST_TIMEOUT_MS } from '../timing.ts';

export const ARCHITECTURE = process.arch === 'x64' ? 'amd64' : 'arm64';
export const INSTALL_TIMEOUT_MS = TEST_TIMEOUT_MS;

/** Builds packages for this machine's architecture into `output`, unless the flags name another. */
export async function buildPackages(output: string, ...flags: string[]): Promise<void> {
  const architecture = flags.includes('--arch') ? [] : ['--arch', ARCHITECTURE];
  const args = ['tools/package.ts', '--fast', ...architecture, '--output', output, ...flags];
  await succeedOnline(process.execPath, args, { timeoutMs: INSTALL_TIMEOUT_MS });
}

/** Servers named `server1` and so on, which run systemd and sshd, and a workstation on the same network. */
export class Machines {
  readonly directory: string;
  /** The command prefix that runs a program on the workstation. */
  readonly workstation: readonly string[];
  readonly #namespace: string;
  readonly #servers = new Map<string, ChildProcess>();

  private constructor(directory: string) {
    this.directory = directory;
    this.#namespace = `ruche-ssh-${directory.slice(-6)}`;
    const env = [`PATH=${directory}:${process.env.PATH}`, `DOCKER_CONFIG=${directory}/docker-config`];
    this.workstation = [`--net=/run/netns/${this.#namespace}`, 'env', '-u', 'DOCKER_HOST', ...env];
  }

  static async start(count: number): Promise<Machines> {
    const machines = new Machines(await mkdtemp(join(tmpdir(), 'ruche-ssh-')));
    try {
      await machines.#createWorkstation();
      for (let index = 1; index <= count; index++) await machines.#boot(index);
      return machines;
    } catch (error) {
      await machines.stop();
      throw error;
    }
  }

  static address(index: number): string {
    return `198.18.0.${index}`;
  }

  /** Runs a program on the workstation. */
  run(command: readonly string[], options?: CommandOptions) {
    return run('nsenter', [...this.workstation, ...command], { timeoutMs: INSTALL_TIMEOUT_MS, ...options });
  }

  succeed(command: readonly string[], options?: CommandOptions): Promise<string> {
    return succeed('nsenter', [...this.workstation, ...command], { timeoutMs: INSTALL_TIMEOUT_MS, ...options });
  }

  /** Runs a script as root on a server, and returns its output. */
  on(index: number, script: string): Promise<string> {
    return this.succeed(['ssh', `root@${Machines.address(index)}`, `set -e; ${script}`]);
  }

  /** Returns a path by which this process reaches the API socket of a server. */
  socket(index: number): string {
    return `/proc/${this.#servers.get(`server${index}`)?.pid}/root/run/ruche/ruche.sock`;
  }

  /** Returns the arguments of `nsenter` for the network namespace of a server. */
  networkOf(index: number): readonly string[] {
    return [`--net=/run/netns/${this.#namespace}-server${index}`];
  }

  /** Gives this process an address on the servers' network. Only one test file can do that, because they share their routes. */
  async connectTestProcess(address: string): Promise<void> {
    const link = `link add ruche-machines type veth peer name test netns ${this.#namespace}`;
    const input = `${link}\naddress add ${address}/24 dev ruche-machines\nlink set ruche-machines up\n`;
    await succeed('ip', ['-batch', '-'], { input });
    await this.succeed('ip link set test up master lan'.split(' '));
  }

  /** Waits until a server has shut itself down, and then starts it again with its disk and a new network stack. */
  async restartAfterShutdown(index: number): Promise<void> {
    const name = `server${index}`;
    const server = this.#servers.get(name);
    if (server === undefined) throw new Error(`${name} is not running`);
    await once(server, 'exit');
    if (!this.#servers.has(name)) return;
    const namespace = `${this.#namespace}-${name}`;
    await removeCgroups([namespace]);
    await this.succeed(['ip', 'link', 'delete', name]);
    await succeed('ip', ['netns', 'delete', namespace]);
    await this.#boot(index);
  }

  /** Turns a server off, and deletes its disk. */
  async destroy(name: string): Promise<void> {
    const server = this.#servers.get(name);
    this.#servers.delete(name);
    if (server?.kill('SIGKILL')) await once(server, 'exit');
    const namespace = `${this.#namespace}-${name}`;
    // This waits for the server's processes, which end with its first one.
    await removeCgroups([namespace]);
    await succeed('ip', ['netns', 'delete', namespace]);
    await rm(join(this.directory, namespace), { recursive: true, force: true, maxRetries: 5 });
  }

  async stop(): Promise<void> {
    for (const name of [...this.#servers.keys()]) await this.destroy(name);
    await succeed('ip', ['netns', 'delete', this.#namespace]);
    await rm(this.directory, { recursive: true, maxRetries: 5 });
  }

  async #createWorkstation(): Promise<void> {
    const { directory } = this;
    await succeed('ip', ['netns', 'add', this.#namespace]);
    const input = `link set lo up\nlink add lan up type bridge\naddress add ${Machines.address(254)}/24 dev lan\n`;
    await succeed('ip', ['-n', this.#namespace, '-batch', '-'], { input });
    await succeed('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(directory, 'key')]);
    const settings = [
      `IdentityFile ${directory}/key`,
      'BatchMode yes',
      'KexAlgorithms curve25519-sha256',
      'LogLevel error',
    ];
    settings.push('StrictHostKeyChecking accept-new', `UserKnownHostsFile ${directory}/known_hosts`);
    await writeFile(join(directory, 'ssh_config'), settings.join('\n'));
    await writeFile(join(directory, 'ssh'), `#!/bin/sh\nexec /usr/bin/ssh -F ${directory}/ssh_config "$@"\n`, {
      mode: 0o755,
    });
  }

  async #boot(index: number): Promise<void> {
    const name = `server${index}`;
    const namespace = `${this.#namespace}-${name}`;
    const address = Machines.address(index);
    await succeed('ip', ['netns', 'add', namespace]);
    await this.succeed(`ip link add ${name} up master lan type veth peer name eth0 netns ${namespace}`.split(' '));
    const input = `link set lo up\nlink set eth0 up\naddress add ${address}/24 dev eth0\nroute add default via ${Machines.address(254)}\n`;
    await succeed('ip', ['-n', namespace, '-batch', '-'], { input });
    const unshare = ['unshare', '--uts', '--ipc', '--pid', '--kill-child', '--mount-proc'];
    const isolate = [`--net=/run/netns/${namespace}`, ...unshare];
    // The server's cgroup has the name of its directory, by which the test runner finds it after an interrupted run.
    const directory = join(this.directory, namespace);
    const boot = [join(import.meta.dirname, 'boot.sh'), directory, name, join(this.directory, 'key')];
    this.#servers.set(name, spawn('nsenter', [...isolate, ...boot], { stdio: ['ignore', 'ignore', 'inherit'] }));
    await waitFor(
      `${name} accepts SSH`,
      async () => (await this.run(['ssh', `root@${address}`, 'true'])).status === 0,
      60_000,
    );
  }
}
