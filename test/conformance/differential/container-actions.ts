import { createNetwork, inspectNetwork, listNetworks, removeNetwork } from './network-actions.ts';
import { type Actions, merge, type Scenario } from './scenario.ts';
import { IMAGE } from './service-actions.ts';
import { type Filters, reference } from './steps.ts';

/** The last line of `LOGGING_COMMAND`. A container that has logged it handles SIGTERM. */
export const READY_LINE = 'ready';

/** Writes to one stream only, because the order of lines from different streams is not defined. */
export const LOGGING_COMMAND = [
  'sh',
  '-c',
  `trap "exit 0" TERM; echo one; echo two; echo ${READY_LINE}; sleep 86400 & wait`,
];

export function logQuery(s: Scenario): Record<string, string> {
  const streams = s.pick([{ stdout: '1' }, { stdout: '1' }, { stdout: 'true', stderr: 'true' }, { stderr: '1' }, {}]);
  const options = [
    { tail: s.pick(['0', '1', '2', 'all', '-1', 'x']) },
    { timestamps: '1' },
    { details: '1' },
    { since: s.pick(['0', '1', '4000000000', '1.5', 'x']) },
  ];
  return Object.assign({}, streams, ...s.some(options, 0, 2));
}

/** Creates a container and usually starts it. */
function create(s: Scenario, networking: object, startPercent = 75): void {
  const name = s.newName('container');
  const parts = [
    { Env: ['A=1'], WorkingDir: '/tmp' },
    { Hostname: 'box', User: '65534' },
    { ExposedPorts: { '80/tcp': {}, '53/udp': {} } },
    { StopSignal: 'SIGTERM', StopTimeout: 30 },
    { HostConfig: { Memory: 64 << 20, ReadonlyRootfs: true } },
    { HostConfig: { Tmpfs: { '/data': '' } } },
    { HostConfig: { RestartPolicy: { Name: 'unless-stopped' }, CpuShares: 512, CpusetCpus: '0' } },
    { HostConfig: { Devices: [{ PathOnHost: '/dev/zero', PathInContainer: '/dev/blank', CgroupPermissions: 'r' }] } },
  ];
  const base = { Image: s.pick([IMAGE, 'busybox']), Cmd: LOGGING_COMMAND, Labels: s.labels() };
  s.post('/containers/create', { query: { name }, body: merge(base, ...s.some(parts, 0, 2), networking) });
  if (s.chance(startPercent)) s.post(`/containers/${name}/start`);
  if (s.chance(25))
    s.post(`/containers/${name}/update`, {
      body: s.pick([{ CpuShares: 256 }, { RestartPolicy: { Name: 'on-failure', MaximumRetryCount: 2 } }]),
    });
}

export function createIsolated(s: Scenario): void {
  create(s, { HostConfig: { NetworkMode: s.pick(['none', 'none', 'host']) } });
}

/** Docker rarely accepts an ID prefix here, and the rest of the seed is then not compared, so prefixes are rare. */
function networkToAttach(s: Scenario): string {
  const name = s.name('network');
  return s.chance(5) ? reference('short-id', 'network', name) : s.pick([name, reference('id', 'network', name)]);
}

// Until a container starts, Docker knows its networks only as the client spelled them. A container that is attached by
// ID is therefore started immediately.
export function createAttached(s: Scenario): void {
  const network = networkToAttach(s);
  const endpoint = s.chance(40) ? { NetworkingConfig: { EndpointsConfig: { [network]: { Aliases: ['alias'] } } } } : {};
  create(s, { HostConfig: { NetworkMode: network }, ...endpoint }, network.startsWith(s.prefix) ? 75 : 100);
}

function runWithCli(s: Scenario, network: string): void {
  const command = s.pick([
    ['echo', 'hello'],
    ['sh', '-c', 'echo failed >&2; exit 3'],
  ]);
  s.cli('run', '--name', s.newName('finished'), '--label', `seed=${s.prefix}`, '--network', network, IMAGE, ...command);
}

function createInvalid(s: Scenario): void {
  const name = s.newName('probe');
  const base = { Image: IMAGE, Cmd: ['true'], HostConfig: { NetworkMode: 'none' } };
  const [note, fault] = s.pick(
    Object.entries({
      'missing image': { Image: 'nosuch:1' },
      'uppercase image': { Image: 'BusyBox' },
      'relative working directory': { WorkingDir: 'tmp' },
      'unknown stop signal': { StopSignal: 'SIGNOPE' },
      'malformed environment': { Env: ['=1'] },
      'tiny memory limit': { HostConfig: { Memory: 1000 } },
      'relative mount target': { HostConfig: { Mounts: [{ Type: 'tmpfs', Target: 'data' }] } },
      'malformed extra host': { HostConfig: { ExtraHosts: ['db'] } },
      'restart policy': { HostConfig: { RestartPolicy: { Name: 'always' } } },
      privileged: { HostConfig: { Privileged: true, PidMode: 'host', UTSMode: 'host' } },
      'invalid name': {},
    }),
  );
  const query = { name: note === 'invalid name' ? `${name}!` : name };
  s.post('/containers/create', { note, query, body: merge(base, fault), undo: `/containers/${name}` });
}

function changeState(s: Scenario): void {
  const path = `/containers/${s.refer('container')}`;
  const verb = s.pick(['start', 'start', 'stop', 'stop', 'kill', 'restart', 'pause', 'unpause']);
  s.post(`${path}/${verb}`, verb === 'kill' && s.chance(30) ? { query: { signal: 'NOPE' } } : {});
  if (verb !== 'pause') return;
  s.perform([
    [1, listContainers],
    [1, () => s.post(`${path}/${s.pick(['pause', 'start'])}`)],
  ]);
  s.post(`${path}/unpause`);
}

