import { access, readdir, readFile, statfs } from 'node:fs/promises';
import { release } from 'node:os';
import { messageOf } from '../../base/index.ts';
import type { Finding } from '../findings.ts';
import { examineRuleKinds } from '../network/rule-kinds.ts';
import {
  appArmorFinding,
  overlayFinding,
  splitCgroupsFinding,
  unifiedCgroupsFinding,
  wireguardFinding,
} from './kernel.ts';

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
  readonly why: string;
  /** The daemon runs without it. */
  readonly isOptional?: boolean;
}

/** Below this the state directory's disk is named: images and logs fill it soon. */
const LOW_DISK_BYTES = 2 * 1024 ** 3;
/** On cgroup v2 every container's monitor takes an inotify instance. */
const ENOUGH_INOTIFY_INSTANCES = 1024;

const sbin = (name: string) => [
  `/usr/sbin/${name}`,
  `/usr/bin/${name}`,
  `/usr/local/sbin/${name}`,
  `/usr/local/bin/${name}`,
];

/** Programs that the embedded engine and the data plane start. */
export const programs: readonly Program[] = [
  { name: 'runc', files: sbin('runc'), packageName: 'runc', why: 'runs containers' },
  { name: 'conmon', files: sbin('conmon'), packageName: 'conmon', why: 'stays with each container' },
  {
    name: 'seccomp profile',
    files: ['/usr/share/containers/seccomp.json'],
    packageName: 'golang-github-containers-common',
    why: 'is what containers may ask of the kernel',
  },
  {
    name: 'catatonit',
    files: [...sbin('catatonit'), '/usr/libexec/catatonit/catatonit'],
    packageName: 'catatonit',
    why: 'is the init process of containers that ask for one',
  },
  {
    name: 'socat',
    files: sbin('socat'),
    packageName: 'socat',
    why: 'connects to the input of containers, and hears when rules are lost',
  },
  { name: 'ip', files: [...sbin('ip'), '/sbin/ip'], packageName: 'iproute2', why: 'makes network namespaces' },
  {
    name: 'nft',
    files: sbin('nft'),
    packageName: 'nftables',
    why: 'makes networks: without it there are no overlay networks, published ports hide their clients, and tasks reach nothing beyond this node',
    isOptional: true,
  },
  { name: 'conntrack', files: sbin('conntrack'), packageName: 'conntrack', why: 'ends connections to tasks that died' },
];

/** Whatever the engine: keeps a second daemon off the state directory. */
const flock: Program = {
  name: 'flock',
  files: sbin('flock'),
  packageName: 'util-linux',
  why: 'keeps two daemons off one state directory',
};

const root: Check = async ({ engine }) => {
  if (process.getuid?.() === 0) return { name: 'root', state: 'ok', detail: 'running as root' };
  const mend = 'sudo ruche daemon';
  if (engine === 'embedded') return { name: 'root', state: 'missing', detail: 'the daemon needs root', mend };
  const detail = 'without root there are no overlay networks, and published ports hide their clients';
  return { name: 'root', state: 'note', detail, mend };
};

const program =
  (wanted: Program): Check =>
  async () =>
    programFinding(wanted, await firstThere(wanted.files));

/** What is to be said of a program that was found at a path, or nowhere. */
export function programFinding({ name, packageName, why, isOptional }: Program, found: string | undefined): Finding {
  if (found !== undefined) return { name, state: 'ok', detail: found };
  const state = isOptional ? 'note' : 'missing';
  return { name, state, detail: `not found; it ${why}`, mend: `apt-get install ${packageName}` };
}

const wireguard: Check = async () => {
  const directory = `/lib/modules/${release()}`;
  const lists = ['modules.dep', 'modules.builtin'].map((name) =>
    readFile(`${directory}/${name}`, 'utf8').catch(() => ''),
  );
  const modules = (await Promise.all(lists)).join('').replaceAll(/:.*/g, '');
  const loaded = await firstThere(['/sys/module/wireguard']);
  const tool = await firstThere(sbin('wg'));
  return wireguardFinding(tool !== undefined, `${modules}${loaded ?? ''}`, await firstThere(sbin('wireguard-go')));
};

const netfilter: Check = async () =>
  process.getuid?.() === 0
    ? examineRuleKinds()
    : { name: 'netfilter', state: 'note', detail: 'not looked at: that takes root' };

const overlay: Check = async () => {
  const modules = await readFile(`/lib/modules/${release()}/modules.dep`, 'utf8').catch(() => '');
  return overlayFinding(await readFile('/proc/filesystems', 'utf8'), modules);
};

