import type { Actions, Scenario } from './scenario.ts';

/** Creates an overlay network and returns its name. */
export function createNetwork(s: Scenario, settings: object = {}): string {
  const subnet = s.newSubnet();
  const Subnet = `${subnet}.0/24`;
  const ipam = s.pick([{ Subnet }, { Subnet, Gateway: `${subnet}.254` }, { Subnet, IPRange: `${subnet}.128/25` }]);
  const options = [
    { Attachable: true },
    { Internal: true },
    { IPAM: { Driver: 'default', Config: [ipam] } },
    { Scope: 'swarm' },
    { Options: { 'com.docker.network.driver.mtu': '1400' } },
  ];
  const Name = s.newName('network');
  const body = { Name, Driver: 'overlay', CheckDuplicate: true, Labels: s.labels() };
  s.post('/networks/create', { body: Object.assign(body, ...s.some(options, 0, 2), settings) });
  return Name;
}

function createWithCli(s: Scenario): void {
  const flags = s.some([['--attachable'], ['--internal'], ['--subnet', `${s.newSubnet()}.0/24`]], 0, 2).flat();
  s.cli('network', 'create', '--driver', 'overlay', '--label', `seed=${s.prefix}`, ...flags, s.newName('network'));
}

function createInvalid(s: Scenario): void {
  const subnet = s.newSubnet();
  const pools = (...Config: object[]) => ({ IPAM: { Driver: 'default', Config } });
  const Name = s.newName('probe');
  const [note, fault] = s.pick(
    Object.entries({
      'malformed subnet': pools({ Subnet: `${subnet}.0/33` }),
      'gateway outside the subnet': pools({ Subnet: `${subnet}.0/25`, Gateway: `${subnet}.200` }),
      'range outside the subnet': pools({ Subnet: `${subnet}.0/25`, IPRange: `${subnet}.128/26` }),
      'overlapping subnets': pools({ Subnet: `${subnet}.0/24` }, { Subnet: `${subnet}.0/25` }),
      'unknown IPAM driver': { IPAM: { Driver: 'nosuch' } },
      'unknown network driver': { Driver: 'nosuch' },
      'second ingress network': { Ingress: true },
      'invalid name': { Name: `${Name} y` },
      'predefined name': { Name: s.pick(['host', 'bridge', 'none']) },
    }),
  );
  const body = { Name, Driver: 'overlay', CheckDuplicate: true, Labels: s.labels(), ...fault };
  s.post('/networks/create', { note, body, undo: `/networks/${Name}` });
}

function createDuplicate(s: Scenario): void {
  s.post('/networks/create', {
    body: { Name: s.name('network'), Driver: 'overlay', CheckDuplicate: true, Labels: s.labels() },
  });
}

export function inspectNetwork(s: Scenario): void {
  s.get(
    `/networks/${s.refer('network')}`,
    s.pick([{}, {}, {}, { scope: 'swarm' }, { scope: 'local' }, { verbose: 'x' }]),
  );
}

export function listNetworks(s: Scenario): void {
  s.list('/networks', [
    s.labelFilter(),
    { name: [s.pick([s.name('network'), s.prefix, 'network', `^${s.name('network')}$`])] },
    { name: [s.name('network'), s.name('network')] },
    { id: [s.refer('network')] },
    { driver: [s.pick(['overlay', 'bridge'])] },
    { scope: [s.pick(['swarm', 'local', 'global'])] },
    { type: [s.pick(['custom', 'custom', 'builtin', 'other'])] },
    { dangling: s.pick([['true'], ['false'], ['1'], ['maybe'], ['true', 'false']]) },
    s.chance(20) ? { mode: ['x'] } : {},
  ]);
}

function listWithCli(s: Scenario): void {
  s.cliRead(
    'network',
    'ls',
    '--filter',
    `label=seed=${s.prefix}`,
    '--format',
    '{{.Name}} {{.ID}} {{.Driver}} {{.Scope}} {{.Internal}}',
  );
}

export function removeNetwork(s: Scenario): void {
  if (s.chance(85)) s.delete(`/networks/${s.refer('network')}`);
  else s.cli('network', 'rm', s.refer('network'));
}

function prune(s: Scenario): void {
  const extra = s.pick([
    {},
    { 'label!': ['tier=web'] },
    { 'label!': ['tier', 'backup'] },
    { until: ['1h'] },
    { name: ['x'] },
  ]);
  s.post('/networks/prune', { query: { filters: { label: [`seed=${s.prefix}`], ...extra } } });
}

export const networkActions: Actions = [
  [3, createNetwork],
  [1, createWithCli],
  [2, createInvalid],
  [1, createDuplicate],
  [3, inspectNetwork],
  [4, listNetworks],
  [1, listWithCli],
  [2, removeNetwork],
  [1, prune],
];
