// Services in the group `service` have no replicas, so their specs can be anything and cost no containers.
import { type Actions, merge, type Scenario } from './scenario.ts';
import { reference } from './steps.ts';

export const IMAGE = 'busybox:latest';
const SECOND = 1e9;

export const task = (TaskTemplate: object) => ({ TaskTemplate });
export const container = (ContainerSpec: object) => task({ ContainerSpec });
const ports = (...Ports: object[]) => ({ EndpointSpec: { Mode: 'vip', Ports } });

export function fileReference(s: Scenario, kind: 'secret' | 'config', name = s.name(kind)): object {
  const field = kind === 'secret' ? 'Secret' : 'Config';
  const File = { Name: `/${kind}`, UID: '0', GID: '0', Mode: 0o444 };
  return container({ [`${field}s`]: [{ [`${field}ID`]: reference('id', kind, name), [`${field}Name`]: name, File }] });
}

/** Parts of a spec that are valid, unless they refer to a missing object or to a port that is in use. */
function specParts(s: Scenario): readonly object[] {
  const networks = s.some(s.names('network'), 0, 2).map((name) => ({ Target: s.refer('network', name) }));
  const rollout = () => ({
    Parallelism: s.pick([0, 1, 3]),
    ...s.pick([{}, { Delay: SECOND }, { Order: 'start-first' }, { FailureAction: 'continue', MaxFailureRatio: 0.5 }]),
  });
  return [
    task({ Networks: networks }),
    task({ Networks: [{ Target: s.refer('network'), Aliases: ['alias'] }] }),
    fileReference(s, 'secret'),
    fileReference(s, 'config'),
    ports({ TargetPort: 80, PublishedPort: s.port(), Protocol: s.pick(['tcp', 'udp']) }),
    ports({ TargetPort: 80, PublishedPort: s.port(), PublishMode: s.pick(['host', 'ingress']) }, { TargetPort: 81 }),
    { EndpointSpec: { Mode: s.pick(['vip', 'dnsrr']), Ports: [] } },
    { UpdateConfig: rollout() },
    { RollbackConfig: rollout() },
    container({ Env: s.some(['A=1', 'B=', 'C', 'SLOT={{.Task.Slot}}'], 0, 3), Args: ['a b', ''] }),
    container({ Hostname: '{{.Service.Name}}', User: '65534:65534', Dir: '/tmp', Groups: ['10'] }),
    container({ Labels: { role: 'x' }, ReadOnly: s.chance(50), TTY: s.chance(50), Init: s.chance(50) }),
    container({ StopSignal: 'SIGINT', StopGracePeriod: s.pick([0, 3 * SECOND]) }),
    container({ Hosts: ['192.0.2.1 db'], DNSConfig: { Nameservers: ['192.0.2.53'], Search: ['example.com'] } }),
    container({ Healthcheck: s.pick([{ Test: ['NONE'] }, { Test: ['CMD', 'true'], Interval: SECOND, Retries: 2 }]) }),
    container({ CapabilityAdd: ['CAP_NET_ADMIN'], Sysctls: { 'net.core.somaxconn': '512' } }),
    container({ Ulimits: [{ Name: 'nofile', Soft: 100, Hard: 200 }] }),
    container({
      Mounts: [
        s.pick([
          { Type: 'tmpfs', Target: '/data', TmpfsOptions: { SizeBytes: 1 << 20 } },
          { Type: 'bind', Source: '/tmp', Target: '/data', ReadOnly: true },
          { Type: 'volume', Source: 'data', Target: '/data', ReadOnly: true, VolumeOptions: { NoCopy: true } },
        ]),
      ],
    }),
    task({
      Resources: s.pick([{}, { Limits: { MemoryBytes: 64 << 20, Pids: 50 } }, { Reservations: { NanoCPUs: 1e8 } }]),
    }),
    task({ RestartPolicy: s.pick([{}, { Condition: 'none' }, { Condition: 'on-failure', MaxAttempts: 3, Delay: 0 }]) }),
    task({
      Placement: s.pick([
        { Constraints: ['node.role==manager'] },
        { MaxReplicas: 2 },
        { Preferences: [{ Spread: { SpreadDescriptor: 'node.labels.zone' } }] },
      ]),
    }),
    task({ LogDriver: s.pick([{ Name: 'none' }, { Name: 'json-file', Options: { 'max-size': '1m' } }]) }),
    task({ ForceUpdate: s.next() }),
  ];
}