const cgroups: Check = async () => {
  const unified = await readFile('/sys/fs/cgroup/cgroup.controllers', 'utf8').catch(() => undefined);
  if (unified !== undefined) return unifiedCgroupsFinding(unified);
  return splitCgroupsFinding(await readdir('/sys/fs/cgroup').catch(() => []));
};

const seccomp: Check = async () => {
  const known = (await readFile('/proc/self/status', 'utf8')).includes('Seccomp_filters:');
  return known
    ? { name: 'seccomp', state: 'ok', detail: 'filters are supported' }
    : { name: 'seccomp', state: 'note', detail: 'no seccomp filters in this kernel: containers run without a filter' };
};

const appArmor: Check = async () => {
  const enabled = await readFile('/sys/module/apparmor/parameters/enabled', 'utf8').catch(() => 'N');
  return appArmorFinding(
    enabled.startsWith('Y'),
    await firstThere([...sbin('apparmor_parser'), '/sbin/apparmor_parser']),
  );
};

const inotify: Check = async () => {
  const limit = Number(await readFile('/proc/sys/fs/inotify/max_user_instances', 'utf8'));
  if (limit >= ENOUGH_INOTIFY_INSTANCES) return { name: 'inotify', state: 'ok', detail: `${limit} instances` };
  return {
    name: 'inotify',
    state: 'note',
    detail: `${limit} instances a user; with cgroup version 2 each container takes one`,
    mend: 'sysctl fs.inotify.max_user_instances=8192',
  };
};

const disk: Check = async ({ stateDirectory }) => {
  const there = await firstThere([stateDirectory, '/var/lib', '/']);
  const { bavail, bsize } = await statfs(there ?? '/');
  const freeBytes = bavail * bsize;
  const detail = `${(freeBytes / 1024 ** 3).toFixed(1)} GiB free for ${stateDirectory}`;
  if (freeBytes >= LOW_DISK_BYTES) return { name: 'disk', state: 'ok', detail };
  return {
    name: 'disk',
    state: 'note',
    detail,
    mend: 'free some space: a full disk refuses every change of the cluster',
  };
};

/** Without its group the daemon serves root alone; one that was asked for by name must be there. */
export function groupFinding(group: string, groups: string): Finding {
  const name = 'group';
  const isThere = groups.split('\n').some((line) => line.startsWith(`${group}:`));
  if (isThere) return { name, state: 'ok', detail: `members of ${group} may use the socket` };
  const state = group === 'ruche' ? 'note' : 'missing';
  return { name, state, detail: `no group ${group}: only root may use the socket`, mend: `groupadd --system ${group}` };
}

const group: Check = async (configuration) => groupFinding(configuration.group, await readFile('/etc/group', 'utf8'));

const dockerEngine: Check = async ({ dockerSocket }) => {
  const found = await firstThere([dockerSocket]);
  return found !== undefined
    ? { name: 'Docker Engine', state: 'ok', detail: `its socket is ${dockerSocket}` }
    : {
        name: 'Docker Engine',
        state: 'missing',
        detail: `no socket at ${dockerSocket}`,
        mend: 'start it, or set "engine": "embedded"',
      };
};

/** Looks at everything that this configuration needs of the machine. Changes nothing. */
export function examine(configuration: HostSettings): Promise<Finding[]> {
  const engine =
    configuration.engine === 'docker'
      ? [dockerEngine, wireguard]
      : [...programs.map(program), wireguard, overlay, seccomp, appArmor, inotify];
  return Promise.all(
    [root, group, program(flock), ...engine, netfilter, cgroups, disk].map((check) => lookBy(check, configuration)),
  );
}

/** One look that fails, for want of rights or of what it looks at, must not cost the others. */
export async function lookBy(check: Check, configuration: HostSettings): Promise<Finding> {
  try {
    return await check(configuration);
  } catch (error) {
    return { name: check.name, state: 'note', detail: `could not be looked at: ${messageOf(error)}` };
  }
}

async function firstThere(files: readonly string[]): Promise<string | undefined> {
  for (const file of files) {
    const there = await access(file).then(
      () => true,
      () => false,
    );
    if (there) return file;
  }
  return undefined;
}

/** Whether containers outlive a restart of their engine, by what `docker info` says; nothing where nobody answered. */
export function engineRestart(info: { readonly LiveRestoreEnabled?: boolean } | undefined): Finding {
  const name = 'engine restart';
  if (info === undefined) return { name, state: 'note', detail: 'not looked at: the daemon does not answer' };
  if (info.LiveRestoreEnabled === true)
    return { name, state: 'ok', detail: 'containers and their connections outlive it' };
  return {
    name,
    state: 'note',
    detail: 'ends all containers of this node: its tasks fail then, and start again',
    mend: 'set "live-restore": true in /etc/docker/daemon.json, then systemctl reload docker',
  };
}
