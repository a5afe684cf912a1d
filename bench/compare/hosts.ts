import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { formatShellArgument } from '../../src/base/index.ts';
import { errorCode, ifExists } from '../../src/os/index.ts';
import { succeed, waitFor } from '../../test/support/command.ts';
import { waitForNoLeftovers } from '../../test/support/leftovers.ts';
import { NetworkNamespace } from '../../test/support/network-namespace.ts';

const CGROUP_ROOT = '/sys/fs/cgroup';
/** Debian and Fedora install catatonit in different directories. Hosts do not inherit the caller's environment. */
export const HOST_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/usr/libexec/catatonit';
/** The kernel needs several seconds to destroy hundreds of containers. */
const POWER_OFF_TIMEOUT_MS = 120_000;
const LOG_TAIL_BYTES = 1_500;

export interface HostProcess {
  readonly commandLine: readonly string[];
  /** Reads a file in the process's `/proc` directory. Returns an empty string if the process has exited. */
  read(file: string): string;
}

/**
 * A simulated machine with its own network, PID, mount, UTS, IPC and cgroup namespaces. Its init process runs a shell
 * that reads commands from this process. When the shell's input closes, the kernel kills every process on the host and
 * releases its mounts. That also happens if the benchmark itself is killed.
 */
export class Host {
  readonly name: string;
  readonly address: string;
  /** Holds the state, sockets and logs of the host's daemons. It has the same path inside and outside the host. */
  readonly directory: string;
  readonly #namespace: string;
  readonly #init: ChildProcess;
  readonly #daemons: string[] = [];
  #initError = '';