/** Parts of a spec that Docker rejects. */
function invalidParts(s: Scenario): Record<string, object> {
  const port = { TargetPort: 80, PublishedPort: s.port() };
  const mount = { Type: 'tmpfs', Target: '/data' };
  return {
    'no image': container({ Image: '' }),
    'uppercase image': container({ Image: 'BusyBox' }),
    'duplicate mount': container({ Mounts: [mount, mount] }),
    'unknown mount type': container({ Mounts: [{ ...mount, Type: 'disk' }] }),
    'malformed template': container({ Env: ['A={{.Nope}}'] }),
    'short health interval': container({ Healthcheck: { Test: ['CMD', 'true'], Interval: 5 } }),
    'tiny memory limit': task({ Resources: { Limits: { MemoryBytes: 1000 } } }),
    'tiny CPU reservation': task({ Resources: { Reservations: { NanoCPUs: 10 } } }),
    'malformed constraint': task({ Placement: { Constraints: ['node.role'] } }),
    'unknown restart condition': task({ RestartPolicy: { Condition: 'sometimes' } }),
    'negative restart delay': task({ RestartPolicy: { Delay: -1 } }),
    'ingress network': task({ Networks: [{ Target: 'ingress' }] }),
    'unknown update order': { UpdateConfig: { Order: 'random' } },
    'failure ratio above 1': { UpdateConfig: { MaxFailureRatio: 2 } },
    'duplicate port': ports(port, port),
    'ingress port with dnsrr': { EndpointSpec: { Mode: 'dnsrr', Ports: [port] } },
    'unknown endpoint mode': { EndpointSpec: { Mode: 'anycast' } },
    'two modes': { Mode: { Global: {} } },
  };
}

/** Parts of a spec that Docker accepts, although no task could ever run. */
const unusableParts: Record<string, object> = {
  'relative mount target': container({ Mounts: [{ Type: 'tmpfs', Target: 'data' }] }),
  'unknown capability': container({ CapabilityAdd: ['CAP_NOPE'] }),
  'unknown stop signal': container({ StopSignal: 'SIGNOPE' }),
  'port above 65535': ports({ TargetPort: 70_000 }),
};

export const unusableSpecNotes = Object.keys(unusableParts);

const baseSpec = (s: Scenario, Name: string) => ({
  Name,
  Labels: s.labels(),
  Mode: { Replicated: { Replicas: 0 } },
  ...container({ Image: IMAGE }),
});

export function createService(s: Scenario): void {
  const parts = s.some(specParts(s), 0, 4);
  s.post('/services/create', { body: merge(baseSpec(s, s.newName('service')), ...parts) });
}

function createInvalid(s: Scenario): void {
  const name = s.newName('probe');
  const names = { 'invalid name': { Name: `${name}.y` }, 'long name': { Name: name.padEnd(64, 'y') } };
  const [note, part] = s.pick(Object.entries({ ...invalidParts(s), ...unusableParts, ...names }));
  s.post('/services/create', { note, body: merge(baseSpec(s, name), part), undo: `/services/${name}` });
}

function createDuplicate(s: Scenario): void {
  s.post('/services/create', { body: baseSpec(s, s.name('service')) });
}

