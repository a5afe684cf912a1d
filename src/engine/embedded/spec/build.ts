import type { Capability } from '../security/capabilities.ts';
import { maskedPaths, readonlyPaths } from '../security/paths.ts';
import type { ResolvedMount } from '../volumes/volume-record.ts';
import type { OciConfig, OciMount, OciProcess, OciResources, OciRlimit, OciSeccomp } from './oci.ts';
import type { ResolvedUser } from './user.ts';

/** Everything that decides a container's `config.json`, resolved; see `containers/bundle-files.ts` for where each comes from. */
export interface ContainerPlan {
  readonly id: string;
  readonly rootPath: string;
  readonly readOnlyRoot: boolean;
  readonly args: readonly string[];
  readonly env: readonly string[];
  readonly cwd: string;
  readonly tty: boolean;
  /** Height and width of the client's terminal, where it said so. */
  readonly consoleSize?: readonly number[];
  readonly user: ResolvedUser;
  readonly hostname: string;
  readonly capabilities: readonly Capability[];
  readonly noNewPrivileges: boolean;
  readonly seccomp?: OciSeccomp;
  readonly appArmorProfile?: string;
  readonly rlimits: readonly OciRlimit[];
  readonly oomScoreAdj: number;
  readonly resources: OciResources;
  readonly cgroupVersion: 1 | 2;
  /** The kernel makes what is mounted below a mount read-only with it. */
  readonly hasRecursiveReadOnly: boolean;
  readonly cgroupsPath: string;
  readonly network: { readonly kind: 'own' | 'host' } | { readonly kind: 'joined'; readonly path: string };
  readonly sysctls: Readonly<Record<string, string>>;
  readonly mounts: readonly ResolvedMount[];
  /** Host paths of the files that the engine wrote. */
  readonly files: { readonly hosts: string; readonly hostname: string; readonly resolvConf: string };
  /** Host path of a static init that is put in front of the command. */
  readonly initPath?: string;
}

const INIT_TARGET = '/sbin/docker-init';
/** Docker's size of /dev/shm. */
const SHM_BYTES = 67_108_864;

const systemMounts: readonly OciMount[] = [
  { destination: '/proc', type: 'proc', source: 'proc', options: ['nosuid', 'noexec', 'nodev'] },
  {
    destination: '/dev',
    type: 'tmpfs',
    source: 'tmpfs',
    options: ['nosuid', 'strictatime', 'mode=755', 'size=65536k'],
  },
  {
    destination: '/dev/pts',
    type: 'devpts',
    source: 'devpts',
    options: ['nosuid', 'noexec', 'newinstance', 'ptmxmode=0666', 'mode=0620', 'gid=5'],
  },
  { destination: '/sys', type: 'sysfs', source: 'sysfs', options: ['nosuid', 'noexec', 'nodev', 'ro'] },
  { destination: '/sys/fs/cgroup', type: 'cgroup', source: 'cgroup', options: ['ro', 'nosuid', 'noexec', 'nodev'] },
  { destination: '/dev/mqueue', type: 'mqueue', source: 'mqueue', options: ['nosuid', 'noexec', 'nodev'] },
  {
    destination: '/dev/shm',
    type: 'tmpfs',
    source: 'shm',
    options: ['nosuid', 'noexec', 'nodev', 'mode=1777', `size=${SHM_BYTES}`],
  },
];

/** Files that the engine lays over those of the image. */
const fileMounts = (plan: ContainerPlan): OciMount[] => [
  ...(
    [
      ['/etc/resolv.conf', plan.files.resolvConf],
      ['/etc/hostname', plan.files.hostname],
      ['/etc/hosts', plan.files.hosts],
    ] as const
  ).map(([destination, source]) => ({ destination, type: 'bind', source, options: ['rbind', 'rprivate'] })),
  ...(plan.initPath === undefined
    ? []
    : [{ destination: INIT_TARGET, type: 'bind', source: plan.initPath, options: ['bind', 'ro', 'rprivate'] }]),
];

