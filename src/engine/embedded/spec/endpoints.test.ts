import { expect, test } from 'vitest';
import type { ContainerCreate } from '../../interface/container.ts';
import { requestedEndpoints, requestedPorts } from './endpoints.ts';

const networksOf = (create: Partial<ContainerCreate>) =>
  requestedEndpoints({ Image: 'i', ...create }, 'bridge')?.map(({ network }) => network);

test('lists the network of the network mode first', () => {
  expect(networksOf({})).toEqual(['bridge']);
  expect(networksOf({ HostConfig: { NetworkMode: 'host' } })).toBeUndefined();
  const NetworkingConfig = { EndpointsConfig: { a: {}, b: null } };
  expect(networksOf({ HostConfig: { NetworkMode: 'b' }, NetworkingConfig })).toEqual(['b', 'a']);
  expect(networksOf({ NetworkingConfig })).toEqual(['a', 'b']);
});

test.each<[Partial<ContainerCreate>, string]>([
  [{ MacAddress: '01:00:00:00:00:01' }, 'invalid MAC address'],
  [{ MacAddress: '00:00:00:00:00:00' }, 'invalid MAC address'],
  [{ NetworkingConfig: { EndpointsConfig: { a: { Links: ['db'] } } } }, '--link'],
  [{ NetworkingConfig: { EndpointsConfig: { a: { IPAMConfig: { IPv4Address: '::1' } } } } }, 'invalid IPv4 address'],
  [{ NetworkingConfig: { EndpointsConfig: { a: {}, host: {} } } }, 'the network mode host cannot'],
  [{ HostConfig: { NetworkMode: 'container:x', PublishAllPorts: true } }, 'conflicting options: --publish'],
])('rejects %j', (create, message) => {
  expect(() => networksOf(create)).toThrow(message);
});

test('--publish-all adds the exposed ports that have no binding', () => {
  const HostConfig = {
    PublishAllPorts: true,
    PortBindings: { '80/tcp': [{ HostIp: '127.0.0.1', HostPort: '81-83' }] },
  };
  expect(requestedPorts({ Image: 'i', HostConfig }, { '80/tcp': {}, '53/udp': {} })).toEqual([
    { Protocol: 'tcp', TargetPort: 80, HostIp: '127.0.0.1', Range: [81, 83] },
    { Protocol: 'udp', TargetPort: 53 },
  ]);
});

test.each([
  [{ '80/tcp': [{ HostPort: '65536' }] }, 'invalid port'],
  [{ '80/icmp': [{}] }, 'invalid port'],
  [{ '80/tcp': [{ HostIp: 'x' }] }, 'invalid host address'],
  [{ '80/tcp': [{ HostPort: '1' }], '81/tcp': [{ HostPort: '1' }] }, 'published twice'],
])('rejects the bindings %j', (PortBindings, message) => {
  expect(() => requestedPorts({ Image: 'i', HostConfig: { PortBindings } })).toThrow(message);
});
