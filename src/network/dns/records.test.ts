import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { asked } from '../../../test/support/network/dns.ts';
import {
  type NetworkFact,
  type NetworkId,
  NO_SERVICE,
  type NodeId,
  type PublishedPortFact,
  type ServiceId,
  type TaskId,
  type TaskInNetwork,
} from '../../model/index.ts';
import { Names } from './records.ts';
import { Resolver } from './resolver.ts';

const front = 'front' as NetworkId;
const back = 'back' as NetworkId;
const ingress = 'ingress' as NetworkId;

const network = (Network: NetworkId, Subnet: string, more: { Internal?: true; Ingress?: true } = {}): NetworkFact => ({
  Kind: 'network',
  Name: Network,
  Network,
  VxlanID: 4097,
  DataPathPort: 4789,
  Subnets: [Subnet],
  Internal: false,
  Ingress: false,
  ...more,
});
const service = (Network: NetworkId, id: string, VirtualIPs: readonly string[], ...aliases: string[]) => ({
  Kind: 'service' as const,
  Network,
  ID: id as ServiceId,
  Names: [id, ...aliases],
  VirtualIPs,
  Balance: 'round-robin' as const,
  Ports: [] as readonly PublishedPortFact[],
});
/** Tasks have ids of the usual length, which end in their number; odd ones run here. */
const idOf = (name: string) => name.padStart(25, '0') as TaskId;
const task = (Network: NetworkId, name: string, address: string, IsServing = true): NetworkFact => ({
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

/** web is in both networks, shop in front alone and without a virtual address, data in back alone, which is internal. */
const facts: readonly NetworkFact[] = [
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
const [web, shop, data, mail] = ['10.0.1.11', '10.0.1.21', '10.0.2.31', '10.0.0.41'];

const resolver = new Resolver({ clock: new ManualClock(), servers: async () => [] });
resolver.know({ nodeId: 'here' as NodeId, isWhole: true, changed: facts, gone: [] });
const ask = asked(resolver);

test('a service leads to its address, or without one to its tasks; of tasks only those that serve', () => {
  expect(ask(shop, 'web')).toEqual(['10.0.1.2']);
  expect(ask(shop, 'WEB')).toEqual(['10.0.1.2']);
  expect(ask(shop, 'web', 'AAAA')).toEqual(['fd00::2']);
  expect(ask(shop, 'tasks.web')).toEqual(['10.0.1.11']);
  expect(ask(web, 'shop')).toEqual(['10.0.1.21', '10.0.1.22']);
  expect(ask(web, 'www')).toEqual(['10.0.1.2', '10.0.1.21', '10.0.1.22']);
  expect(ask(web, 'tasks.shop.example.org')).toEqual(['10.0.1.21', '10.0.1.22']);
});

test('a task has a name, and its container that of its host', () => {
  expect(ask(web, `shop.2.${idOf('shop2')}`)).toEqual(['10.0.1.22']);
  expect(ask(web, `web.2.${idOf('shop2')}`)).toBe('NXDOMAIN');
  expect(ask(web, 'cshop2000000')).toEqual(['10.0.1.22']);
  expect(ask(data, 'cshop2000000')).toBe('NXDOMAIN');
});

test('a container that was started by hand has the names that people gave it', () => {
  for (const name of ['mine', 'DB', 'cbyhand20000']) expect(ask(web, name)).toEqual(['10.0.1.51']);
  expect(ask(web, '51.1.0.10.in-addr.arpa', 'PTR')).toEqual(['mine']);
  expect(ask(data, 'mine')).toBe('NXDOMAIN');
});

test('a task hears of its own networks alone, and of none in that of published ports', () => {
  expect(ask(web, 'data')).toEqual(['10.0.2.9']);
  expect(ask(shop, 'data')).toBe('others are asked');
  expect(ask(data, 'shop')).toBe('NXDOMAIN');
  expect(ask(data, 'web')).toEqual(['10.0.2.2']);
  expect(ask(mail, 'web')).toBe('others are asked');
  for (const stranger of ['10.0.1.12', '10.0.1.22', '192.0.2.1']) expect(ask(stranger, 'web')).toBe('no answer');
});

test('a task that is in no network hears the names of the world, and none of the cluster', () => {
  for (const name of ['example.org', 'web']) expect(ask('169.254.0.7', name)).toBe('others are asked');
  expect(ask('169.254.255.2', 'example.org')).toBe('no answer');
});

test('an address has the name of its task or service; of ours nobody else is asked', () => {
  expect(ask(web, '22.1.0.10.in-addr.arpa', 'PTR')).toEqual([`shop.2.${idOf('shop2')}`]);
  expect(ask(web, '2.1.0.10.in-addr.arpa', 'PTR')).toEqual(['web']);
  expect(ask(web, '2.1.0.10.in-addr.arpa', 'A')).toEqual([]);
  const six = `${'2'.padEnd(28, '0').split('').join('.')}.0.0.d.f.ip6.arpa`;
  expect(ask(web, six, 'PTR')).toEqual(['web']);
  expect(ask(web, '99.1.0.10.in-addr.arpa', 'PTR')).toBe('NXDOMAIN');
  expect(ask(shop, '9.2.0.10.in-addr.arpa', 'PTR')).toBe('others are asked');
  expect(ask(web, '53.255.254.169.in-addr.arpa', 'PTR')).toBe('NXDOMAIN');
  expect(ask(web, '1.1.1.1.in-addr.arpa', 'PTR')).toBe('others are asked');
  expect(ask(web, '0.10.in-addr.arpa', 'PTR')).toBe('others are asked');
});

test('a published port says where it leads, by its name or its number', () => {
  expect(ask(shop, '_http._tcp.web', 'SRV')).toEqual(['web:80']);
  expect(ask(shop, '_8080._tcp.www', 'SRV')).toEqual(['www:80']);
  expect(ask(shop, '_53._udp.tasks.web', 'SRV')).toEqual([`web.1.${idOf('web1')}:5353`]);
  expect(ask(web, '_8081._tcp.shop', 'SRV')).toEqual([1, 2].map((at) => `shop.${at}.${idOf(`shop${at}`)}:81`));
  expect(ask(shop, '_http._udp.web', 'SRV')).toBe('NXDOMAIN');
  expect(ask(shop, '_http._tcp.web', 'A')).toEqual([]);
  expect(ask(shop, '_ldap._tcp.example.org', 'SRV')).toBe('others are asked');
});

test('what a name does not have is an empty answer at once; others are asked for all else, but not for who is in internal networks alone', () => {
  expect(ask(shop, 'shop', 'MX')).toEqual([]);
  expect(ask(data, 'data', 'AAAA')).toEqual([]);
  expect(ask(web, 'example.org')).toBe('others are asked');
  expect(ask(data, 'example.org')).toBe('NXDOMAIN');
});

test('a task may want others to be asked than its machine asks, in whichever of its networks it asks', () => {
  const names = new Names('here' as NodeId);
  const choosing = (fact: NetworkFact) => ({ ...fact, NameServers: ['192.0.2.53'] }) as NetworkFact;
  names.change([], [...facts, choosing(task(front, 'own1', '10.0.1.61')), choosing(task(back, 'own1', '10.0.2.61'))]);
  for (const address of ['10.0.1.61', '10.0.2.61', 'fd00::61'])
    expect(names.nameServersOf(address)).toEqual(['192.0.2.53']);
  expect(names.nameServersOf(shop)).toBeUndefined();
});

test('who changes goes by what was said last', () => {
  const changing = new Resolver({ clock: new ManualClock(), servers: async () => [] });
  const nodeId = 'here' as NodeId;
  changing.know({ nodeId, isWhole: true, changed: facts, gone: [] });
  const askNow = asked(changing);
  changing.know({
    nodeId,
    isWhole: false,
    changed: [task(front, 'shop2', '10.0.1.22', false)],
    gone: [`front service web`],
  });
  expect(askNow(shop, 'shop')).toEqual(['10.0.1.21']);
  expect(askNow(shop, 'www')).toEqual(['10.0.1.21']);
  expect(askNow(shop, 'web')).toBe('others are asked');
  expect(askNow(shop, '11.1.0.10.in-addr.arpa', 'PTR')).toBe('NXDOMAIN');
  changing.know({ nodeId, isWhole: true, changed: [], gone: [] });
  expect(askNow(shop, 'shop')).toBe('no answer');
});