  constructor(name: string, network: NetworkNamespace, directory: string) {
    this.name = name;
    this.address = network.host ?? '';
    this.directory = directory;
    this.#namespace = network.name;
    mkdirSync(directory);
    const joinCgroups = createCgroups(network.name).map((path) => `echo 0 > ${path}/cgroup.procs`);
    const init = ['set -e', ...joinCgroups, 'exec unshare --cgroup catatonit -- sh -s'].join('\n');
    const unshare = ['unshare', '--mount', '--uts', '--ipc', '--pid', '--fork', '--kill-child', '--mount-proc'];
    // The host gets its own process group, so that Ctrl-C reaches only the benchmark, which then cleans up.
    this.#init = spawn('nsenter', [...network.nsenterPrefix.slice(1), ...unshare, 'sh', '-c', init], {
      cwd: '/',
      env: { PATH: HOST_PATH, HOME: directory },
      stdio: ['pipe', 'ignore', 'pipe'],
      detached: true,
    });
    const recordError = (error: unknown) => {
      this.#initError += String(error);
    };
    this.#init.on('error', recordError);
    this.#init.stdin?.on('error', recordError);
    this.#init.stderr?.on('data', recordError);
    this.#init.stdin?.write(bootScript(name));
  }

  /** Starts a daemon in the background. Its output goes to `NAME.log` in the host's directory. */
  start(name: string, command: readonly string[]): void {
    const path = formatShellArgument(join(this.directory, name));
    const line = command.map(formatShellArgument).join(' ');
    this.#daemons.push(name);
    this.#init.stdin?.write(`{ ${line}; echo $? > ${path}.status; } < /dev/null > ${path}.log 2>&1 &\n`);
  }

  /** Throws if the host or one of its daemons has exited. */
  assertRunning(): void {
    if (this.#hasExited()) throw new Error(`host ${this.name} is not running: ${this.#initError.trim()}`);
    const exited = this.#daemons.find((name) => existsSync(join(this.directory, `${name}.status`)));
    if (exited === undefined) return;
    const log = readFileSync(join(this.directory, `${exited}.log`), 'utf8');
    throw new Error(`${exited} exited on ${this.name}\n${log.slice(-LOG_TAIL_BYTES)}`);
  }

  /** Lists all processes on the host, including those in containers. */
  processes(): HostProcess[] {
    if (this.#hasExited()) return [];
    const proc = `/proc/${this.#init.pid}/root/proc`;
    const pids = (ifExists(() => readdirSync(proc)) ?? []).filter((name) => /^\d+$/.test(name));
    return pids.map((pid) => {
      const read = (file: string) => ifExists(() => readFileSync(join(proc, pid, file), 'utf8')) ?? '';
      return { commandLine: read('cmdline').split('\0'), read };
    });
  }

  /** Returns the CPU time that all processes on the host have used, in milliseconds. */
  cpuMs(): number {
    const legacy = ifExists(() => readFileSync(join(CGROUP_ROOT, 'cpuacct', this.#namespace, 'cpuacct.usage'), 'utf8'));
    if (legacy !== undefined) return Number(legacy) / 1e6;
    const statistics = readFileSync(join(CGROUP_ROOT, this.#namespace, 'cpu.stat'), 'utf8');
    return Number(/^usage_usec (\d+)$/m.exec(statistics)?.[1]) / 1e3;
  }

  /** Simulates a power failure. The link goes down first, so that peers do not see their connections close. */
  async fail(): Promise<void> {
    await succeed('ip', ['-n', this.#namespace, 'link', 'set', 'eth0', 'down']);
    this.#init.stdin?.end();
  }

  /** Kills all processes on the host and waits until they have exited. */
  async powerOff(): Promise<void> {
    this.#init.stdin?.end();
    const hasExited = async () => {
      // On cgroup v1, a process that runc has frozen cannot exit until it is thawed.
      for (const cgroup of cgroupTree(join(CGROUP_ROOT, 'freezer', this.#namespace)))
        ifExists(() => writeFileSync(join(cgroup, 'freezer.state'), 'THAWED'));
      return this.#hasExited();
    };
    await waitFor(`all processes on ${this.name} have exited`, hasExited, POWER_OFF_TIMEOUT_MS);
  }

  #hasExited(): boolean {
    return this.#init.exitCode !== null || this.#init.signalCode !== null;
  }
}

/** A set of hosts on one bridge. The hosts have no default route, so they cannot reach any other machine. */
export class Testbed {
  readonly directory: string;
  /** The prefix of the names of all network namespaces and cgroups, and the name of the bridge's namespace. */
  readonly name: string;
  readonly #hosts: Host[] = [];
  readonly #cleanups: (() => void)[] = [];
  #creation: Promise<unknown> | undefined;

  /** @param directory A path that does not exist yet. Its last component must be unique on this machine. */
  constructor(directory: string) {
    this.directory = directory;
    this.name = basename(directory);
  }

  /** Creates the hosts. Call it once, and call `dispose` even if it fails. */
  async createHosts(count: number): Promise<readonly Host[]> {
    mkdirSync(this.directory);
    const creation = NetworkNamespace.createBridged(count, this.name);
    this.#creation = creation;
    const networks = await creation;
    for (const [index, network] of networks.slice(0, count).entries()) {
      const name = `node${index + 1}`;
      this.#hosts.push(new Host(name, network, join(this.directory, name)));
    }
    return this.#hosts;
  }

  /** Registers a function that `dispose` calls before it stops the hosts. */
  onDispose(cleanup: () => void): void {
    this.#cleanups.push(cleanup);
  }

  /** Removes all processes, cgroups, namespaces and files. Throws if anything remains. */
  async dispose(): Promise<void> {
    // An interrupt can arrive while the namespaces are being created. `createHosts` reports the error if that fails.
    await Promise.allSettled([this.#creation]);
    for (const cleanup of this.#cleanups) cleanup();
    await Promise.all(this.#hosts.map((host) => host.powerOff()));
    const isOwn = (name: string) => name === this.name || name.startsWith(`${this.name}-`);
    const ownEntries = (directory: string) => (ifExists(() => readdirSync(directory)) ?? []).filter(isOwn);
    const cgroups = cgroupMounts().flatMap(({ path }) => ownEntries(path).map((name) => join(path, name)));
    await waitFor('the cgroups are empty', async () => cgroups.flatMap(cgroupTree).every(tryRemoveCgroup));
    // The deletion is retried, because a second Ctrl-C can interrupt the command.
    await waitFor('the network namespaces are deleted', async () => {
      const names = ownEntries('/run/netns');
      await Promise.allSettled(names.map((name) => succeed('ip', ['netns', 'delete', name])));
      return ownEntries('/run/netns').length === 0;
    });
    await rm(this.directory, { recursive: true, force: true });
    await waitForNoLeftovers([this.name]);
  }
}

interface CgroupMount {
  readonly path: string;
  readonly type: string;
  readonly options: string;
}

function cgroupMounts(): CgroupMount[] {
  return readFileSync('/proc/self/mounts', 'utf8')
    .split('\n')
    .map((line) => line.split(' '))
    .map(([, path = '', type = '', options = '']) => ({ path, type, options }))
    .filter(({ path, type }) => type.startsWith('cgroup') && path.startsWith(CGROUP_ROOT));
}

/** Creates a cgroup with this name in every hierarchy, and returns the paths. */
function createCgroups(name: string): string[] {
  return cgroupMounts().map(({ path, type, options }) => {
    const cgroup = join(path, name);
    mkdirSync(cgroup);
    // A new cpuset on cgroup v1 accepts no processes until it has CPUs and memory nodes.
    if (type === 'cgroup' && options.split(',').includes('cpuset'))
      for (const file of ['cpuset.cpus', 'cpuset.mems'])
        writeFileSync(join(cgroup, file), readFileSync(join(path, file)));
    return cgroup;
  });
}

/** Returns a cgroup and its descendants, with children before their parents. */
function cgroupTree(path: string): string[] {
  const entries = ifExists(() => readdirSync(path, { withFileTypes: true }));
  if (entries === undefined) return [];
  return [...entries.filter((entry) => entry.isDirectory()).flatMap(({ name }) => cgroupTree(join(path, name))), path];
}

/** Returns false if the cgroup is still in use, which it can be for a moment after its last process has exited. */
function tryRemoveCgroup(path: string): boolean {
  try {
    ifExists(() => rmdirSync(path));
    return true;
  } catch (error) {
    if (errorCode(error) === 'EBUSY') return false;
    throw error;
  }
}

/** Returns the shell commands that give a host its own `/run`, `/sys` and cgroup root. */
function bootScript(hostname: string): string {
  const lines = [
    'set -e',
    `echo ${hostname} > /proc/sys/kernel/hostname`,
    // With systemd-resolved, /etc/resolv.conf is a link to a file in /run.
    'resolv=$(readlink -m /etc/resolv.conf)',
    'while mountpoint -q /run/netns; do umount --lazy /run/netns; done',
    'mount -t tmpfs -o mode=755 run /run',
    'case $resolv in /run/*) mkdir -p "$(dirname "$resolv")"; touch "$resolv";; esac',
    'umount --lazy /sys',
    'mount -t sysfs sysfs /sys',
    ...mountCgroups(cgroupMounts()),
    'mount --make-rshared /',
    'set +e',
  ];
  return `${lines.join('\n')}\n`;
}

function mountCgroups(mounts: readonly CgroupMount[]): string[] {
  if (mounts.some(({ path }) => path === CGROUP_ROOT))
    return [
      `mount -t cgroup2 cgroup2 ${CGROUP_ROOT}`,
      // On cgroup v2, a cgroup that contains processes cannot enable controllers for its children.
      `mkdir ${CGROUP_ROOT}/init`,
      `for pid in 1 $$; do echo $pid > ${CGROUP_ROOT}/init/cgroup.procs; done`,
      `for name in $(cat ${CGROUP_ROOT}/cgroup.controllers); do echo +$name > ${CGROUP_ROOT}/cgroup.subtree_control; done`,
    ];
  return [
    `mount -t tmpfs -o mode=755 cgroup ${CGROUP_ROOT}`,
    ...mounts.flatMap(({ path, type, options }) => {
      const controllers = basename(path).split(',');
      const links = controllers.length > 1 ? controllers.map((name) => `ln -s ${path} ${CGROUP_ROOT}/${name}`) : [];
      const flags = options.split(',').filter((option) => !option.startsWith('release_agent='));
      return [`mkdir ${path}`, `mount -t ${type} -o ${flags.join(',')} ${type} ${path}`, ...links];
    }),
  ];
}