function userMount(mount: ResolvedMount, hasRecursiveReadOnly: boolean): OciMount {
  if (mount.kind === 'tmpfs')
    return { destination: mount.target, type: 'tmpfs', source: 'tmpfs', options: mount.options };
  const isShallow = mount.shallowReadOnly || !hasRecursiveReadOnly;
  const readOnly = mount.readOnly ? (isShallow ? ['ro'] : ['ro', 'rro']) : ['rw'];
  return {
    destination: mount.target,
    type: 'bind',
    source: mount.source,
    options: [mount.recursive ? 'rbind' : 'bind', ...readOnly, mount.propagation],
  };
}

/** The process of a container; `runc exec` takes the same document. */
export function buildProcess(
  plan: Pick<
    ContainerPlan,
    | 'args'
    | 'env'
    | 'cwd'
    | 'tty'
    | 'consoleSize'
    | 'user'
    | 'capabilities'
    | 'noNewPrivileges'
    | 'appArmorProfile'
    | 'rlimits'
  > & { readonly oomScoreAdj?: number },
): OciProcess {
  // A user other than root starts with no capability in force; programs with file capabilities get theirs up to the bounding set.
  const inForce = plan.user.uid === 0 ? plan.capabilities : [];
  const { home: _home, ...user } = plan.user;
  const [height = 0, width = 0] = plan.consoleSize ?? [];
  return {
    terminal: plan.tty,
    ...(plan.tty && height > 0 && width > 0 && { consoleSize: { height, width } }),
    user,
    args: plan.args,
    env: plan.env,
    cwd: plan.cwd,
    capabilities: { bounding: plan.capabilities, effective: inForce, permitted: inForce, inheritable: [], ambient: [] },
    rlimits: plan.rlimits,
    noNewPrivileges: plan.noNewPrivileges,
    ...(plan.appArmorProfile === undefined ? {} : { apparmorProfile: plan.appArmorProfile }),
    ...(plan.oomScoreAdj === undefined ? {} : { oomScoreAdj: plan.oomScoreAdj }),
  };
}

/** The OCI document of a container with Docker's security defaults. Pure: the same plan gives the same text. */
export function buildConfig(plan: ContainerPlan): OciConfig {
  const network =
    plan.network.kind === 'host'
      ? []
      : [{ type: 'network', ...(plan.network.kind === 'joined' ? { path: plan.network.path } : {}) }];
  const kinds = ['pid', 'ipc', 'uts', 'mount', ...(plan.cgroupVersion === 2 ? ['cgroup'] : [])];
  const args = plan.initPath === undefined ? plan.args : [INIT_TARGET, '--', ...plan.args];
  const overridden = new Set(plan.mounts.map((mount) => mount.target));
  const own = (mounts: readonly OciMount[]) => mounts.filter(({ destination }) => !overridden.has(destination));
  // Parents before children, so that a mount never hides one made before it.
  const asked = plan.mounts.map((mount) => userMount(mount, plan.hasRecursiveReadOnly));
  const mounts = [...own(fileMounts(plan)), ...asked].sort((a, b) => depth(a) - depth(b));
  return {
    ociVersion: '1.0.2',
    process: buildProcess({ ...plan, args }),
    root: { path: plan.rootPath, readonly: plan.readOnlyRoot },
    hostname: plan.hostname,
    mounts: [...own(systemMounts), ...mounts],
    linux: {
      resources: plan.resources,
      cgroupsPath: plan.cgroupsPath,
      namespaces: [...kinds.map((type) => ({ type })), ...network],
      ...(plan.seccomp === undefined ? {} : { seccomp: plan.seccomp }),
      sysctl: plan.sysctls,
      maskedPaths,
      readonlyPaths,
    },
  };
}

function depth({ destination }: OciMount): number {
  return destination.split('/').length;
}
