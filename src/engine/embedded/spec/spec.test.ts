import { describe, expect, test } from 'vitest';
import { parseSignal } from '../../../os/index.ts';
import type { ContainerCreate } from '../../interface/container.ts';
import { commandLine } from '../containers/create.ts';
import { parseTimeNs } from '../logs/reader.ts';
import { defaultCapabilities } from '../security/capabilities.ts';
import { buildConfig, type ContainerPlan } from './build.ts';
import { inspectEnvironment, mergeEnvironment } from './environment.ts';
import { hasRecursiveReadOnly, mountRequests, validateRecursiveReadOnly } from './mounts.ts';
import { networkFiles } from './network-files.ts';
import { encodeOci } from './oci.ts';
import { resolveResources, resolveSysctls } from './resources.ts';
import { rejectUnsupported } from './unsupported.ts';
import { resolveUser } from './user.ts';

const plan: ContainerPlan = {
  id: 'c1',
  rootPath: '/b/merged',
  readOnlyRoot: false,
  args: ['sleep', '1'],
  env: ['PATH=/bin'],
  cwd: '/',
  tty: false,
  user: { uid: 0, gid: 0, additionalGids: [0], home: '/root' },
  hostname: 'c1',
  capabilities: defaultCapabilities,
  noNewPrivileges: false,
  rlimits: [{ type: 'RLIMIT_NOFILE', soft: 1n, hard: 2n ** 64n - 1n }],
  oomScoreAdj: 0,
  resources: { devices: [] },
  cgroupVersion: 1,
  hasRecursiveReadOnly: true,
  cgroupsPath: '/ruche/c1',
  network: { kind: 'joined', path: '/run/netns/t1' },
  sysctls: {},
  mounts: [],
  files: { hosts: '/b/files/hosts', hostname: '/b/files/hostname', resolvConf: '/b/files/resolv.conf' },
};

