import { existsSync } from 'node:fs';
import { readdir, readFile, statfs } from 'node:fs/promises';
import { release } from 'node:os';
import { messageOf } from '../../base/index.ts';
import { findRunc, findUserNamespaceObstacle } from '../../os/index.ts';
import type { Finding } from '../findings.ts';
import { type Run, runOnHost } from '../network/inspect.ts';
import { checkNftFeatures } from '../network/nft-features.ts';
import { checkSocketDestroy } from '../network/socket-destroy.ts';
import {
  appArmorFinding,
  btrfsFinding,
  cgroupV1Finding,
  cgroupV2Finding,
  overlayFinding,
  wireguardFinding,
} from './kernel.ts';
import { checkDockerRunc, checkEmbeddedRunc } from './runc.ts';

/** The daemon settings that determine what the host must provide. */
interface HostSettings {
  readonly engine: 'embedded' | 'docker';
  readonly dockerSocket: string;
  readonly stateDirectory: string;
  readonly group: string;
}

type Check = (configuration: HostSettings) => Promise<Finding>;

interface Program {
  readonly name: string;
  readonly files: readonly string[];
  readonly packageName: string;
  readonly purpose: string;
  /** True if the daemon can run without it. */
  readonly isOptional?: boolean;
  /** Set for the programs whose failure gives the node a condition. The check runs them with this option. */
  readonly versionOption?: string;
}

/** The check warns below this much free space, because images and logs will soon fill the disk. */
const LOW_DISK_BYTES = 2 * 1024 ** 3;
/** On cgroup v2, the monitor process of each container uses one inotify instance. */
const MIN_INOTIFY_INSTANCES = 1024;

const binaryPaths = (name: string) =>
  ['/usr/sbin', '/usr/bin', '/usr/local/sbin', '/usr/local/bin'].map((directory) => `${directory}/${name}`);

/** The programs and files that the embedded engine and the data plane need. */
export const programs: readonly Program[] = [
  {
    name: 'conmon',
    files: binaryPaths('conmon'),
    packageName: 'conmon',
    purpose: 'required to monitor containers',
    versionOption: '--version',
  },
  {
    name: 'seccomp profile',
    files: ['/usr/share/containers/seccomp.json'],
    packageName: 'golang-github-containers-common',
    purpose: 'required to restrict the system calls of containers',
  },
  {
    name: 'catatonit',
    files: [...binaryPaths('catatonit'), '/usr/libexec/catatonit/catatonit'],
    packageName: 'catatonit',
    purpose: 'required for containers that use --init',
  },
  {
    name: 'ip',
    files: [...binaryPaths('ip'), '/sbin/ip'],
    packageName: 'iproute2',
    purpose: 'required to create network namespaces',
    versionOption: '-V',
  },
  {
    name: 'nft',
    files: binaryPaths('nft'),
    packageName: 'nftables',
    purpose: 'required for overlay networks, published ports and outbound traffic',
    versionOption: '--version',
  },
  {
    name: 'conntrack',
    files: binaryPaths('conntrack'),
    packageName: 'conntrack',
    purpose: 'required to clear connections to stopped tasks',
  },
];

/** Both engines need HAProxy on an ingress node. */
const haproxy: Program = {
  name: 'haproxy',
  files: binaryPaths('haproxy'),
  packageName: 'haproxy',
  purpose: 'without it, this node cannot serve HTTP routes',
  isOptional: true,
};

const perl: Program = {
  name: 'perl',
  files: binaryPaths('perl'),
  packageName: 'perl-base',
  purpose: 'without it, the health URL of the HTTP proxy and the floating address do not work on this node',
  isOptional: true,
};

const keepalived: Program = {
  name: 'keepalived',
  files: binaryPaths('keepalived'),
  packageName: 'keepalived',
  purpose: 'without it, this node cannot hold a floating address',
  isOptional: true,
};

/** Only managers run restic, but any node may be promoted. */
const restic: Program = {
  name: 'restic',
  files: binaryPaths('restic'),
  packageName: 'restic',
  purpose: 'without it, this node cannot back up or restore volumes as a manager',
  isOptional: true,
};

const rsync: Program = {
  name: 'rsync',
  files: binaryPaths('rsync'),
  packageName: 'rsync',
  purpose: 'without it, volumes cannot move to or from this node',
  isOptional: true,
};

