import type { ContainerSpec, Mount, TaskSpec } from '../../src/model/index.ts';

/** Part of a task template, and a script that shows its effect inside the container. */
export interface OptionEffect {
  readonly title: string;
  readonly task: TaskSpec;
  readonly script: string;
  readonly expected: string | RegExp;
  /** The first Docker Engine that has the option, and the field that the error names on an older one. */
  readonly needsDocker?: { readonly major: number; readonly field: string };
}

/** The objects on the node that the options refer to. */
export interface OptionFixtures {
  /** A shared mount that contains the file `file`, and a tmpfs at `sub` that contains the file `inner`. */
  readonly directory: string;
  readonly secretId: string;
  readonly configId: string;
}

const container = (title: string, ContainerSpec: ContainerSpec, script: string, expected: string | RegExp) => ({
  title,
  task: { ContainerSpec },
  script,
  expected,
});
const mount = (title: string, options: Mount, script: string, expected: string | RegExp) =>
  container(title, { Mounts: [options] }, script, expected);
const status = (field: string) => `awk '/^${field}:/ { $1 = ""; print }' /proc/1/status`;
const cgroup = (v1: string, v2: string) => `cd /sys/fs/cgroup; cat ${v1} 2>/dev/null || cut -d' ' -f1 ${v2}`;
const access = (path: string) => `touch ${path}/probe 2>/dev/null && echo writable || echo read-only`;

const denyMkdir = {
  defaultAction: 'SCMP_ACT_ALLOW',
  syscalls: [{ names: ['mkdir', 'mkdirat'], action: 'SCMP_ACT_ERRNO' }],
};

/** Returns the option effects, grouped into services. The options of one service do not interfere with each other. */
export function optionEffects(fixtures: OptionFixtures): Readonly<Record<string, readonly OptionEffect[]>> {
  return { process: processEffects(fixtures), mounts: mountEffects(fixtures), recent: recentEffects(fixtures) };
}

