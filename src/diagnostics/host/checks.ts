import { existsSync } from 'node:fs';
import { readdir, readFile, statfs } from 'node:fs/promises';
import { release } from 'node:os';
import { messageOf } from '../../base/index.ts';
import { COMMAND } from '../../model/index.ts';
import {
  defectOf,
  exec,
  findProgram,
  findRunc,
  findUserNamespaceObstacle,
  inspectProgram,
  localProgramHost,
  PROGRAM_REQUIREMENTS,
  type ProgramHost,
  type ProgramName,
  readIfExists,
  readScript,
} from '../../os/index.ts';
import type { Finding } from '../findings.ts';
import { runOnHost } from '../network/inspect.ts';
import { checkNftFeatures } from '../network/nft-features.ts';
import { checkSocketDestroy } from '../network/socket-destroy.ts';
import {
  appArmorFinding,
  cgroupV1Finding,
  cgroupV2Finding,
  checkBtrfs,
  overlayFinding,
  selinuxFinding,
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

/** The check warns below this much free space, because images and logs will soon fill the disk. */
const LOW_DISK_BYTES = 2 * 1024 ** 3;
/** On cgroup v2, the monitor process of each container uses one inotify instance. */
const MIN_INOTIFY_INSTANCES = 1024;

const NETWORK_PROGRAMS: readonly ProgramName[] = ['nft', 'conntrack'];
const EMBEDDED_PROGRAMS: readonly ProgramName[] = ['conmon', 'seccomp profile', 'catatonit', 'ip', ...NETWORK_PROGRAMS];
/** Both engines use these. Only managers run restic, but any node may be promoted. */
const FEATURE_PROGRAMS: readonly ProgramName[] = ['haproxy', 'perl', 'keepalived', 'restic', 'rsync'];

const root: Check = async ({ engine }) => {
  if (process.getuid?.() === 0) return { name: 'root', state: 'ok', detail: 'running as root' };
  const fix = `sudo ${COMMAND.daemon}`;
  if (engine === 'embedded')
    return { name: 'root', state: 'missing', detail: 'the embedded engine requires root', fix };
  const detail =
    'not running as root; overlay networks are unavailable, and published ports do not preserve client addresses';
  return { name: 'root', state: 'note', detail, fix };
};

const program =
  (name: ProgramName): Check =>
  () =>
    checkProgram(name, { ...localProgramHost(), run: runOnHost });

/** Checks a program against its requirement. A problem with an optional program is only a note. */
export async function checkProgram(name: ProgramName, host: ProgramHost): Promise<Finding> {
  const found = await inspectProgram(name, host);
  if (found.kind === 'usable') return describeUsable(name, found.path, found.version);
  const state = PROGRAM_REQUIREMENTS[name].isOptional ? 'note' : 'missing';
  return { name, state, detail: found.detail, fix: found.fix, ...(found.kind === 'too-old' && { isOutdated: true }) };
}

function describeUsable(name: ProgramName, path: string, version: string | undefined): Finding {
  if (version === undefined) return { name, state: 'ok', detail: path };
  const defect = defectOf(name, version);
  if (defect === undefined) return { name, state: 'ok', detail: `${path}, version ${version}` };
  return { name, state: 'note', detail: `with version ${version}, ${defect.effect}`, fix: defect.fix, hasDefect: true };
}

/** Returns the findings of `checkHost` about programs and kernel features that are too old, without its other checks. */
export async function findOutdated(): Promise<Finding[]> {
  const host = localProgramHost();
  const versioned = [...EMBEDDED_PROGRAMS, ...FEATURE_PROGRAMS].filter(
    (name) => PROGRAM_REQUIREMENTS[name].oldestVersion,
  );
  const findings = await Promise.all(versioned.map((name) => checkProgram(name, host)));
  if (process.getuid?.() === 0 && host.find('nft') !== undefined) findings.push(await checkNftFeatures());
  return findings.filter(({ isOutdated }) => isOutdated);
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
  const found = wireguardFinding(
    findProgram('wg') !== undefined,
    `${modules}${loaded ?? ''}`,
    findProgram('wireguard-go'),
  );
  if (found.state !== 'ok' || process.getuid?.() !== 0) return found;
  const { stdout } = await exec('sh', ['-s'], { input: readScript('detect-wireguard.sh') });
  if (stdout.trim() === 'yes') return found;
  const detail =
    'installed, but a device with a key cannot be set up; this node cannot run tasks on encrypted networks';
  return {
    ...found,
    state: 'note',
    detail,
    fix: `enable IPv6, and look for denials of wg in: ${COMMAND.journalctlKernel}`,
  };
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
  return appArmorFinding(enabled.startsWith('Y'), findProgram('apparmor_parser'));
};

const selinux: Check = async () => selinuxFinding(await readIfExists('/sys/fs/selinux/enforce'));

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
  const engine =
    configuration.engine === 'docker'
      ? [dockerEngine, dockerRunc, ...NETWORK_PROGRAMS.map(program), wireguard]
      : [
          runc,
          ...EMBEDDED_PROGRAMS.map(program),
          wireguard,
          overlay,
          checkBtrfs,
          seccomp,
          appArmor,
          userNamespaces,
          inotify,
        ];
  return Promise.all(
    [root, group, ...engine, ...FEATURE_PROGRAMS.map(program), selinux, netfilter, connectionResets, cgroups, disk].map(
      (check) => runCheck(check, configuration),
    ),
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
    fix: `set "live-restore": true in /etc/docker/daemon.json, then run: ${COMMAND.systemctlReload} docker`,
  };
}
