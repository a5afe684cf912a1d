import { describe, expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { createLookup } from '../../../test/support/network/dns.ts';
import {
  type EndpointRecord,
  endpointRecordKey,
  type NetworkId,
  NO_SERVICE,
  type NodeId,
  type PublishedPortRecord,
  type ServiceId,
  type TaskId,
  type TaskInNetwork,
} from '../../model/index.ts';
import { DnsRecords } from './records.ts';
import { Resolver } from './resolver.ts';

const front = 'front' as NetworkId;
const back = 'back' as NetworkId;
const ingress = 'ingress' as NetworkId;

const network = (
  Network: NetworkId,
  Subnet: string,
  overrides: { Internal?: true; Ingress?: true } = {},
): EndpointRecord => ({
  Kind: 'network',
  Name: Network,
  Network,
  VxlanID: 4097,
  DataPathPort: 4789,
  Subnets: [Subnet],
  Internal: false,
  Ingress: false,
  ...overrides,
});
const service = (Network: NetworkId, id: string, VirtualIPs: readonly string[], ...aliases: string[]) => ({
  Kind: 'service' as const,
  Network,
  ID: id as ServiceId,
  Names: [id, ...aliases],
  VirtualIPs,
  Balance: 'round-robin' as const,
  Ports: [] as readonly PublishedPortRecord[],
});
/** Pads a name to the length of a task ID. Tasks whose names end in 1 run on this node. */
const idOf = (name: string) => name.padStart(25, '0') as TaskId;
const task = (Network: NetworkId, name: string, address: string, IsServing = true): EndpointRecord => ({
  Kind: 'task',
  Network,
  ID: idOf(name),
  NodeID: (name.endsWith('1') ? 'here' : 'there') as NodeId,
  ServiceID: name.slice(0, -1) as ServiceId,
  Addresses: [`${address}/24`, `fd00::${address.split('.').pop()}/64`],
  Interface: Network === front ? 0 : 1,
  Slot: Number(name.at(-1)),
  IsServing,
  ...(IsServing && { Container: `c${name}`.padEnd(12, '0') }),
});

/** `web` is on both networks. `shop` is only on `front` and has no VIP. `data` is only on `back`, which is internal. */
const records: readonly EndpointRecord[] = [
  network(front, '10.0.1.0/24'),
  network(back, '10.0.2.0/24', { Internal: true }),
  network(ingress, '10.0.0.0/24', { Ingress: true }),
  service(front, 'web', ['10.0.1.2/24', 'fd00::2/64'], 'www'),
  service(back, 'web', ['10.0.2.2/24']),
  service(front, 'shop', [], 'www', 'shop.example.org'),
  service(back, 'data', ['10.0.2.9/24']),
  {
    ...service(ingress, 'web', ['10.0.0.2/24']),
    Ports: [
      { Name: 'HTTP', Protocol: 'tcp', PublishedPort: 8080, TargetPort: 80, Mode: 'keep' },
      { Protocol: 'udp', PublishedPort: 53, TargetPort: 5353, Mode: 'keep' },
    ],
  },
  {
    ...service(ingress, 'shop', ['10.0.0.3/24']),
    Ports: [{ Protocol: 'tcp', PublishedPort: 8081, TargetPort: 81, Mode: 'keep' }],
  },
  task(front, 'web1', '10.0.1.11'),
  task(back, 'web1', '10.0.2.11'),
  task(ingress, 'web1', '10.0.0.11'),
  task(front, 'web2', '10.0.1.12', false),
  task(front, 'shop1', '10.0.1.21'),
  task(front, 'shop2', '10.0.1.22'),
  task(back, 'data1', '10.0.2.31'),
  task(ingress, 'mail1', '10.0.0.41'),
  { ...task(front, 'byhand2', '10.0.1.51'), ServiceID: NO_SERVICE, Names: ['mine', 'db'] } as TaskInNetwork,
];
const [web, shop, data, ingressOnly] = ['10.0.1.11', '10.0.1.21', '10.0.2.31', '10.0.0.41'];

const resolver = new Resolver({ clock: new ManualClock(), servers: async () => [] });
resolver.update({ nodeId: 'here' as NodeId, isFull: true, changed: records, removed: [] });
const resolve = createLookup(resolver);

test('resolves a service to its VIP, or to its serving tasks if it has none', () => {
  expect(resolve(shop, 'web')).toEqual(['10.0.1.2']);
  expect(resolve(shop, 'WEB')).toEqual(['10.0.1.2']);
  expect(resolve(shop, 'web', 'AAAA')).toEqual(['fd00::2']);
  expect(resolve(shop, 'tasks.web')).toEqual(['10.0.1.11']);
  expect(resolve(web, 'shop')).toEqual(['10.0.1.21', '10.0.1.22']);
  expect(resolve(web, 'www')).toEqual(['10.0.1.2', '10.0.1.21', '10.0.1.22']);
  expect(resolve(web, 'tasks.shop.example.org')).toEqual(['10.0.1.21', '10.0.1.22']);
});

test("resolves a task by its name and by its container's hostname", () => {
  expect(resolve(web, `shop.2.${idOf('shop2')}`)).toEqual(['10.0.1.22']);
  expect(resolve(web, `web.2.${idOf('shop2')}`)).toBe('NXDOMAIN');
  expect(resolve(web, 'cshop2000000')).toEqual(['10.0.1.22']);
  expect(resolve(data, 'cshop2000000')).toBe('NXDOMAIN');
});

test('resolves a standalone container by its name and aliases', () => {
  for (const name of ['mine', 'DB', 'cbyhand20000']) expect(resolve(web, name)).toEqual(['10.0.1.51']);
  expect(resolve(web, '51.1.0.10.in-addr.arpa', 'PTR')).toEqual(['mine.front']);
  expect(resolve(data, 'mine')).toBe('NXDOMAIN');
});

test("resolves names only on the client's networks, and none on the ingress network", () => {
  expect(resolve(web, 'data')).toEqual(['10.0.2.9']);
  expect(resolve(shop, 'data')).toBe('forwarded upstream');
  expect(resolve(data, 'shop')).toBe('NXDOMAIN');
  expect(resolve(data, 'web')).toEqual(['10.0.2.2']);
  expect(resolve(ingressOnly, 'web')).toBe('forwarded upstream');
  for (const unknownClient of ['10.0.1.12', '10.0.1.22', '192.0.2.1'])
    expect(resolve(unknownClient, 'web')).toBe('no answer');
});

test('forwards all queries of a task without networks', () => {
  for (const name of ['example.org', 'web']) expect(resolve('169.254.0.7', name)).toBe('forwarded upstream');
  expect(resolve('169.254.255.2', 'example.org')).toBe('no answer');
});

test("answers reverse queries and does not forward those for the client's subnets", () => {
  expect(resolve(web, '22.1.0.10.in-addr.arpa', 'PTR')).toEqual([`shop.2.${idOf('shop2')}.front`]);
  expect(resolve(web, '2.1.0.10.in-addr.arpa', 'PTR')).toEqual(['web.front']);
  expect(resolve(web, '2.1.0.10.in-addr.arpa', 'A')).toEqual([]);
  const six = `${'2'.padEnd(28, '0').split('').join('.')}.0.0.d.f.ip6.arpa`;
  expect(resolve(web, six, 'PTR')).toEqual(['web.front']);
  expect(resolve(web, '99.1.0.10.in-addr.arpa', 'PTR')).toBe('NXDOMAIN');
  expect(resolve(shop, '9.2.0.10.in-addr.arpa', 'PTR')).toBe('forwarded upstream');
  expect(resolve(web, '53.255.254.169.in-addr.arpa', 'PTR')).toBe('NXDOMAIN');
  expect(resolve(web, '1.1.1.1.in-addr.arpa', 'PTR')).toBe('forwarded upstream');
  expect(resolve(web, '0.10.in-addr.arpa', 'PTR')).toBe('forwarded upstream');
});

test('answers SRV queries by the name or number of a published port', () => {
  expect(resolve(shop, '_http._tcp.web', 'SRV')).toEqual(['web:80']);
  expect(resolve(shop, '_8080._tcp.www', 'SRV')).toEqual(['www:80']);
  expect(resolve(shop, '_53._udp.tasks.web', 'SRV')).toEqual([`web.1.${idOf('web1')}:5353`]);
  expect(resolve(web, '_8081._tcp.shop', 'SRV')).toEqual(
    [1, 2].map((index) => `shop.${index}.${idOf(`shop${index}`)}:81`),
  );
  expect(resolve(shop, '_http._udp.web', 'SRV')).toBe('NXDOMAIN');
  expect(resolve(shop, '_http._tcp.web', 'A')).toEqual([]);
  expect(resolve(shop, '_ldap._tcp.example.org', 'SRV')).toBe('forwarded upstream');
});

test('returns an empty answer for a missing record type and forwards other names, except from internal networks', () => {
  expect(resolve(shop, 'shop', 'MX')).toEqual([]);
  expect(resolve(data, 'data', 'AAAA')).toEqual([]);
  expect(resolve(web, 'example.org')).toBe('forwarded upstream');
  expect(resolve(data, 'example.org')).toBe('NXDOMAIN');
});

test("uses a task's custom DNS servers for queries from any of its addresses", () => {
  const recordStore = new DnsRecords('here' as NodeId);
  const withNameServers = (record: EndpointRecord) => ({ ...record, NameServers: ['192.0.2.53'] }) as EndpointRecord;
  recordStore.update(
    [],
    [...records, withNameServers(task(front, 'own1', '10.0.1.61')), withNameServers(task(back, 'own1', '10.0.2.61'))],
  );
  for (const address of ['10.0.1.61', '10.0.2.61', 'fd00::61'])
    expect(recordStore.clientAt(address)?.nameServers).toEqual(['192.0.2.53']);
  expect(recordStore.clientAt(shop)?.nameServers).toBeUndefined();
});

test('applies incremental and full updates', () => {
  const changing = new Resolver({ clock: new ManualClock(), servers: async () => [] });
  const nodeId = 'here' as NodeId;
  changing.update({ nodeId, isFull: true, changed: records, removed: [] });
  const resolveUpdated = createLookup(changing);
  changing.update({
    nodeId,
    isFull: false,
    changed: [task(front, 'shop2', '10.0.1.22', false)],
    removed: [`front service web`],
  });
  expect(resolveUpdated(shop, 'shop')).toEqual(['10.0.1.21']);
  expect(resolveUpdated(shop, 'www')).toEqual(['10.0.1.21']);
  expect(resolveUpdated(shop, 'web')).toBe('forwarded upstream');
  expect(resolveUpdated(shop, '11.1.0.10.in-addr.arpa', 'PTR')).toBe('NXDOMAIN');
  changing.update({ nodeId, isFull: true, changed: [], removed: [] });
  expect(resolveUpdated(shop, 'shop')).toBe('no answer');
});

/** Returns a lookup function for the common records with these additions and replacements. */
function lookupWith(...changed: EndpointRecord[]) {
  const other = new Resolver({ clock: new ManualClock(), servers: async () => [] });
  other.update({ nodeId: 'here' as NodeId, isFull: true, changed: [...records, ...changed], removed: [] });
  return createLookup(other);
}
const withFields = (record: EndpointRecord, fields: Partial<TaskInNetwork>) =>
  ({ ...record, ...fields }) as EndpointRecord;

test('resolves every name with the suffix of its network, if the client is on that network', () => {
  expect(resolve(web, 'web.front')).toEqual(['10.0.1.2']);
  expect(resolve(web, 'Web.BACK')).toEqual(['10.0.2.2']);
  expect(resolve(web, 'tasks.web.back')).toEqual(['10.0.2.11']);
  for (const name of [`shop.2.${idOf('shop2')}.front`, 'cshop2000000.front'])
    expect(resolve(web, name)).toEqual(['10.0.1.22']);
  expect(resolve(web, 'mine.front')).toEqual(['10.0.1.51']);
  expect(resolve(shop, '_http._tcp.web.front', 'SRV')).toEqual(['web.front:80']);
  for (const name of ['web.back', 'web.ingress', 'front']) expect(resolve(shop, name)).toBe('forwarded upstream');
});

test('resolves a hostname to all tasks that have it, unless a service has that name', () => {
  const lookUp = lookupWith(
    withFields(task(front, 'shop1', '10.0.1.21'), { Hostname: 'Member.example.org' }),
    withFields(task(front, 'shop2', '10.0.1.22'), { Hostname: 'member.example.org' }),
    withFields(task(front, 'web1', '10.0.1.11'), { Hostname: 'web' }),
  );
  expect(lookUp(web, 'member.example.org')).toEqual(['10.0.1.21', '10.0.1.22']);
  expect(lookUp(web, 'cshop2000000')).toEqual(['10.0.1.22']);
  expect(lookUp(shop, 'web')).toEqual(['10.0.1.2']);
});

test('returns both a service and a standalone container that share an alias', () => {
  expect(lookupWith(service(front, 'sql', ['10.0.1.7/24'], 'db'))(web, 'db')).toEqual(['10.0.1.51', '10.0.1.7']);
});

test('searches external networks before internal ones, and then by name', () => {
  const renamed = (id: NetworkId, subnet: string, Name: string) => ({ ...network(id, subnet), Name });
  expect(resolve(web, 'web')).toEqual(['10.0.1.2']);
  expect(lookupWith(renamed(back, '10.0.2.0/24', 'a'))(web, 'web')).toEqual(['10.0.2.2']);
  expect(lookupWith(renamed(back, '10.0.2.0/24', 'z'))(web, 'web')).toEqual(['10.0.1.2']);
});

test("prefers the services of the client's own stack, on any of its networks", () => {
  const lookUp = lookupWith(
    { ...service(front, 'web', ['10.0.1.2/24']), Stack: 'a' },
    { ...service(front, 'a_cache', ['10.0.1.5/24'], 'cache'), Stack: 'a' },
    { ...service(front, 'b_cache', ['10.0.1.6/24'], 'cache', 'store'), Stack: 'b' },
    { ...service(back, 'data', ['10.0.2.9/24'], 'store'), Stack: 'a' },
  );
  for (const name of ['cache', 'cache.front']) expect(lookUp(web, name)).toEqual(['10.0.1.5']);
  expect(lookUp(web, 'store')).toEqual(['10.0.2.9']);
  expect(lookUp(web, 'tasks.store')).toEqual(['10.0.2.31']);
  for (const name of ['b_cache', 'store.front']) expect(lookUp(web, name)).toEqual(['10.0.1.6']);
  expect(lookUp(shop, 'cache')).toEqual(['10.0.1.5', '10.0.1.6']);
});

/** `web` and `data` belong to the stack `a`. Another stack has chosen these aliases on `front`. */
const withIntruder = (aliases: readonly string[], ...others: EndpointRecord[]) =>
  lookupWith(
    { ...service(front, 'web', ['10.0.1.2/24'], 'www'), Stack: 'a' },
    { ...service(back, 'web', ['10.0.2.2/24']), Stack: 'a' },
    { ...service(back, 'data', ['10.0.2.9/24']), Stack: 'a' },
    withFields(task(back, 'data1', '10.0.2.31'), { Hostname: 'db-1' }),
    ...others,
    { ...service(front, 'intruder', ['10.0.1.66/24'], ...aliases), Stack: 'b' },
  );

test("an alias of another stack changes no answer about the client's own stack or private network", () => {
  const present = ['data', 'tasks.data', 'db-1', 'cdata1000000', `data.1.${idOf('data1')}`];
  const questions = [
    ...present.flatMap((name) => [name, `${name}.back`]).map((name) => [name, 'A'] as const),
    ...['www.front', 'db-2.back', `web.7.${idOf('gone')}`].map((name) => [name, 'A'] as const),
    ['_http._tcp.web', 'SRV'],
    ['9.2.0.10.in-addr.arpa', 'PTR'],
  ] as const;
  const [before, after] = [withIntruder([]), withIntruder(questions.map(([name]) => name))];
  for (const [name, type] of questions) expect(after(web, name, type), name).toEqual(before(web, name, type));
});

test('a stack keeps its hostnames while their tasks are missing or not ready', () => {
  const owned = ['www-3', 'www-12.front', 'on-node2', 'store.example.org'];
  const lookUp = withIntruder(
    [...owned, 'www-x', 'www-'],
    { ...service(front, 'web', ['10.0.1.2/24']), Stack: 'a', Hostname: 'WWW-#' },
    { ...service(back, 'data', ['10.0.2.9/24']), Stack: 'a', Hostname: 'store.example.org' },
    withFields(task(back, 'data2', '10.0.2.32', false), { Hostname: 'on-node2' }),
  );
  for (const name of owned) expect(lookUp(web, name), name).toEqual(lookUp(web, 'unknown'));
  for (const name of ['www-x', 'www-']) expect(lookUp(web, name), name).toEqual(['10.0.1.66']);
  expect(lookUp(shop, 'www-3')).toEqual(['10.0.1.66']);
});

test('an alias does not capture the assigned name of a service or a task for the clients of a third stack', () => {
  const assigned = ['web', 'tasks.web', 'cweb10000000', `web.1.${idOf('web1')}`];
  const names = assigned.flatMap((name) => [name, `${name}.front`]);
  const [before, after] = [withIntruder([]), withIntruder(names)];
  for (const name of names) expect(after(shop, name), name).toEqual(before(shop, name));
});

test('lists a starting task that is published early', () => {
  const lookUp = lookupWith(withFields(task(front, 'web2', '10.0.1.12', false), { IsPublishedEarly: true }));
  expect(lookUp(shop, 'tasks.web')).toEqual(['10.0.1.11', '10.0.1.12']);
});

test('refuses external names if only the task can reach its DNS servers, and still resolves services', () => {
  const lookUp = lookupWith(withFields(task(back, 'data1', '10.0.2.31'), { NameServers: [] }));
  for (const name of ['example.org', 'printer']) expect(lookUp(data, name)).toBe('REFUSED');
  expect(lookUp(data, 'web')).toEqual(['10.0.2.2']);
});

test('a starting task resolves its service to itself and the other replicas, but not to the task that it replaces', () => {
  const starting = {
    ...task(front, 'new1', '10.0.1.13', false),
    ServiceID: 'web',
    ResolvesToSelf: true,
  } as TaskInNetwork;
  const changed = [...records, starting, task(front, 'web3', '10.0.1.14')];
  const own = new Resolver({ clock: new ManualClock(), servers: async () => [] });
  own.update({ nodeId: 'here' as NodeId, isFull: true, changed, removed: [] });
  expect(createLookup(own)('10.0.1.13', 'web')).toEqual(['10.0.1.13', '10.0.1.14']);
  expect(createLookup(own)(shop, 'web')).toEqual(['10.0.1.2']);
});

describe.each([
  ['is starting or stopping', false],
  ['is ready', true],
])('a deployed task that %s', (_state, isServing) => {
  const address = '10.0.1.13';
  const fields = { ServiceID: 'web', Slot: 4, Hostname: 'member', ResolvesToSelf: true };
  const self = { ...task(front, 'new1', address, isServing), ...fields } as TaskInNetwork;
  const peer = { ...task(front, 'web3', '10.0.1.14'), Hostname: 'member' } as TaskInNetwork;
  const own = new Resolver({ clock: new ManualClock(), servers: async () => [] });
  own.update({ nodeId: 'here' as NodeId, isFull: true, changed: [...records, peer, self], removed: [] });
  const lookUp = createLookup(own, { keepsOrder: true });

  test.each([
    ['web', ['10.0.1.11', '10.0.1.14']],
    ['web.front', ['10.0.1.11', '10.0.1.14']],
    ['www', ['10.0.1.11', '10.0.1.14', '10.0.1.21', '10.0.1.22']],
    ['member', ['10.0.1.14']],
    ['member.front', ['10.0.1.14']],
    [`web.4.${idOf('new1')}`, []],
  ])('always gets its own address first for %s', (name, others) => {
    for (let query = 0; query < 5; query++) expect(lookUp(address, name)).toEqual([address, ...others]);
  });

  test('does not change what others get for its service', () => {
    expect(lookUp(shop, 'web')).toEqual(['10.0.1.2']);
  });
});

test('a task whose service has been removed still finds the names of its own stack first', () => {
  const client = { ...service(back, 'web', []), Stack: 'staging' };
  const clientInFront = { ...client, Network: front };
  const changed = [
    ...records.filter(({ Kind }) => Kind === 'network'),
    client,
    clientInFront,
    { ...service(front, 'production_db', ['10.0.1.9/24'], 'db'), Stack: 'production' },
    { ...service(back, 'staging_db', ['10.0.2.9/24'], 'db'), Stack: 'staging' },
    task(front, 'web1', '10.0.1.11'),
    task(back, 'web1', '10.0.2.11'),
  ];
  const nodeId = 'here' as NodeId;
  const own = new Resolver({ clock: new ManualClock(), servers: async () => [] });
  own.update({ nodeId, isFull: true, changed, removed: [] });
  own.update({ nodeId, isFull: false, changed: [], removed: [client, clientInFront].map(endpointRecordKey) });
  expect(createLookup(own)(web, 'db')).toEqual(['10.0.2.9']);
});