describe('config.json', () => {
  test('matches the snapshot for a default container', () => {
    expect(JSON.parse(encodeOci(buildConfig(plan)))).toMatchSnapshot();
  });

  test('writes 64-bit numbers without losing precision', () => {
    expect(encodeOci(buildConfig(plan))).toContain('"hard":18446744073709551615');
  });

  test('gives a non-root user no effective capabilities', () => {
    const { capabilities } = buildConfig({ ...plan, user: { uid: 5, gid: 5, additionalGids: [], home: '/' } }).process;
    expect(capabilities).toEqual({
      bounding: defaultCapabilities,
      effective: [],
      permitted: [],
      inheritable: [],
      ambient: [],
    });
  });

  test('uses a private, joined or host network namespace, and adds a cgroup namespace with cgroup v2', () => {
    const types = (changes: Partial<ContainerPlan>): string[] =>
      buildConfig({ ...plan, ...changes }).linux.namespaces.map(({ type, path }) =>
        path === undefined ? type : `${type}=${path}`,
      );
    expect(types({})).toEqual(['pid', 'ipc', 'uts', 'mount', 'network=/run/netns/t1']);
    expect(types({ network: { kind: 'host' } })).toEqual(['pid', 'ipc', 'uts', 'mount']);
    expect(types({ network: { kind: 'own' }, cgroupVersion: 2 })).toEqual([
      'pid',
      'ipc',
      'uts',
      'mount',
      'cgroup',
      'network',
    ]);
  });

  test('sorts user mounts with parents first, lets them replace default mounts, and prepends init to the command', () => {
    const bind = {
      kind: 'bind',
      source: '/s',
      readOnly: true,
      shallowReadOnly: false,
      recursive: true,
      propagation: 'rprivate',
    } as const;
    const config = buildConfig({
      ...plan,
      initPath: '/usr/bin/catatonit',
      mounts: [
        { ...bind, target: '/a/b/c' },
        { ...bind, target: '/a' },
        { kind: 'tmpfs', target: '/dev/shm', options: ['size=1m'] },
      ],
    });
    expect(config.process.args).toEqual(['/sbin/docker-init', '--', 'sleep', '1']);
    const destinations = config.mounts.map(({ destination }) => destination);
    expect(destinations.filter((destination) => /^\/(a|dev\/shm)/.test(destination))).toEqual([
      '/a',
      '/dev/shm',
      '/a/b/c',
    ]);
    expect(config.mounts.filter(({ destination }) => destination === '/dev/shm')).toHaveLength(1);
    expect(config.mounts.at(-1)?.options).toEqual(['rbind', 'ro', 'rro', 'rprivate']);
  });

  test('does not request recursive read-only mounts on kernels that do not support them', () => {
    const bind = { kind: 'bind', source: '/s', target: '/t', readOnly: true, shallowReadOnly: false } as const;
    const mounts = [{ ...bind, recursive: true, propagation: 'rprivate' }];
    const { mounts: configMounts } = buildConfig({ ...plan, hasRecursiveReadOnly: false, mounts });
    expect(configMounts.find(({ destination }) => destination === '/t')?.options).toEqual(['rbind', 'ro', 'rprivate']);
    expect(hasRecursiveReadOnly('5.10.0')).toBe(false);
    expect(hasRecursiveReadOnly('5.12.0')).toBe(true);
    expect(hasRecursiveReadOnly('6.1.0')).toBe(true);
    const HostConfig = { Mounts: [{ Type: 'bind', BindOptions: { ReadOnlyForceRecursive: true } }] } as const;
    expect(() => validateRecursiveReadOnly({ Image: 'i', HostConfig }, '5.10.0')).toThrow('Linux 5.12');
    expect(() => validateRecursiveReadOnly({ Image: 'i', HostConfig }, '5.12.0')).not.toThrow();
  });

  test('mounts generated files after a user mount of their parent directory', () => {
    const volume = { kind: 'tmpfs', options: [] } as const;
    const mounts = ['/etc', '/etc/hosts', '/sbin'].map((target) => ({ ...volume, target }));
    const config = buildConfig({ ...plan, initPath: '/usr/bin/catatonit', mounts });
    const destinations = config.mounts.map(({ destination, type }) => `${type} ${destination}`).slice(7);
    expect(destinations).toEqual([
      'tmpfs /etc',
      'tmpfs /sbin',
      'bind /etc/resolv.conf',
      'bind /etc/hostname',
      'bind /sbin/docker-init',
      'tmpfs /etc/hosts',
    ]);
  });
});

test.each([
  { create: {}, image: { Entrypoint: ['e'], Cmd: ['c'] }, line: ['e', 'c'] },
  { create: { Cmd: ['x'] }, image: { Entrypoint: ['e'], Cmd: ['c'] }, line: ['e', 'x'] },
  { create: { Entrypoint: ['n'] }, image: { Entrypoint: ['e'], Cmd: ['c'] }, line: ['n'] },
  { create: { Entrypoint: [''], Cmd: ['x'] }, image: { Entrypoint: ['e'] }, line: ['x'] },
])('builds the command line for $create with image $image', ({ create, image, line }) => {
  expect(commandLine({ Image: 'i', ...create }, image)).toEqual(line);
});

describe('environment', () => {
  test('lets later entries win, unsets bare names, and adds HOME only if it is unset', () => {
    const defaults = { hostname: 'h', tty: true, home: '/root' };
    expect(mergeEnvironment(defaults, ['PATH=/i', 'A=1', 'B=2'], ['A=3', 'B'])).toEqual([
      'PATH=/i',
      'HOSTNAME=h',
      'TERM=xterm',
      'A=3',
      'HOME=/root',
    ]);
    expect(mergeEnvironment({ ...defaults, tty: false }, ['HOME=/x'])).toContain('HOME=/x');
  });

  test('always includes PATH in the inspect output', () => {
    expect(inspectEnvironment(['A=1'], ['A=2'])).toEqual(['A=2', expect.stringMatching(/^PATH=/)]);
  });
});