function rename(s: Scenario): void {
  const path = `/containers/${s.refer('container')}/rename`;
  s.post(path, { query: { name: s.chance(50) ? s.name('container') : s.newName('container') } });
}

export function listContainers(s: Scenario): void {
  const filters = [
    s.labelFilter(),
    { 'is-task': [s.pick(['true', 'false'])] },
    { network: [s.pick([s.refer('network'), s.refer('network'), 'none', 'host'])] },
    // The last pattern excludes the containers of tasks, whose names end in a dot and a random ID.
    { name: [s.pick([s.name('container'), s.name('app'), 'container', `^/${s.prefix}`, '^[^.]*x$'])] },
    { id: [s.refer('container')] },
    { status: s.some(['created', 'running', 'exited', 'paused'], 1, 2) },
    { exited: [s.pick(['0', '3', '137'])] },
    { ancestor: [s.pick(['busybox', IMAGE, 'docker.io/library/busybox', 'nosuch'])] },
    { health: [s.pick(['none', 'healthy'])] },
    { expose: [s.pick(['80', '53/udp', '53', '70-90/tcp'])] },
  ];
  const query = s.pick<Record<string, string>>([{}, { all: '1' }, { all: '1' }]);
  if (s.chance(70)) s.list('/containers/json', filters, query);
  else if (s.chance(50)) s.get('/containers/json', { ...query, filters: s.pick(unusualFilters) });
  else listNewest(s, query);
}

const unusualFilters: readonly Filters[] = [
  ...[['1'], ['0'], ['maybe'], ['true', 'false']].map((values) => ({ 'is-task': values })),
  ...['status', 'exited', 'health', 'expose', 'driver'].map((name) => ({ [name]: ['x'] })),
];

function listNewest(s: Scenario, query: Record<string, string>): void {
  // The label keeps the containers of other seeds from counting toward the limit.
  const selection = s.pick([
    { before: [s.refer('container')] },
    { since: [s.refer('container')] },
    { 'is-task': ['false'] },
  ]);
  const limit = s.pick([{}, { limit: '1' }]);
  s.get('/containers/json', { ...query, ...limit, filters: { label: [`seed=${s.prefix}`], ...selection } });
}

function listWithCli(s: Scenario): void {
  const filter = s.pick(['is-task=false', 'is-task=true', `network=${s.refer('network')}`, 'status=exited']);
  s.cliRead(
    'ps',
    '--all',
    '--filter',
    `name=${s.prefix}`,
    '--filter',
    filter,
    '--format',
    '{{.Names}} {{.State}} {{.Networks}}',
  );
}

function logs(s: Scenario): void {
  s.get(
    `/containers/${s.refer('container', s.name(s.pick(['container', 'container', 'finished'])))}/logs`,
    logQuery(s),
  );
}

function connect(s: Scenario): void {
  const EndpointConfig = s.pick([{}, { Aliases: ['second'] }]);
  const [network, name] = [networkToAttach(s), s.name('container')];
  if (!network.startsWith(s.prefix)) s.post(`/containers/${name}/start`);
  s.post(`/networks/${network}/connect`, { body: { Container: s.refer('container', name), EndpointConfig } });
}

function disconnect(s: Scenario): void {
  if (s.chance(80)) s.post(`/networks/${s.refer('network')}/disconnect`, { body: { Container: s.refer('container') } });
  else s.cli('network', 'disconnect', reference('id', 'network', s.name('network')), s.name('container'));
}

const commonActions: Actions = [
  [4, changeState],
  [4, (s) => s.get(`/containers/${s.refer('container')}/json`)],
  [6, listContainers],
  [1, listWithCli],
  [1, (s) => s.delete(`/containers/${s.refer('container')}`, s.pick([{}, { force: '1' }]))],
];

/** Containers without cluster networks, which both engines support. */
export const isolatedContainerActions: Actions = [
  ...commonActions,
  [1, createIsolated],
  [1, (s) => runWithCli(s, 'none')],
  [3, createInvalid],
  [1, rename],
  [4, logs],
  [4, listContainers],
];

export const attachedContainerActions: Actions = [
  ...commonActions,
  [1, createAttached],
  [1, (s) => runWithCli(s, networkToAttach(s))],
  [3, connect],
  [3, disconnect],
  [3, inspectNetwork],
  [2, listNetworks],
  [1, removeNetwork],
];

/** Docker has only about 30 automatic subnets for all seeds, so each bridge names its own. */
export function createBridge(s: Scenario): void {
  const subnet = s.newSubnet();
  const IPAM = { Driver: 'default', Config: [{ Subnet: `${subnet}.0/24`, Gateway: `${subnet}.1` }] };
  createNetwork(s, { Driver: 'bridge', Scope: 'local', IPAM, Internal: false });
}

export function createBridged(s: Scenario): void {
  const PortBindings = { '80/tcp': [{ HostIp: s.pick(['0.0.0.0', '127.0.0.1']), HostPort: String(s.port()) }] };
  const ports = s.chance(50) ? { ExposedPorts: { '80/tcp': {} }, HostConfig: { PortBindings } } : {};
  const NetworkMode = s.pick(['default', s.name('network'), s.name('network')]);
  create(s, merge({ HostConfig: { NetworkMode } }, ports) as object, 90);
}

export const bridgedContainerActions: Actions = [
  ...commonActions,
  [2, createBridged],
  [1, (s) => runWithCli(s, 'bridge')],
  [3, connect],
  [3, disconnect],
  [3, inspectNetwork],
  [2, listNetworks],
  [2, removeNetwork],
];
