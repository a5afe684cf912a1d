import { expect, test } from 'vitest';
import type { ContainerInspect } from '../../engine/index.ts';
import { hostPorts, portsBesideEngine, portsOf, withPorts } from './host-ports.ts';

const ports = [
  { Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' },
  { Protocol: 'udp', TargetPort: 53, PublishMode: 'host' },
  { Protocol: 'tcp', TargetPort: 81, PublishedPort: 8081, PublishMode: 'ingress' },
] as const;

test('ports of mode host are asked of the engine, those of mode ingress are not', () => {
  const create = { Image: 'web', HostConfig: { Init: true } };
  expect(withPorts(create, hostPorts({ Ports: ports }))).toEqual({
    Image: 'web',
    ExposedPorts: { '80/tcp': {}, '53/udp': {} },
    HostConfig: { Init: true, PortBindings: { '80/tcp': [{ HostPort: '8080' }], '53/udp': [{ HostPort: '' }] } },
  });
  expect(withPorts(create, hostPorts({ Mode: 'vip' }))).toBe(create);
});

test('a container in the network of its host listens there itself', () => {
  const create = { Image: 'web', HostConfig: { NetworkMode: 'host' } };
  expect(withPorts(create, hostPorts({ Ports: ports }))).toBe(create);
});

test('what the engine published is told once, of whatever family', () => {
  const NetworkSettings = {
    Ports: {
      '80/tcp': [
        { HostIp: '0.0.0.0', HostPort: '32768' },
        { HostIp: '::', HostPort: '32768' },
      ],
      '81/tcp': null,
    },
  };
  expect(portsOf({ NetworkSettings } as unknown as ContainerInspect)).toEqual([
    { Protocol: 'tcp', TargetPort: 80, PublishedPort: 32768, PublishMode: 'host' },
  ]);
});

test('what the node publishes for a container whose engine does not is told as long as it runs', () => {
  const HostConfig = { PortBindings: { '80/tcp': [{ HostPort: '8080' }] } };
  const NetworkSettings = { Ports: {} };
  const told = (Running: boolean, settings: object = NetworkSettings) =>
    portsBesideEngine({ State: { Running }, HostConfig, NetworkSettings: settings } as unknown as ContainerInspect);
  const port = { Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' };
  expect(told(true)).toEqual([port]);
  expect(portsOf({ State: { Running: true }, HostConfig, NetworkSettings } as unknown as ContainerInspect)).toEqual([
    port,
  ]);
  expect(told(false)).toEqual([]);
  expect(told(true, { Ports: HostConfig.PortBindings })).toEqual([]);
});
