import { expect, test } from 'vitest';
import type { ContainerInspect } from '../../engine/index.ts';
import { hostPorts, portsPublishedByNode, publishedPorts, withPorts } from './host-ports.ts';

const ports = [
  { Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' },
  { Protocol: 'udp', TargetPort: 53, PublishMode: 'host' },
  { Protocol: 'tcp', TargetPort: 81, PublishedPort: 8081, PublishMode: 'ingress' },
] as const;

test('passes host-mode ports to the engine and omits ingress ports', () => {
  const create = { Image: 'web', HostConfig: { Init: true } };
  expect(withPorts(create, hostPorts({ Ports: ports }))).toEqual({
    Image: 'web',
    ExposedPorts: { '80/tcp': {}, '53/udp': {} },
    HostConfig: { Init: true, PortBindings: { '80/tcp': [{ HostPort: '8080' }], '53/udp': [{ HostPort: '' }] } },
  });
  expect(withPorts(create, hostPorts({ Mode: 'vip' }))).toBe(create);
});

test('adds no port bindings to a container on the host network', () => {
  const create = { Image: 'web', HostConfig: { NetworkMode: 'host' } };
  expect(withPorts(create, hostPorts({ Ports: ports }))).toBe(create);
});

test('reports a port once when the engine publishes it on both IPv4 and IPv6', () => {
  const NetworkSettings = {
    Ports: {
      '80/tcp': [
        { HostIp: '0.0.0.0', HostPort: '32768' },
        { HostIp: '::', HostPort: '32768' },
      ],
      '81/tcp': null,
    },
  };
  expect(publishedPorts({ NetworkSettings } as unknown as ContainerInspect)).toEqual([
    { Protocol: 'tcp', TargetPort: 80, PublishedPort: 32768, PublishMode: 'host' },
  ]);
});

test('reports ports that the node publishes only while the container is running', () => {
  const HostConfig = { PortBindings: { '80/tcp': [{ HostPort: '8080' }] } };
  const NetworkSettings = { Ports: {} };
  const reportedPorts = (Running: boolean, settings: object = NetworkSettings) =>
    portsPublishedByNode({ State: { Running }, HostConfig, NetworkSettings: settings } as unknown as ContainerInspect);
  const port = { Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' };
  expect(reportedPorts(true)).toEqual([port]);
  expect(
    publishedPorts({ State: { Running: true }, HostConfig, NetworkSettings } as unknown as ContainerInspect),
  ).toEqual([port]);
  expect(reportedPorts(false)).toEqual([]);
  expect(reportedPorts(true, { Ports: HostConfig.PortBindings })).toEqual([]);
});