function processEffects({ secretId, configId }: OptionFixtures): readonly OptionEffect[] {
  const file = { UID: '33', GID: '34', Mode: 0o444 };
  const showFile = (path: string) => `stat -c '%u:%g %a' ${path}; cat ${path}`;
  return [
    container(
      'Command, Args and Init',
      { Command: ['sleep'], Args: ['86400'], Init: true },
      'xargs -0 </proc/1/cmdline',
      /init -- sleep 86400$/,
    ),
    container('Hostname, with a template', { Hostname: '{{.Service.Name}}-{{.Task.Slot}}' }, 'hostname', 'process-1'),
    container('Env, with a template', { Env: ['A=b=c', 'SLOT={{.Task.Slot}}'] }, 'echo $A $SLOT', 'b=c 1'),
    container('Dir', { Dir: '/work/dir' }, 'pwd', '/work/dir'),
    container('User', { User: 'nobody:wheel' }, 'id -u; id -g', '65534 10'),
    container('Groups', { Groups: ['audio', '777'] }, 'id -G | xargs -n1 | sort -nu', '10 29 777'),
    container('TTY', { TTY: true }, 'readlink /proc/1/fd/1', '/dev/pts/0'),
    container(
      'ReadOnly',
      { ReadOnly: true },
      `${access('/tmp')}; awk '$2 == "/etc/hosts" { print $4 }' /proc/mounts`,
      /^read-only ro,/,
    ),
    container(
      'Hosts, with aliases',
      { Hosts: ['192.0.2.1 one two', '2001:db8::1 six'] },
      'grep -E "one|two|six" /etc/hosts | sort',
      '192.0.2.1 one 192.0.2.1 two 2001:db8::1 six',
    ),
    container(
      'DNSConfig',
      { DNSConfig: { Nameservers: ['192.0.2.53'], Search: ['a.test', 'b.test'], Options: ['timeout:3'] } },
      'cat /etc/resolv.conf',
      /^(?=.*nameserver 192\.0\.2\.53)(?=.*search a\.test b\.test)(?=.*options.* timeout:3)/,
    ),
    container(
      'Sysctls',
      { Sysctls: { 'net.core.somaxconn': '77', 'kernel.msgmax': '7000', 'kernel.domainname': 'x.test' } },
      'sysctl -n net.core.somaxconn kernel.msgmax kernel.domainname',
      '77 7000 x.test',
    ),
    container(
      'CapabilityAdd and CapabilityDrop',
      { CapabilityAdd: ['net_admin', 'CAP_CHOWN'], CapabilityDrop: ['ALL'] },
      status('CapBnd'),
      '0000000000001001',
    ),
    container(
      'Ulimits',
      { Ulimits: [{ Name: 'nofile', Soft: 100, Hard: 200 }] },
      'grep "open files" /proc/1/limits',
      'Max open files 100 200 files',
    ),
    container('OomScoreAdj', { OomScoreAdj: 321 }, 'cat /proc/1/oom_score_adj', '321'),
    container('NoNewPrivileges', { Privileges: { NoNewPrivileges: true } }, status('NoNewPrivs'), '1'),
    container(
      'the seccomp mode unconfined',
      { Privileges: { Seccomp: { Mode: 'unconfined' } } },
      status('Seccomp'),
      '0',
    ),
    container(
      'disabled AppArmor and SELinux',
      { Privileges: { AppArmor: { Mode: 'disabled' }, SELinuxContext: { Disable: true } } },
      'grep -c -e enforce -e container_t /proc/1/attr/current 2>/dev/null | grep -v ^0 || echo unconfined',
      'unconfined',
    ),
    container(
      'Secrets',
      { Secrets: [{ SecretID: secretId, SecretName: 'key', File: { ...file, Name: 'renamed' } }] },
      showFile('/run/secrets/renamed'),
      '33:34 444 secret',
    ),
    container(
      'Configs',
      { Configs: [{ ConfigID: configId, ConfigName: 'site', File: { ...file, Name: '/etc/a/b', Mode: 0o555 } }] },
      showFile('/etc/a/b'),
      '33:34 555 config',
    ),
    {
      title: 'the CPU limit',
      task: { Resources: { Limits: { NanoCPUs: 750_000_000 } } },
      script: cgroup('cpu/cpu.cfs_quota_us', 'cpu.max'),
      expected: '75000',
    },
    {
      title: 'the memory limit',
      task: { Resources: { Limits: { MemoryBytes: 67_108_864 } } },
      script: cgroup('memory/memory.limit_in_bytes', 'memory.max'),
      expected: '67108864',
    },
    {
      title: 'the process limit',
      task: { Resources: { Limits: { Pids: 55 } } },
      script: cgroup('pids/pids.max', 'pids.max'),
      expected: '55',
    },
    {
      title: 'generic resources',
      task: {
        Resources: { Reservations: { GenericResources: [{ DiscreteResourceSpec: { Kind: 'gpu', Value: 2 } }] } },
      },
      script: 'echo $DOCKER_RESOURCE_GPU | tr , "\\n" | sort',
      expected: 'a b',
    },
  ];
}