describe('users', () => {
  const accounts = {
    passwd: 'root:x:0:0:root:/root:/bin/sh\napp:x:1000:1001::/home/app:\n77:x:5:5::/odd:\nbroken\n',
    group: 'root:x:0:\nwheel:x:10:root,app\nappgroup:x:1001:\n',
  };
  test.each([
    { user: '', is: { uid: 0, gid: 0, additionalGids: [0, 10], home: '/root' } },
    { user: 'app', is: { uid: 1000, gid: 1001, additionalGids: [1001, 10], home: '/home/app' } },
    { user: '1000', is: { uid: 1000, gid: 1001, additionalGids: [1001, 10], home: '/home/app' } },
    { user: 'app:wheel', is: { uid: 1000, gid: 10, additionalGids: [10], home: '/home/app' } },
    { user: '4242', is: { uid: 4242, gid: 0, additionalGids: [0], home: '/' } },
    { user: '4242:99', is: { uid: 4242, gid: 99, additionalGids: [99], home: '/' } },
    { user: '77', is: { uid: 77, gid: 0, additionalGids: [0], home: '/' } },
  ])('"$user"', ({ user, is }) => {
    expect(resolveUser(user, [], accounts)).toEqual(is);
  });

  test('looks up many groups in a long file, and rejects too many different ones', () => {
    const ids = Array.from({ length: 60_000 }, (_, id) => String(id));
    const long = { passwd: '', group: `${ids.map((id) => `g${id}:x:${id}:\n`).join('')}g59999:x:1:\n` };
    // A search of the file for each group would exceed the test's timeout.
    expect(resolveUser('', Array(100_000).fill('g59999'), long).additionalGids).toEqual([0, 59_999]);
    expect(() => resolveUser('', ids, long)).toThrow('60000 groups; use at most 1024');
  });

  test('resolves additional groups by name or ID, and reports unknown users and groups', () => {
    expect(resolveUser('app', ['root', '500'], accounts).additionalGids).toEqual([1001, 10, 0, 500]);
    expect(() => resolveUser('ghost', [], accounts)).toThrow(
      'unable to find user ghost: no matching entries in passwd file',
    );
    expect(() => resolveUser('app:ghost', [], accounts)).toThrow('unable to find group ghost');
    expect(() => resolveUser('2147483648', [], accounts)).toThrow('uids and gids must be in range 0-2147483647');
  });
});

describe('mount requests', () => {
  const parseMounts = (HostConfig: object, volumes: string[] = []) =>
    mountRequests({ Image: 'i', HostConfig }, volumes);
  test('parses every mount syntax', () => {
    expect(
      parseMounts({ Binds: ['/a:/b:ro', 'vol:/c', '/only'], Tmpfs: { '/t': 'size=5m,exec' } }, ['/c', '/d/../e']),
    ).toMatchObject([
      { kind: 'bind', source: '/a', target: '/b', readOnly: true, createSource: true },
      { kind: 'volume', name: 'vol', target: '/c', readOnly: false },
      { kind: 'volume', target: '/only' },
      { kind: 'tmpfs', target: '/t', options: ['nosuid', 'nodev', 'size=5m', 'exec'] },
      { kind: 'volume', target: '/e' },
    ]);
  });
  test.each([
    [{ Mounts: [{ Type: 'bind', Source: 'rel', Target: '/x' }] }, 'mount path must be absolute'],
    [{ Mounts: [{ Type: 'bind', Source: '/s', Target: '/' }] }, "destination can't be '/'"],
    [{ Mounts: [{ Type: 'npipe', Source: 'x', Target: '/x' }] }, '--mount type=npipe is not implemented yet'],
    [{ Mounts: [{ Type: 'volume', Source: '../x', Target: '/x' }] }, 'invalid characters'],
    [
      { Mounts: [{ Type: 'volume', Source: '../x', Target: '/x', VolumeOptions: { DriverConfig: { Name: 'nfs' } } }] },
      'invalid characters',
    ],
    [{ Tmpfs: { '/t': 'size=1m,context=x' } }, 'invalid option context=x'],
    [{ Binds: ['/a:/x', '/b:/x'] }, 'Duplicate mount point: /x'],
    [{ Binds: ['a:b:c:d'] }, 'invalid volume specification'],
    [{ Binds: ['new/x:/t'] }, 'create new/x: "new/x" includes invalid characters for a local volume name'],
  ])('rejects %j', (config, text) => {
    expect(() => parseMounts(config)).toThrow(text);
  });
});

