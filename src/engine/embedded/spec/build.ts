import type { OciHooks } from '../../interface/engine.ts';
import { INIT_TARGET } from '../../mount-targets/resolve.ts';
import type { Capability } from '../security/capabilities.ts';
import { maskedPaths, readonlyPaths } from '../security/paths.ts';
import type { ResolvedMount } from '../volumes/volume-record.ts';
import type { OciConfig, OciDevice, OciMount, OciProcess, OciResources, OciRlimit, OciSeccomp } from './oci.ts';
import { isSharedMount } from './propagation.ts';
import type { ResolvedUser } from './user.ts';

/** A new namespace, the host's namespace, or the existing namespace at a path. */
type Namespace = { readonly kind: 'own' | 'host' } | { readonly kind: 'joined'; readonly path: string };

/** What a container shares with the host or with another container, apart from its network and mounts. */
export interface HostAccess {
  readonly isPrivileged: boolean;
  /** `access` is a combination of `r`, `w` and `m` (mknod). */
  readonly devices: ReadonlyArray<OciDevice & { readonly access: string }>;
  readonly pid: Namespace;
  readonly uts: Namespace;
}

const OWN: Namespace = { kind: 'own' };
const ISOLATED: HostAccess = { isPrivileged: false, devices: [], pid: OWN, uts: OWN };

/** The resolved inputs for a container's `config.json`. `containers/bundle-files.ts` fills in the fields. */
export interface ContainerPlan {
  readonly id: string;
  readonly rootPath: string;
  readonly readOnlyRoot: boolean;
  readonly args: readonly string[];
  readonly env: readonly string[];
  readonly cwd: string;
  readonly tty: boolean;
  /** Height and width of the client's terminal, if the client sent them. */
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
  /** Whether the kernel supports recursive read-only mounts. */
  readonly hasRecursiveReadOnly: boolean;
  readonly cgroupsPath: string;
  readonly network: Namespace;
  readonly hostAccess?: HostAccess;
  /** `host` shares the host's IPC namespace and /dev/shm. With `none`, the container has no /dev/shm. */
  readonly ipcMode?: string | undefined;
  /** These replace the default lists. */
  readonly maskedPaths?: readonly string[] | undefined;
  readonly readonlyPaths?: readonly string[] | undefined;
  readonly hooks?: OciHooks | undefined;
  /** The size of /dev/shm. Zero selects the default. */
  readonly shmBytes?: number;
  readonly sysctls: Readonly<Record<string, string>>;
  readonly mounts: readonly ResolvedMount[];
  /** Host paths of the files that the engine generated. */
  readonly files: { readonly hosts: string; readonly hostname: string; readonly resolvConf: string };
  /** Host path of a static init binary that wraps the command. */
  readonly initPath?: string;
}

/** Docker's default size for /dev/shm. */
const SHM_BYTES = 67_108_864;

const systemMounts = (kernelAccess: 'ro' | 'rw', plan: ContainerPlan): readonly OciMount[] => [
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
  { destination: '/sys', type: 'sysfs', source: 'sysfs', options: ['nosuid', 'noexec', 'nodev', kernelAccess] },
  {
    destination: '/sys/fs/cgroup',
    type: 'cgroup',
    source: 'cgroup',
    options: [kernelAccess, 'nosuid', 'noexec', 'nodev'],
  },
  { destination: '/dev/mqueue', type: 'mqueue', source: 'mqueue', options: ['nosuid', 'noexec', 'nodev'] },
  ...shmMounts(plan),
];

function shmMounts({ ipcMode, shmBytes }: ContainerPlan): readonly OciMount[] {
  const destination = '/dev/shm';
  if (ipcMode === 'none') return [];
  if (ipcMode === 'host') return [{ destination, type: 'bind', source: destination, options: ['rbind', 'rprivate'] }];
  const options = ['nosuid', 'noexec', 'nodev', 'mode=1777', `size=${shmBytes || SHM_BYTES}`];
  return [{ destination, type: 'tmpfs', source: 'shm', options }];
}