function mountEffects({ directory }: OptionFixtures): readonly OptionEffect[] {
  const bind = (Target: string, options: Mount = {}): Mount => ({
    Type: 'bind',
    Source: directory,
    Target,
    ...options,
  });
  const volume = (Target: string, options: Mount = {}): Mount => ({ Type: 'volume', Target, ...options });
  const DriverConfig = { Name: 'local', Options: { type: 'none', o: 'bind', device: directory } };
  return [
    container('OpenStdin', { OpenStdin: true }, 'readlink /proc/1/fd/0', /^(pipe|socket):/),
    container(
      'a custom seccomp profile',
      { Privileges: { Seccomp: { Mode: 'custom', Profile: btoa(JSON.stringify(denyMkdir)) } } },
      'mkdir /tmp/x 2>&1',
      /Operation not permitted/,
    ),
    mount('a bind mount', bind('/bind'), `cat /bind/file /bind/sub/inner; ${access('/bind')}`, 'file inner writable'),
    mount('a read-only bind mount', bind('/ro', { ReadOnly: true }), access('/ro'), 'read-only'),
    mount(
      'a non-recursive bind mount',
      bind('/flat', { BindOptions: { NonRecursive: true } }),
      'cat /flat/file; ls /flat/sub',
      'file',
    ),
    mount(
      'a volume that is populated from the image',
      volume('/usr/bin', { Source: 'copied' }),
      'ls /usr/bin; grep -c " /usr/bin " /proc/mounts',
      'env 1',
    ),
    mount('NoCopy', volume('/usr', { VolumeOptions: { NoCopy: true } }), 'ls /usr', 'bin'),
    mount('a read-only volume', volume('/volume', { Source: 'fixed', ReadOnly: true }), access('/volume'), 'read-only'),
    mount(
      'volume driver options',
      volume('/device', { Source: 'device', VolumeOptions: { DriverConfig } }),
      'cat /device/file',
      'file',
    ),
    mount(
      'a tmpfs with a size and a mode',
      { Type: 'tmpfs', Target: '/memory', TmpfsOptions: { SizeBytes: 1_048_576, Mode: 0o750 } },
      'stat -c %a /memory; grep " /memory " /proc/mounts',
      /^750 tmpfs .*noexec.*size=1024k/,
    ),
  ];
}

/** Options that API 1.42 and later added. */
function recentEffects({ directory }: OptionFixtures): readonly OptionEffect[] {
  const bind = (Target: string, BindOptions: NonNullable<Mount['BindOptions']>, Source = directory): Mount => ({
    Type: 'bind',
    Source,
    Target,
    ReadOnly: true,
    BindOptions,
  });
  const Healthcheck = { Test: ['CMD', 'touch', '/checked'], Interval: 3600e9, StartPeriod: 3600e9, StartInterval: 1e8 };
  return [
    {
      ...mount(
        'CreateMountpoint',
        bind('/new', { CreateMountpoint: true }, `${directory}/new`),
        'stat -c %F /new',
        'directory',
      ),
    },
    {
      ...mount(
        'ReadOnlyNonRecursive',
        bind('/top', { ReadOnlyNonRecursive: true }),
        `${access('/top')}; ${access('/top/sub')}`,
        'read-only writable',
      ),
      needsDocker: { major: 25, field: 'ReadOnlyNonRecursive' },
    },
    {
      ...mount(
        'ReadOnlyForceRecursive',
        bind('/all', { ReadOnlyForceRecursive: true }),
        access('/all/sub'),
        'read-only',
      ),
      needsDocker: { major: 25, field: 'ReadOnlyForceRecursive' },
    },
    {
      ...mount(
        'tmpfs options',
        { Type: 'tmpfs', Target: '/exec', TmpfsOptions: { Options: [['exec']] } },
        'cp /bin/busybox /exec/echo; /exec/echo ran',
        'ran',
      ),
      needsDocker: { major: 27, field: 'TmpfsOptions.Options' },
    },
    {
      ...container('StartInterval', { Healthcheck }, 'ls /checked', '/checked'),
      needsDocker: { major: 25, field: 'StartInterval' },
    },
  ];
}

/** Merges task templates. Lists are concatenated, and a later scalar wins. */
export function mergeTasks(...tasks: readonly TaskSpec[]): TaskSpec {
  const merge = (a: unknown, b: unknown): unknown => {
    if (Array.isArray(a) && Array.isArray(b)) return [...a, ...b];
    if (typeof a !== 'object' || a === null || typeof b !== 'object' || b === null) return b;
    const merged: Record<string, unknown> = { ...a };
    for (const [key, value] of Object.entries(b)) merged[key] = merge(merged[key], value);
    return merged;
  };
  return tasks.reduce<unknown>(merge, {}) as TaskSpec; // Merging keeps the shape.
}
