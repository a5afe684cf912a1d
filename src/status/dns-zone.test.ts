import { expect, test } from 'vitest';
import { routeLabels } from '../../test/support/ingress/records.ts';
import { clusterObject, nodeObject, put, serviceObject, write } from '../../test/support/store/fixtures.ts';
import { type Node, type SwarmSpec, withNameServers, type ZoneReport } from '../model/index.ts';
import { Store } from '../store/index.ts';
import { dnsZoneStatus } from './dns-zone.ts';
import { singleServerWarnings } from './ingress.ts';

const Name = 'apps.example.com';
const ALL = ['203.0.113.1', '203.0.113.2', '203.0.113.3'];
const SERVERS = 'ruche.ingress.dns-servers';
const enabled = { 'ruche.ingress.enabled': 'true' };
const withZone = { ...enabled, 'ruche.ingress.dns-zone': Name };

function node(number: number, report: Partial<ZoneReport> = {}, Addr = `203.0.113.${number}`): Node {
  const Zone = { Name, IsServing: true, Unhealthy: [], Silent: [], ...report };
  const object = nodeObject({ description: { Internal: { Proxy: { Ports: [80, 443], Zone } } } }, number);
  return { ...object, Status: { State: 'ready', Addr } };
}

function storeOf(Labels: Record<string, string>, nodes: readonly Node[]): Store {
  const store = new Store();
  write(store, [put('cluster', clusterObject({ Labels })), ...nodes.map((each) => put('node', each))]);
  return store;
}

const statusOf = (nodes: readonly Node[], servers = 'node1,node2,node3') =>
  dnsZoneStatus(storeOf({ ...withZone, [SERVERS]: servers }, nodes));

test.for([
  [undefined, 'unknown', []],
  [ALL, 'correct', []],
  [[], 'missing', ['is not delegated yet']],
  [ALL.slice(1), 'wrong', ['add node1']],
  [[...ALL, '203.0.113.9'], 'wrong', ['remove 203.0.113.9']],
] as const)('a delegation to %j is %s', ([Delegation, state, problems]) => {
  expect(statusOf([node(1), node(2, Delegation && { Delegation }), node(3)])).toMatchObject({
    Delegation: state,
    Problems: problems.map((problem) => expect.stringContaining(problem)),
  });
});

test('reports an address only if it fails for all other name servers', () => {
  const failing = { Unhealthy: ['203.0.113.3'] };
  expect(statusOf([node(1, failing), node(2), node(3)])?.Problems).toEqual([]);
  expect(statusOf([node(1, failing), node(2, failing), node(3)])?.Problems).toEqual([
    expect.stringContaining('cannot reach the proxy of node3'),
  ]);
});

test('leaves a private address out of a public zone, and says so', () => {
  const status = statusOf([node(1), node(2), node(3, {}, '10.0.0.3')]);
  expect(status?.Nodes.map(({ ID }) => ID)).toEqual(['node1', 'node2']);
  expect(status?.Problems).toEqual([expect.stringContaining('leaves out node3')]);
});

test('reports a cluster that has outgrown its only name server', () => {
  expect(statusOf([node(1)], 'node1')?.Problems).toEqual([]);
  expect(statusOf([node(1), node(2)], 'node1')?.Problems).toEqual([expect.stringContaining('depends on node1')]);
});

test('chooses three name servers once, and others only when all of them are gone', () => {
  const first = withNameServers(
    { Labels: enabled },
    { Labels: withZone },
    [2, 3, 4, 5].map((number) => node(number)),
  );
  expect(first.Labels?.[SERVERS]).toBe('node2,node3,node4');
  expect(withNameServers(first, first, [node(1), node(4), node(5)])).toEqual(first);
  expect(withNameServers(first, first, [node(5)]).Labels?.[SERVERS]).toBe('node5');
  expect(withNameServers(first, first, [])).toEqual(first);
});

test('refuses to stop all name servers to which the zone is delegated', () => {
  const servedBy = (servers: string) => ({ Labels: { ...withZone, [SERVERS]: servers } });
  const change = (after: SwarmSpec, report: Partial<ZoneReport>) => () =>
    withNameServers(servedBy('node1'), after, [node(1, report), node(2), node(3)]);
  const toFirst = { Delegation: ALL.slice(0, 1) };
  expect(change(servedBy('node2,node3'), toFirst)).toThrow('it is delegated to node1');
  expect(change(servedBy('node1,node2'), toFirst)).not.toThrow();
  expect(change({ Labels: enabled }, toFirst)).not.toThrow();
  for (const report of [{ Delegation: ALL }, { Delegation: [] }, {}])
    expect(change(servedBy('node2,node3'), report)).not.toThrow();
});

test('reports an address family that only some name servers have', () => {
  const dualStack = (number: number): Node => {
    const object = node(number);
    const Labels = { 'ruche.public-address': `203.0.113.${number},2001:db8::${number}` };
    return { ...object, Spec: { ...object.Spec, Labels } };
  };
  expect(statusOf([dualStack(1), node(2), node(3)])?.Problems).toEqual([
    expect.stringMatching(/dead server over IPv6.* of node2, node3/),
  ]);
  expect(statusOf([dualStack(1), dualStack(2), node(3)], 'node1,node2')?.Problems).toEqual([]);
});

test('rejects name servers without a public address', () => {
  const nodes = [node(1, {}, '10.0.0.1')];
  expect(() => withNameServers({}, { Labels: withZone }, nodes)).toThrow('ruche.public-address');
  const chosen = { Labels: { ...withZone, [SERVERS]: 'node1,node2' } };
  expect(() => withNameServers({}, chosen, [...nodes, node(2)])).toThrow('node1 cannot serve');
});

test.for([
  [3, enabled, 'shop.example.com', 1],
  [2, enabled, 'shop.example.com', 0],
  [3, enabled, 'shop.test', 0],
  [3, withZone, 'shop.example.com', 0],
  [3, { ...enabled, 'ruche.ingress.trusted-proxies': '192.0.2.7' }, 'shop.example.com', 0],
] as const)(
  '%d nodes with %j and the host %s have %d warnings about a single server',
  ([count, labels, host, warnings]) => {
    const store = storeOf(
      labels,
      [1, 2, 3].slice(0, count).map((number) => node(number)),
    );
    const service = serviceObject();
    const routed = { ...service, Spec: { ...service.Spec, Labels: routeLabels({ host, port: 80 }) } };
    expect(singleServerWarnings(store, [routed])).toHaveLength(warnings);
  },
);