/** Returns the bind mounts that cover image files with files from the engine. */
const fileMounts = (plan: ContainerPlan): OciMount[] => [
  ...(
    [
      ['/etc/resolv.conf', plan.files.resolvConf],
      ['/etc/hostname', plan.files.hostname],
      ['/etc/hosts', plan.files.hosts],
    ] as const
  ).map(([destination, source]) => ({
    destination,
    type: 'bind',
    source,
    options: ['rbind', 'rprivate', ...(plan.readOnlyRoot ? ['ro'] : [])],
  })),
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

/** Builds the OCI process document for a container. `runc exec` accepts the same format. */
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
  // A non-root user starts without effective capabilities. Executables with file capabilities can still gain those in
  // the bounding set.
  const effective = plan.user.uid === 0 ? plan.capabilities : [];
  const { home: _home, ...user } = plan.user;
  const [height = 0, width = 0] = plan.consoleSize ?? [];
  return {
    terminal: plan.tty,
    ...(plan.tty && height > 0 && width > 0 && { consoleSize: { height, width } }),
    user,
    args: plan.args,
    env: plan.env,
    cwd: plan.cwd,
    capabilities: { bounding: plan.capabilities, effective, permitted: effective, inheritable: [], ambient: [] },
    rlimits: plan.rlimits,
    noNewPrivileges: plan.noNewPrivileges,
    ...(plan.appArmorProfile === undefined ? {} : { apparmorProfile: plan.appArmorProfile }),
    ...(plan.oomScoreAdj === undefined ? {} : { oomScoreAdj: plan.oomScoreAdj }),
  };
}

/** Builds a container's OCI config with Docker's security defaults. The result depends only on the plan. */
export function buildConfig(plan: ContainerPlan): OciConfig {
  const { isPrivileged, devices, pid, uts } = plan.hostAccess ?? ISOLATED;
  const cgroup: Namespace = plan.cgroupVersion === 2 ? OWN : { kind: 'host' };
  const ipc: Namespace = plan.ipcMode === 'host' ? { kind: 'host' } : OWN;
  const namespaces = Object.entries({ pid, ipc, uts, mount: OWN, cgroup, network: plan.network })
    .filter(([, { kind }]) => kind !== 'host')
    .map(([type, namespace]) => ({ type, ...(namespace.kind === 'joined' && { path: namespace.path }) }));
  const deviceRules = isPrivileged
    ? [{ allow: true, access: 'rwm' }]
    : [
        ...plan.resources.devices,
        ...devices.map(({ type, major, minor, access }) => ({ allow: true, type, major, minor, access })),
      ];
  const args = plan.initPath === undefined ? plan.args : [INIT_TARGET, '--', ...plan.args];
  const overridden = new Set(plan.mounts.map((mount) => mount.target));
  // Without its own /dev underneath, symlinks in the image would decide where /dev/pts is mounted.
  overridden.delete('/dev');
  const withoutOverridden = (mounts: readonly OciMount[]) =>
    mounts.filter(({ destination }) => !overridden.has(destination));
  // Mounts are sorted with parents first, so that a mount never hides an earlier one.
  const userMounts = plan.mounts.map((mount) => userMount(mount, plan.hasRecursiveReadOnly));
  const mounts = [...withoutOverridden(fileMounts(plan)), ...userMounts].sort((a, b) => depth(a) - depth(b));
  return {
    ociVersion: '1.0.2',
    process: buildProcess({ ...plan, args }),
    root: { path: plan.rootPath, readonly: plan.readOnlyRoot },
    hostname: uts.kind === 'own' ? plan.hostname : '',
    mounts: [...withoutOverridden(systemMounts(isPrivileged ? 'rw' : 'ro', plan)), ...mounts],
    ...(plan.hooks !== undefined && { hooks: plan.hooks }),
    linux: {
      resources: { ...plan.resources, devices: deviceRules },
      ...(devices.length > 0 && { devices: devices.map(({ access: _access, ...device }) => device) }),
      cgroupsPath: plan.cgroupsPath,
      namespaces,
      ...(plan.seccomp === undefined ? {} : { seccomp: plan.seccomp }),
      sysctl: plan.sysctls,
      // By default, runc turns all mounts into slaves before it binds the sources.
      ...(plan.mounts.some(isSharedMount) && { rootfsPropagation: 'shared' }),
      maskedPaths: isPrivileged ? [] : (plan.maskedPaths ?? maskedPaths),
      readonlyPaths: isPrivileged ? [] : (plan.readonlyPaths ?? readonlyPaths),
    },
  };
}

function depth({ destination }: OciMount): number {
  return destination.split('/').length;
}