const root: Check = async ({ engine }) => {
  if (process.getuid?.() === 0) return { name: 'root', state: 'ok', detail: 'running as root' };
  const fix = 'sudo ruche daemon';
  if (engine === 'embedded')
    return { name: 'root', state: 'missing', detail: 'the embedded engine requires root', fix };
  const detail =
    'not running as root; overlay networks are unavailable, and published ports do not preserve client addresses';
  return { name: 'root', state: 'note', detail, fix };
};

const program =
  (required: Program): Check =>
  () =>
    checkProgram(required, firstExisting(required.files), runOnHost);

/** Like `programFinding`, but it also reports a program that is installed and fails or hangs. */
export async function checkProgram(required: Program, found: string | undefined, run: Run): Promise<Finding> {
  const { name, packageName, versionOption } = required;
  try {
    if (found !== undefined && versionOption !== undefined) await run([found, versionOption]);
  } catch (error) {
    const fix = `check the kernel log, and reinstall the program: apt-get install --reinstall ${packageName}`;
    return { name, state: 'missing', detail: messageOf(error), fix };
  }
  return programFinding(required, found);
}

/** Returns the finding for a program. `found` is its path, or `undefined` if it is not installed. */
export function programFinding(
  { name, packageName, purpose, isOptional }: Program,
  found: string | undefined,
): Finding {
  if (found !== undefined) return { name, state: 'ok', detail: found };
  const state = isOptional ? 'note' : 'missing';
  return { name, state, detail: `not found; ${purpose}`, fix: `apt-get install ${packageName}` };
}

const runc: Check = async () => checkEmbeddedRunc(await findRunc(), runOnHost);

const userNamespaces: Check = async ({ stateDirectory }) => {
  const name = 'user namespaces';
  const obstacle = await findUserNamespaceObstacle(stateDirectory);
  if (obstacle === undefined) return { name, state: 'ok', detail: 'available' };
  const detail = `root in a task is root on this node, because ${obstacle}`;
  return { name, state: 'note', detail, fix: 'remove the cause, and then restart Ruche and the services' };
};

const wireguard: Check = async () => {
  const directory = `/lib/modules/${release()}`;
  const lists = ['modules.dep', 'modules.builtin'].map((name) =>
    readFile(`${directory}/${name}`, 'utf8').catch(() => ''),
  );
  const modules = (await Promise.all(lists)).join('').replaceAll(/:.*/g, '');
  const loaded = firstExisting(['/sys/module/wireguard']);
  const tool = firstExisting(binaryPaths('wg'));
  return wireguardFinding(tool !== undefined, `${modules}${loaded ?? ''}`, firstExisting(binaryPaths('wireguard-go')));
};

const netfilter: Check = async () =>
  process.getuid?.() === 0
    ? checkNftFeatures()
    : { name: 'netfilter', state: 'note', detail: 'not checked: requires root' };

const connectionResets: Check = async () =>
  process.getuid?.() === 0
    ? checkSocketDestroy()
    : { name: 'connection resets', state: 'note', detail: 'not checked: requires root' };

const overlay: Check = async () => {
  const modules = await readFile(`/lib/modules/${release()}/modules.dep`, 'utf8').catch(() => '');
  return overlayFinding(await readFile('/proc/filesystems', 'utf8'), modules);
};

const btrfs: Check = async () =>
  btrfsFinding({
    filesystems: await readFile('/proc/filesystems', 'utf8'),
    modules: await readFile(`/lib/modules/${release()}/modules.dep`, 'utf8').catch(() => ''),
    hasTools: firstExisting([...binaryPaths('btrfs'), '/bin/btrfs']) !== undefined,
    hasLoopDevices: existsSync('/dev/loop-control'),
  });

const cgroups: Check = async () => {
  const unified = await readFile('/sys/fs/cgroup/cgroup.controllers', 'utf8').catch(() => undefined);
  if (unified !== undefined) return cgroupV2Finding(unified);
  return cgroupV1Finding(await readdir('/sys/fs/cgroup').catch(() => []));
};

const seccomp: Check = async () => {
  const isSupported = (await readFile('/proc/self/status', 'utf8')).includes('Seccomp_filters:');
  return isSupported
    ? { name: 'seccomp', state: 'ok', detail: 'filters are supported' }
    : {
        name: 'seccomp',
        state: 'note',
        detail: 'this kernel does not support seccomp filters; containers run without system call filtering',
      };
};

const appArmor: Check = async () => {
  const enabled = await readFile('/sys/module/apparmor/parameters/enabled', 'utf8').catch(() => 'N');
  return appArmorFinding(
    enabled.startsWith('Y'),
    firstExisting([...binaryPaths('apparmor_parser'), '/sbin/apparmor_parser']),
  );
};