test('creates anonymous volumes for paths declared by the container or the image', () => {
  const requests = mountRequests({ Image: 'i', Volumes: { '/own': {}, '/both': {} } }, ['/both', '/image']);
  expect(requests.map(({ target }) => target)).toEqual(['/own', '/both', '/image']);
});

describe('unsupported fields are rejected with their CLI flag name', () => {
  test.each([
    [{ HostConfig: { Runtime: 'kata' } }, '--runtime kata (HostConfig.Runtime) is not'],
    [{ HostConfig: { LogConfig: { Type: 'splunk' } } }, '--log-driver splunk (HostConfig.LogConfig.Type) is not'],
    [{ HostConfig: { UnknownField: [1] } }, 'HostConfig.UnknownField is not'],
  ])('%j', (create, text) => {
    // Clients send fields that the engine's request type does not declare.
    expect(() => rejectUnsupported({ Image: 'i', ...create } as ContainerCreate)).toThrow(text);
  });
  test('accepts fields with default values', () => {
    const HostConfig = { AutoRemove: false, RestartPolicy: { Name: 'no' }, VolumeDriver: 'local', Devices: [] };
    expect(() => rejectUnsupported({ Image: 'i', HostConfig })).not.toThrow();
  });
});

test("maps the hostname to the container's addresses, with and without its domain", () => {
  const none = { extraHosts: [], dns: [], dnsSearch: [], dnsOptions: [], hostResolvConf: '' };
  const addresses = ['10.0.1.3', 'fd00::3'];
  const lastHostLines = (hostname: string, domainname: string) =>
    networkFiles({ ...none, hostname, domainname, addresses })
      .hosts.split('\n')
      .slice(-3);
  expect(lastHostLines('bee', '')).toEqual(['10.0.1.3\tbee', 'fd00::3\tbee', '']);
  const expectedLines = ['10.0.1.3\tbee.hive.example bee', 'fd00::3\tbee.hive.example bee', ''];
  expect(lastHostLines('bee', 'hive.example')).toEqual(expectedLines);
  expect(lastHostLines('bee.hive.example', '')).toEqual(expectedLines);
});

test("adds extra hosts to /etc/hosts and omits the host's loopback name servers from resolv.conf", () => {
  const input = {
    hostname: 'bee',
    domainname: 'hive',
    addresses: [],
    extraHosts: ['db other:10.0.0.1', 'six:fd00::1'],
    dns: [],
    dnsSearch: [],
    dnsOptions: [],
    hostResolvConf: 'nameserver 127.0.0.53\nnameserver 1.1.1.1\nsearch lan\n# x\n',
  };
  const files = networkFiles(input);
  expect(files.hosts.split('\n').slice(-4)).toEqual([
    '10.0.0.1\tdb other',
    'fd00::1\tsix',
    '127.0.0.1\tbee.hive bee',
    '',
  ]);
  expect(files.resolvConf).toBe('nameserver 1.1.1.1\nsearch lan\n');
  expect(() => networkFiles({ ...input, extraHosts: ['nonsense'] })).toThrow('bad format for add-host: "nonsense"');
  expect(() => networkFiles({ ...input, extraHosts: ['x:host-gateway'] })).toThrow(
    '--add-host x:host-gateway cannot work',
  );
});

describe('resources', () => {
  const host = { cpus: 2, cgroupVersion: 1, canLimitSwap: true } as const;
  test('defaults swap to the size of the memory limit and converts CPUs to a quota', () => {
    expect(resolveResources({ Memory: 10_000_000, NanoCpus: 1_500_000_000, PidsLimit: 9 }, host)).toMatchObject({
      memory: { limit: 10_000_000, swap: 20_000_000 },
      cpu: { period: 100_000, quota: 150_000 },
      pids: { limit: 9 },
    });
    expect(resolveResources({ Memory: 10_000_000, MemorySwap: -1, MemorySwappiness: 5 }, host).memory).toEqual({
      limit: 10_000_000,
      swap: -1,
      swappiness: 5,
    });
    expect(
      resolveResources({ Memory: 10_000_000, MemorySwappiness: 5 }, { ...host, cgroupVersion: 2, canLimitSwap: false })
        .memory,
    ).toEqual({ limit: 10_000_000 });
  });
  test.each([
    [{ Memory: 1000 }, 'Minimum memory limit allowed is 6MB'],
    [{ MemorySwap: 10_000_000 }, 'always set the Memory limit'],
    [{ Memory: 10_000_000, MemorySwap: 7_000_000 }, 'should be larger than memory limit'],
    [{ NanoCpus: 3_000_000_000 }, 'there are only 2 CPUs available'],
    [{ MemorySwappiness: 101 }, 'swappiness range is 0-100'],
  ])('rejects %j', (config, text) => {
    expect(() => resolveResources(config, host)).toThrow(text);
  });
});

