import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { connect } from 'node:tls';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import type { ClusterStatus } from '../../../src/contract/index.ts';
import { findLab, hostPaths, type Lab, labHostAddress } from '../../../src/lab/index.ts';
import { hostNamespace } from '../../../src/lab/plan/names.ts';
import { ownerName } from '../../../src/node/index.ts';
import { findByArguments, findHelperProcesses } from '../../../src/os/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { importBusybox } from '../../support/busybox.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { keepLabLogs } from '../../support/daemon-logs.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { MountNamespace } from '../../support/mount-namespace.ts';
import { SHORT_WAIT_FLAGS } from '../../support/short-waits.ts';
import { inSoakTier, isSoak } from '../../support/tier.ts';

/** Each fault hits a manager and a worker at the same time. The other three nodes stay healthy. */
const MANAGER = 'node3';
const WORKER = 'node5';
const VICTIMS = [MANAGER, WORKER];
const HEALTHY = ['node1', 'node2', 'node4'];

/** The time within which the status must name a fault. */
const REPORT_MS = 30_000;
const SETTLE_MS = 120_000;

/** Runs the real program, unless a file in `faults` has other commands for this program and host. */
const wrapperScript = (faults: string, program: string) => `#!/bin/sh
read -r host < /proc/sys/kernel/hostname
if [ -e "${faults}/${program}-$host" ]; then . "${faults}/${program}-$host"; fi
exec /usr/sbin/${program}.real "$@"
`;

/** A lab in its own mount namespace, in which the test can break the disks and the programs of single hosts. */
class FaultLab {
  readonly name: string;
  readonly mounts: MountNamespace;
  readonly directory: string;
  readonly #hostsWithDisks = new Set<string>();
  lab!: Lab;

  private constructor(name: string, mounts: MountNamespace, directory: string) {
    this.name = name;
    this.mounts = mounts;
    this.directory = directory;
  }

  static async create(name: string): Promise<FaultLab> {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-faults-'));
    return new FaultLab(`faults-${name}-${process.pid}`, await MountNamespace.create('/usr/sbin'), directory);
  }

  async dispose(): Promise<void> {
    keepLabLogs(this.name);
    for (const host of this.#hostsWithDisks) {
      await this.command('kill', host);
      // The kernel closes the files of killed processes asynchronously, so the disk can be busy for a moment.
      await vi.waitFor(() => this.mounts.run('umount', '--recursive', this.paths(host).state), {
        timeout: 20_000,
        interval: 200,
      });
    }
    await this.command('down');
    await this.mounts.dispose();
    await rm(this.directory, { recursive: true });
  }

  async up(engine: string, managers = 3, workers = 2): Promise<void> {
    for (const program of ['runc', 'nft']) {
      const wrapper = join(this.directory, program);
      await writeFile(wrapper, wrapperScript(this.directory, program), { mode: 0o755 });
      await this.mounts.run('mv', `/usr/sbin/${program}`, `/usr/sbin/${program}.real`);
      await this.mounts.run('cp', wrapper, `/usr/sbin/${program}`);
    }
    await this.command('up', '--engine', engine, '--managers', String(managers), '--workers', String(workers));
    this.lab = await findLab(this.name);
    for (const host of engine === 'docker' ? [...HEALTHY, ...VICTIMS] : ['node1'])
      await importBusybox({ socket: this.paths(host).socket });
  }

  command(command: string, ...args: readonly string[]): Promise<string> {
    const [program = '', ...prefix] = this.mounts.nsenterPrefix;
    const ruche = [process.execPath, 'dist/ruche.mjs', 'lab', command, '--lab', this.name, ...args];
    return succeed(program, [...prefix, ...ruche], { timeoutMs: 240_000 });
  }

  paths(name: string) {
    return hostPaths(this.lab, { name });
  }

  docker(...args: readonly string[]): Promise<string> {
    return succeed('docker', ['-H', `unix://${this.paths('node1').socket}`, ...args]);
  }