function createWithCli(s: Scenario): void {
  const flags = [
    ['--network', s.refer('network')],
    ['--secret', s.name('secret')],
    ['--config', s.name('config')],
    ['--publish', `${s.port()}:80`],
    ['--env', 'A=1'],
    ['--limit-memory', '32M'],
    ['--update-order', 'start-first'],
  ];
  const common = ['--detach', '--no-resolve-image', '--replicas', '0', '--name', s.newName('service')];
  s.cli('service', 'create', ...common, ...s.some(flags, 1, 3).flat(), IMAGE);
}

/** Updates a service. A new label makes sure that the spec changes. */
export function updateService(s: Scenario, name: string, ...parts: readonly object[]): void {
  s.post(`/services/${s.refer('service', name)}/update`, {
    query: { version: reference('version', 'service', name) },
    mergeInto: `/services/${name}`,
    // The image keeps the request valid if the service does not exist.
    body: merge({ Labels: { revision: String(s.next()) } }, container({ Image: IMAGE }), ...parts),
  });
}

function update(s: Scenario): void {
  const name = s.name('service');
  updateService(s, name, ...s.some(specParts(s), 0, 2));
  if (s.chance(50)) s.get(`/services/${name}`);
}

function updateInvalid(s: Scenario): void {
  const name = s.name('service');
  const changes = [{ Name: `${name}-renamed` }, { Mode: { Replicated: null, Global: {} } }];
  if (s.chance(75)) updateService(s, name, s.pick([...changes, ...s.some(Object.values(invalidParts(s)), 3, 3)]));
  else
    s.post(`/services/${name}/update`, {
      query: { version: s.pick(['1', '', 'x']) },
      mergeInto: `/services/${name}`,
      body: {},
    });
}

function updateWithCli(s: Scenario): void {
  const flags = [
    ['--network-add', s.refer('network')],
    ['--network-rm', s.refer('network')],
    ['--secret-add', s.name('secret')],
    ['--config-rm', s.name('config')],
    ['--publish-add', `${s.port()}:82`],
    ['--publish-rm', '80'],
    ['--env-add', 'A=2'],
    ['--force'],
  ];
  const label = ['--label-add', `revision=${s.next()}`];
  s.cli('service', 'update', '--detach', ...label, ...s.some(flags, 1, 2).flat(), s.refer('service'));
}

export function rollBack(s: Scenario, name = s.name('service')): void {
  const query = { version: reference('version', 'service', name), rollback: s.chance(90) ? 'previous' : 'other' };
  s.post(`/services/${name}/update`, { query, mergeInto: `/services/${name}`, body: {} });
  s.get(`/services/${name}`);
}

function inspect(s: Scenario): void {
  s.get(
    `/services/${s.refer('service')}`,
    s.pick([{}, { insertDefaults: 'true' }, { insertDefaults: 'true' }, { insertDefaults: 'x' }]),
  );
}

export function listServices(s: Scenario, group = 'service'): void {
  const filters = [
    s.labelFilter(),
    { name: [s.pick([s.name(group), s.prefix, group])] },
    { name: [s.name(group), s.name(group)] },
    { id: [s.refer('service', s.name(group))] },
    { mode: [s.pick(['replicated', 'global', 'replicated-job', 'other'])] },
    s.chance(20) ? { driver: ['x'] } : {},
  ];
  s.list('/services', filters, s.pick([{}, { status: 'true' }]));
}

export function listServicesWithCli(s: Scenario): void {
  s.cliRead(
    'service',
    'ls',
    '--filter',
    `name=${s.prefix}`,
    '--format',
    '{{.Name}} {{.Mode}} {{.Replicas}} {{.Image}}',
  );
}

export const serviceActions: Actions = [
  [5, createService],
  [4, createInvalid],
  [1, createDuplicate],
  [1, createWithCli],
  [8, update],
  [3, updateInvalid],
  [1, updateWithCli],
  [2, rollBack],
  [3, inspect],
  [3, listServices],
  [1, listServicesWithCli],
  [2, (s) => s.delete(`/services/${s.refer('service')}`)],
];