test.each([
  ['', 15],
  ['KILL', 9],
  ['sigusr1', 10],
  ['3', 3],
  ['RTMIN+3', 37],
  ['SIGRTMAX-1', 63],
])('parses signal %s as %i', (text, number) => {
  expect(parseSignal(text)).toBe(number);
});
test.each(['SIGNOPE', '0', '65', '-1'])('rejects signal %s', (text) => {
  expect(() => parseSignal(text)).toThrow(`invalid signal: ${text}`);
});

test("allows only sysctls in the container's own namespaces", () => {
  expect(resolveSysctls({ 'net.core.somaxconn': '5' }, true)).toMatchObject({
    'net.core.somaxconn': '5',
    'net.ipv4.ip_unprivileged_port_start': '0',
  });
  for (const name of ['vm.swappiness', 'kernel.panic', 'net.../x'])
    expect(() => resolveSysctls({ [name]: '1' }, true)).toThrow(name);
  expect(() => resolveSysctls({ 'net.core.somaxconn': '5' }, false)).toThrow('net.core.somaxconn');
});

test('rejects unsupported fields by name unless they have zero values', () => {
  const zero = {
    Privileged: false,
    CpuShares: 0,
    Devices: [],
    RestartPolicy: { Name: '', MaximumRetryCount: 0 },
    PortBindings: {},
    IpcMode: 'private',
    MaskedPaths: null,
    ReadonlyPaths: null,
  };
  expect(() => rejectUnsupported({ Image: 'i', HostConfig: zero })).not.toThrow();
  for (const [field, value] of Object.entries({
    OomKillDisable: true,
    BlkioWeight: 50,
    IpcMode: 'container:other',
  }))
    expect(() => rejectUnsupported({ Image: 'i', HostConfig: { [field]: value } }), field).toThrow(
      `(HostConfig.${field})`,
    );
});

test('parses RFC 3339 times and Unix seconds with nanosecond precision', () => {
  expect(parseTimeNs('2023-11-14T22:13:20.120000001Z')).toBe(1_700_000_000_120_000_001n);
  expect(parseTimeNs('2023-11-14T23:13:20+01:00')).toBe(1_700_000_000_000_000_000n);
  expect(parseTimeNs('1700000000.5')).toBe(1_700_000_000_500_000_000n);
  expect(parseTimeNs('soon')).toBeUndefined();
});

test.each([
  ['nameserver 127.0.0.53', true, 'nameserver 127.0.0.53\n'],
  ['nameserver ::1\nnameserver fe80::1%eth0', true, 'nameserver ::1\nnameserver fe80::1%eth0\n'],
  ['nameserver ::1\nnameserver fe80::1%eth0\nnameserver 192.0.2.53', false, 'nameserver 192.0.2.53\n'],
])('from %j, a container (on the host network: %s) inherits %j', (hostResolvConf, isOnHostNetwork, expected) => {
  const none = { hostname: 'bee', domainname: '', addresses: [], extraHosts: [], dnsSearch: [], dnsOptions: [] };
  const input = { ...none, hostResolvConf, isOnHostNetwork };
  expect(networkFiles({ ...input, dns: [] }).resolvConf).toBe(expected);
  expect(networkFiles({ ...input, dns: ['192.0.2.9'] }).resolvConf).toBe('nameserver 192.0.2.9\n');
});