const inotify: Check = async () => {
  const limit = Number(await readFile('/proc/sys/fs/inotify/max_user_instances', 'utf8'));
  if (limit >= MIN_INOTIFY_INSTANCES) return { name: 'inotify', state: 'ok', detail: `${limit} instances` };
  return {
    name: 'inotify',
    state: 'note',
    detail: `limited to ${limit} instances per user; on cgroup v2, each container uses one`,
    fix: 'sysctl fs.inotify.max_user_instances=8192',
  };
};

const disk: Check = async ({ stateDirectory }) => {
  const existingPath = firstExisting([stateDirectory, '/var/lib', '/']);
  const { bavail, bsize } = await statfs(existingPath ?? '/');
  const freeBytes = bavail * bsize;
  const detail = `${(freeBytes / 1024 ** 3).toFixed(1)} GiB free for ${stateDirectory}`;
  if (freeBytes >= LOW_DISK_BYTES) return { name: 'disk', state: 'ok', detail };
  return {
    name: 'disk',
    state: 'note',
    detail,
    fix: 'free up disk space; the cluster cannot accept changes when the disk is full',
  };
};

/** Checks that the socket's group exists. Only the default group may be missing, which limits the socket to root. */
export function groupFinding(group: string, groups: string): Finding {
  const name = 'group';
  const exists = groups.split('\n').some((line) => line.startsWith(`${group}:`));
  if (exists) return { name, state: 'ok', detail: `members of group ${group} can use the API socket` };
  const state = group === 'ruche' ? 'note' : 'missing';
  return {
    name,
    state,
    detail: `group ${group} does not exist; only root can use the API socket`,
    fix: `groupadd --system ${group}`,
  };
}

const group: Check = async (configuration) => groupFinding(configuration.group, await readFile('/etc/group', 'utf8'));

const dockerEngine: Check = async ({ dockerSocket }) => {
  const found = firstExisting([dockerSocket]);
  return found !== undefined
    ? { name: 'Docker Engine', state: 'ok', detail: `socket found at ${dockerSocket}` }
    : {
        name: 'Docker Engine',
        state: 'missing',
        detail: `socket not found at ${dockerSocket}`,
        fix: 'start the Docker Engine, or set "engine": "embedded" in the configuration',
      };
};

/**
 * Checks that the host provides everything that the configuration needs. The checks change nothing.
 *
 * @param readDockerVersion Returns the Docker Engine's response to `GET /version`.
 */
export function checkHost(configuration: HostSettings, readDockerVersion: () => Promise<unknown>): Promise<Finding[]> {
  const dockerRunc: Check = () => checkDockerRunc(readDockerVersion);
  const networkPrograms = programs.filter(({ name }) => ['nft', 'conntrack'].includes(name));
  const engine =
    configuration.engine === 'docker'
      ? [dockerEngine, dockerRunc, ...networkPrograms.map(program), wireguard]
      : [runc, ...programs.map(program), wireguard, overlay, btrfs, seccomp, appArmor, userNamespaces, inotify];
  return Promise.all(
    [
      root,
      group,
      ...engine,
      program(haproxy),
      program(perl),
      program(keepalived),
      program(restic),
      program(rsync),
      netfilter,
      connectionResets,
      cgroups,
      disk,
    ].map((check) => runCheck(check, configuration)),
  );
}

/** Runs a check and reports any error as a note, so that one failure does not prevent the other checks. */
export async function runCheck(check: Check, configuration: HostSettings): Promise<Finding> {
  try {
    return await check(configuration);
  } catch (error) {
    return { name: check.name, state: 'note', detail: `check failed: ${messageOf(error)}` };
  }
}

function firstExisting(files: readonly string[]): string | undefined {
  return files.find((file) => existsSync(file));
}

/**
 * Checks whether containers survive a restart of the Docker Engine. `info` is the result of `docker info`, or
 * `undefined` if the daemon did not respond.
 */
export function engineRestartFinding(info: { readonly LiveRestoreEnabled?: boolean } | undefined): Finding {
  const name = 'engine restart';
  if (info === undefined) return { name, state: 'note', detail: 'not checked: the daemon is not responding' };
  if (info.LiveRestoreEnabled === true)
    return { name, state: 'ok', detail: 'containers and their connections survive an engine restart' };
  return {
    name,
    state: 'note',
    detail: 'restarting the engine stops all containers on this node; their tasks fail and are restarted',
    fix: 'set "live-restore": true in /etc/docker/daemon.json, then run: systemctl reload docker',
  };
}