  ruche(host: string, ...args: readonly string[]) {
    return run(process.execPath, ['dist/ruche.mjs', ...args, '--socket', this.paths(host).socket]);
  }

  async status(): Promise<ClusterStatus> {
    return (await apiCallOk(this.paths('node1').socket, 'GET', '/ruche/v1/status')) as ClusterStatus;
  }

  nft(name: string, rules: string): Promise<string> {
    return this.mounts.run('ip', 'netns', 'exec', hostNamespace(this.lab, { name }), 'nft', rules);
  }

  breakProgram(program: string, host: string, commands: string): Promise<void> {
    return writeFile(join(this.directory, `${program}-${host}`), commands);
  }

  repairProgram(program: string, host: string): Promise<void> {
    return rm(join(this.directory, `${program}-${host}`));
  }

  /** Moves the state of a host that is powered off to a new file system. */
  async replaceDisk(host: string): Promise<void> {
    const image = join(this.directory, `${randomUUID()}.img`);
    const { state } = this.paths(host);
    await this.mounts.run('mkfs.ext4', '-q', '-d', state, image, '400M');
    if (this.#hostsWithDisks.has(host)) await this.mounts.run('umount', '--recursive', state);
    await this.mounts.run('mount', '-o', 'loop,errors=remount-ro', image, state);
    this.#hostsWithDisks.add(host);
  }

  /** Sets the soft limit of a host's daemon. */
  async limitOpenFiles(host: string, limit: string): Promise<void> {
    const { configuration } = this.paths(host);
    const pids = await findByArguments((args) => args.includes('daemon') && args.includes(configuration));
    expect(pids).toHaveLength(1);
    await succeed('prlimit', ['--pid', String(pids[0]), `--nofile=${limit}:`]);
  }

  async dockerPid(host: string): Promise<number> {
    return Number(await readFile(join(this.paths(host).run, 'docker.pid'), 'utf8'));
  }

  /** Returns the node and the ID of each running task of a service. */
  async running(service: string): Promise<string[]> {
    const format = '{{.Node}} {{.ID}} {{.CurrentState}}';
    const rows = await this.docker('service', 'ps', '-f', 'desired-state=running', '--format', format, service);
    return rows
      .split('\n')
      .filter((row) => row.includes(' Running'))
      .map((row) => row.split(' ', 2).join(' '))
      .sort();
  }

  async createService(name: string, ...options: readonly string[]): Promise<void> {
    const flags = ['-qd', '--no-resolve-image', ...SHORT_WAIT_FLAGS.split(' '), ...options];
    await this.docker('service', 'create', '--name', name, ...flags, 'busybox', 'sleep', '9999');
  }

  waitForTasks(service: string, count: number): Promise<string[]> {
    const probe = async () => {
      const tasks = await this.running(service);
      return tasks.length === count && tasks;
    };
    return waitFor(`${service} has ${count} running tasks`, probe, SETTLE_MS);
  }

  async waitUntilHealthy(): Promise<void> {
    await expect
      .poll(() => this.status(), { timeout: SETTLE_MS, interval: 500 })
      .toMatchObject({ Health: 'healthy', Nodes: { Attention: [] }, Warnings: [] });
  }
}

interface Fault {
  readonly name: string;
  /** What `ruche status` says in the node's row. */
  readonly cause: RegExp;
  /** Set if the node repairs the fault by itself, so that the condition lasts only a few seconds. */
  readonly healsItself?: true;
  /** Set if the repair restarts the host, and its tasks with it. */
  readonly needsReboot?: true;
  /** Set if the full tier has a similar fault, here or in another file. */
  readonly isSoakOnly?: true;
  readonly inject: (lab: FaultLab, host: string) => Promise<unknown>;
  readonly repair: (lab: FaultLab, host: string) => Promise<unknown>;
}

const netdSocket = (lab: FaultLab, host: string) =>
  join(lab.paths(host).run, `${ownerName(lab.paths(host).state)}-netd.sock`);

const embeddedFaults: readonly Fault[] = [
  {
    name: 'a nearly full disk',
    isSoakOnly: true,
    cause: /disk pressure: .* almost out of space/,
    inject: async (lab, host) => {
      const { state } = lab.paths(host);
      const freeBytes = Number((await lab.mounts.run('df', '-B1', '--output=avail', state)).split('\n')[1]);
      await lab.mounts.run('fallocate', '-l', String(freeBytes - 10_000_000), join(state, 'ballast'));
    },
    repair: (lab, host) => lab.mounts.run('rm', join(lab.paths(host).state, 'ballast')),
  },
  {
    name: 'a stalled disk',
    cause: /stalled disk: a write to /,
    inject: (lab, host) => lab.mounts.run('fsfreeze', '--freeze', lab.paths(host).state),
    repair: (lab, host) => lab.mounts.run('fsfreeze', '--unfreeze', lab.paths(host).state),
  },
  {
    name: 'a runc that hangs',
    cause: /unresponsive engine: running runc/,
    inject: (lab, host) => lab.breakProgram('runc', host, `while [ -e ${lab.directory}/runc-$host ]; do sleep 1; done`),
    repair: (lab, host) => lab.repairProgram('runc', host),
  },
  {
    name: 'a runc that hangs only when it creates a container',
    isSoakOnly: true,
    // The second condition replaces the first when a start has timed out.
    cause: /(stalled task starts|unresponsive engine): (the node could not start a container|running runc)/,
    inject: (lab, host) =>
      lab.breakProgram('runc', host, `while [ "$1" != --version -a -e ${lab.directory}/runc-$host ]; do sleep 1; done`),
    repair: (lab, host) => lab.repairProgram('runc', host),
  },
  {
    name: 'a runc that fails whenever it creates a container',
    isSoakOnly: true,
    cause: /unresponsive engine: creating an empty container failed: .*no cgroups left/,
    inject: (lab, host) =>
      lab.breakProgram('runc', host, 'case " $* " in *" create "*) echo "no cgroups left" >&2; exit 1; esac'),
    repair: (lab, host) => lab.repairProgram('runc', host),
  },
  {
    name: 'a daemon that is out of file descriptors',
    cause: /no file descriptors or PIDs: /,
    inject: (lab, host) => lab.limitOpenFiles(host, '20'),
    repair: (lab, host) => lab.limitOpenFiles(host, '4096'),
  },
  {
    name: 'a failing nft',
    cause: /failing network setup: .*out of order/,
    inject: (lab, host) => lab.breakProgram('nft', host, 'echo "out of order" >&2; exit 1'),
    repair: (lab, host) => lab.repairProgram('nft', host),
  },
  {
    name: 'a netd that hangs',
    isSoakOnly: true,
    cause: /failing (service discovery|network setup): .*netd/,
    inject: async (lab, host) => {
      const pids = await findHelperProcesses('netd', netdSocket(lab, host));
      expect(pids).toHaveLength(1);
      for (const pid of pids) process.kill(pid, 'SIGSTOP');
    },
    healsItself: true,
    repair: () => Promise.resolve(),
  },
  {
    name: 'a firewall that drops VXLAN',
    cause: /unreachable data path: no other node responds/,
    inject: (lab, host) =>
      lab.nft(host, 'table inet hardening { chain in { type filter hook input priority 0; udp dport 4789 drop; }; }'),
    repair: (lab, host) => lab.nft(host, 'delete table inet hardening'),
  },
  {
    name: 'a disk that has become read-only',
    cause: /unwritable disk: cannot write to .*read-only/,
    needsReboot: true,
    inject: async (lab, host) => {
      const device = await lab.mounts.run('findmnt', '-no', 'SOURCE', lab.paths(host).state);
      await writeFile(`/sys/fs/ext4/${basename(device)}/trigger_fs_error`, 'test');
    },
    repair: async (lab, host) => {
      await lab.command('kill', host);
      await lab.replaceDisk(host);
      await lab.command('start', host);
    },
  },
];

const dockerFaults: readonly Fault[] = [
  {
    name: 'a dockerd that hangs',
    cause: /unresponsive engine: /,
    inject: async (lab, host) => process.kill(await lab.dockerPid(host), 'SIGSTOP'),
    repair: async (lab, host) => process.kill(await lab.dockerPid(host), 'SIGCONT'),
  },
  {
    name: 'a dockerd that has died',
    cause: /unresponsive engine: /,
    needsReboot: true,
    inject: async (lab, host) => process.kill(await lab.dockerPid(host), 'SIGKILL'),
    repair: async (lab, host) => {
      await lab.command('kill', host);
      await lab.command('start', host);
    },
  },
];

describe.each([
  { engine: 'embedded', faults: embeddedFaults, port: 22_100 },
  // `engine/engine-outage.test.ts` has the same faults on one node.
  ...inSoakTier([{ engine: 'docker', faults: dockerFaults, port: 22_200 }]),
])('a lab with the $engine engine', ({ engine, faults, port }) => {
  describe('contains and reports', engine === 'docker' ? requiresDockerd : {}, () => {
    let lab: FaultLab;

    beforeAll(async () => {
      lab = await FaultLab.create(engine);
      await lab.up(engine);
      for (const host of engine === 'embedded' ? VICTIMS : []) {
        await lab.command('kill', host);
        await lab.replaceDisk(host);
        await lab.command('start', host);
      }
      await lab.createService('resident', '--mode', 'global', '-p', `${port}:80`);
    });

    afterAll(() => lab.dispose());

    /** Waits until `ruche status` has named the cause for each victim. The cause need not show for both at once. */
    async function expectReported({ cause }: Fault): Promise<void> {
      const missing = new Set(VICTIMS);
      const probe = async () => {
        const { stdout, status } = await lab.ruche('node1', 'status');
        for (const row of stdout.split('\n'))
          for (const host of missing) if (row.includes(host) && cause.test(row)) missing.delete(host);
        return missing.size === 0 ? `exit code ${status}` : stdout;
      };
      await expect.poll(probe, { timeout: REPORT_MS, interval: 1_000 }).toBe('exit code 2');
    }

    test.for(faults.filter(({ isSoakOnly }) => isSoak || !isSoakOnly))('$name', async (fault) => {
      const residents = await lab.waitForTasks('resident', 5);
      await lab.waitUntilHealthy();
      const options = ['--replicas', '5', '-p', `${port + 1}:80`];
      for (const host of VICTIMS) await fault.inject(lab, host);
      try {
        // These tasks are assigned before the fault is known.
        await lab.createService('early', ...options);
        await expectReported(fault);
        if (fault.healsItself !== true) {
          await lab.createService('late', '--replicas', '5', '-p', `${port + 2}:80`);
          const nodes = (await lab.waitForTasks('late', 5)).map((task) => task.split(' ')[0]);
          expect(HEALTHY).toEqual(expect.arrayContaining(nodes));
          expect((await lab.ruche('node1', 'explain', 'late')).stdout).toMatch(fault.cause);
          const row = await lab.docker('node', 'ls', '-f', `name=${WORKER}`, '--format', '{{.EngineVersion}}');
          expect(row).toMatch(new RegExp(fault.cause.source.split(':')[0] ?? ''));
        }
        await lab.waitForTasks('early', 5);
        expect(await lab.running('resident')).toEqual(residents);
      } finally {
        for (const host of VICTIMS) await fault.repair(lab, host);
        const services = (await lab.docker('service', 'ls', '--format', '{{.Name}}')).split('\n');
        await lab.docker('service', 'rm', ...services.filter((name) => name !== 'resident'));
      }
      await lab.waitUntilHealthy();
      if (fault.needsReboot !== true) expect(await lab.running('resident')).toEqual(residents);
    });

    if (engine === 'embedded')
      test('a follower with a stalled disk, whose cluster port keeps responding', async () => {
        await lab.waitForTasks('resident', 5);
        await lab.waitUntilHealthy();
        const { state } = lab.paths(MANAGER);
        await lab.mounts.run('fsfreeze', '--freeze', state);
        try {
          await lab.docker('node', 'update', '--label-add', 'written=yes', WORKER);
          // The node's own heartbeats can use a connection that another manager has opened to this port.
          const host = labHostAddress(lab.lab, { name: MANAGER });
          const socket = connect({ host, port: 2377, rejectUnauthorized: false });
          const handshake = once(socket, 'secureConnect', { signal: AbortSignal.timeout(REPORT_MS) });
          await expect(handshake.finally(() => socket.destroy())).resolves.toEqual([]);
        } finally {
          await lab.mounts.run('fsfreeze', '--unfreeze', state);
        }
      });

    if (engine === 'embedded')
      test('a manager that restarts with a read-only disk, until it rejoins after a remount', async () => {
        await lab.waitUntilHealthy();
        const { state } = lab.paths(MANAGER);
        await lab.command('kill', MANAGER);
        await lab.mounts.run('mount', '-o', 'remount,ro', state);
        try {
          await lab.command('start', MANAGER);
          const status = async () => (await lab.ruche('node1', 'status')).stdout;
          await expect.poll(status, { timeout: REPORT_MS, interval: 1_000 }).toMatch(/node3 .* unwritable disk: /);
        } finally {
          await lab.mounts.run('mount', '-o', 'remount,rw', state);
        }
        await lab.waitUntilHealthy();
      });

    if (engine === 'embedded')
      test('no condition for a container that cannot start because of its spec', async () => {
        await lab.waitUntilHealthy();
        await lab.createService('broken', '--constraint', `node.hostname==${WORKER}`, '--workdir', '/bin/sh');
        try {
          const errors = () => lab.docker('service', 'ps', '--no-trunc', '--format', '{{.Error}}', 'broken');
          await expect.poll(errors, { timeout: REPORT_MS }).toContain('OCI runtime create failed');
          // A condition needs two failed checks, which are 4 seconds apart.
          await setTimeout(15_000);
          expect((await lab.status()).Nodes.Attention).toEqual([]);
        } finally {
          await lab.docker('service', 'rm', 'broken');
        }
      });

    if (engine === 'embedded')
      test('a manager that has lost only its link to the leader, without suggesting a new cluster', async () => {
        const { Managers } = (await lab.status()).Quorum;
        const leader = Managers.find(({ Leader }) => Leader)?.Name ?? '';
        const [cutOff = '', other = ''] = Managers.filter(({ Leader }) => !Leader).map(({ Name }) => Name);
        await lab.command('partition', leader, '/', cutOff);
        try {
          const nodeLs = async () =>
            (await run('docker', ['-H', `unix://${lab.paths(cutOff).socket}`, 'node', 'ls'])).stderr;
          await expect.poll(nodeLs, { timeout: REPORT_MS }).toContain('lost its link to the leader');
          for (const text of [await nodeLs(), (await lab.ruche(cutOff, 'status')).stdout]) {
            expect(text).toContain(`use one of these managers: ${other}`);
            expect(text).not.toContain('force-new-cluster');
          }
        } finally {
          await lab.command('heal');
        }
      });
  });
});

test('the only manager reports its stalled disk, although it cannot store the condition', async () => {
  const lab = await FaultLab.create('single');
  onTestFinished(() => lab.dispose(), 120_000);
  await lab.up('embedded', 1, 0);
  await lab.command('kill', 'node1');
  await lab.replaceDisk('node1');
  await lab.command('start', 'node1');
  await lab.waitUntilHealthy();
  const { state } = lab.paths('node1');
  await lab.mounts.run('fsfreeze', '--freeze', state);
  try {
    const status = async () => (await lab.ruche('node1', 'status')).stdout;
    await expect.poll(status, { timeout: REPORT_MS, interval: 1_000 }).toMatch(/node1 .* stalled disk: /);
  } finally {
    await lab.mounts.run('fsfreeze', '--unfreeze', state);
  }
  await lab.waitUntilHealthy();
});
