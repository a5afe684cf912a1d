import { expect, test } from 'vitest';
import { inspectedPorts, isInNetwork, listedPorts, toApiNetworks } from './networks.ts';
import type { ContainerRecord } from './record.ts';

const running = { kind: 'running', startedAt: '', bootId: '', pid: 1 } as const;
const record: ContainerRecord = {
  ...{ version: 1, id: 'a1b2c3d4e5f60718' as ContainerRecord['id'], name: 'web.1.x', createdAt: '', hostname: '' },
  ...{ args: [], env: [], stopSignal: 'SIGTERM', mounts: [], state: running },
  image: { id: '', reference: '', layers: [], config: { ExposedPorts: { '8080/tcp': {}, '53/udp': {} } } },
  create: { Image: '', HostConfig: { PortBindings: { '8080/tcp': [{ HostPort: '30001' }] } } },
  user: { uid: 0, gid: 0, additionalGids: [], home: '/' },
  log: { driver: 'none', maxSizeBytes: 0, maxFiles: 0 },
  networks: [{ id: 'abcdefghijkl', network: 'disco', addresses: ['fd00::3/64', '10.0.1.3/24'] }],
};

test("reports a container's addresses on each network only while it runs", () => {
  const address = { IPAddress: '10.0.1.3', IPPrefixLen: 24, GlobalIPv6Address: 'fd00::3', GlobalIPv6PrefixLen: 64 };
  const endpoint = { NetworkID: 'abcdefghijkl', MacAddress: '02:42:0a:00:01:03', Aliases: ['a1b2c3d4e5f6'] };
  expect(toApiNetworks(record)).toMatchObject({ disco: { ...address, ...endpoint } });
  const stopped = toApiNetworks({ ...record, state: { kind: 'created' } });
  expect(stopped).toMatchObject({ disco: { IPAddress: '', IPPrefixLen: 0, GlobalIPv6Address: '', MacAddress: '' } });
});

test('matches a container by network name, network ID or network mode', () => {
  expect(['disco', 'abcdefghijkl', 'abcd', 'abc', 'none'].map((value) => isInNetwork(record, value))).toEqual([
    ...[true, true, true, false, false],
  ]);
  const { networks: _, ...withoutNetworks } = record;
  expect(['disco', 'none'].map((value) => isInNetwork(withoutNetworks, value))).toEqual([false, true]);
});

test('lists host and none as networks without addresses', () => {
  const hostNetworked = { ...record, networks: [], create: { Image: '', HostConfig: { NetworkMode: 'host' } } };
  expect(toApiNetworks(hostNetworked)).toMatchObject({ host: { IPAddress: '', MacAddress: '', Aliases: null } });
  expect(Object.keys(toApiNetworks({ ...record, networks: [] }))).toEqual(['none']);
});

test('reports published and exposed ports, but none in host network mode', () => {
  expect(inspectedPorts(record)).toEqual({
    '8080/tcp': [{ HostIp: '0.0.0.0', HostPort: '30001' }],
    '53/udp': null,
  });
  expect(listedPorts(record)).toEqual([
    { IP: '0.0.0.0', PrivatePort: 8080, PublicPort: 30001, Type: 'tcp' },
    { PrivatePort: 53, Type: 'udp' },
  ]);
  const hostNetworked = { ...record, create: { Image: '', HostConfig: { NetworkMode: 'host' } } };
  expect([inspectedPorts(hostNetworked), listedPorts(hostNetworked)]).toEqual([{}, []]);
});
