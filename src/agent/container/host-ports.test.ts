import { expect, test } from 'vitest';
import type { ContainerInspect } from '../../engine/index.ts';
import { hostPorts, portsPublishedByNode, publishedPorts, reportedPorts, withPorts } from './host-ports.ts';

const ports = [
  { Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' },
  { Protocol: 'udp', TargetPort: 53, PublishMode: 'host' },
  { Protocol: 'tcp', TargetPort: 81, PublishedPort: 8081, PublishMode: 'ingress' },
] as const;

test('passes host-mode ports to the engine and omits ingress ports', () => {
  const create = { Image: 'web', HostConfig: { Init: true } };
  expect(withPorts(create, hostPorts({ Spec: {}, EndpointSpec: { Ports: ports } }))).toEqual({
    Image: 'web',
    ExposedPorts: { '80/tcp': {}, '53/udp': {} },
    HostConfig: { Init: true, PortBindings: { '80/tcp': [{ HostPort: '8080' }], '53/udp': [{ HostPort: '' }] } },
  });
  expect(withPorts(create, hostPorts({ Spec: {} }))).toBe(create);
});

test('adds no port bindings to a container on the host network', () => {
  const create = { Image: 'web', HostConfig: { NetworkMode: 'host' } };
  expect(withPorts(create, hostPorts({ Spec: {}, EndpointSpec: { Ports: ports } }))).toBe(create);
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

const LABEL = 'ruche.container.publish-addresses';
const templateWith = (value: string, EnabledLabels = [LABEL]) => ({
  Spec: { ContainerSpec: { Labels: { [LABEL]: value }, EnabledLabels } },
  EndpointSpec: { Ports: ports },
});

test('binds a port to each of its addresses, and leaves the other ports on all addresses', () => {
  const create = withPorts({ Image: 'web' }, hostPorts(templateWith('127.0.0.1:8080,10.0.0.5:8080')));
  expect(create.HostConfig?.PortBindings).toEqual({
    '80/tcp': [
      { HostIp: '127.0.0.1', HostPort: '8080' },
      { HostIp: '10.0.0.5', HostPort: '8080' },
    ],
    '53/udp': [{ HostPort: '' }],
  });
});

test('a restarted task keeps both the number that it got and its address', () => {
  const reported = [ports[0], { ...ports[1], PublishedPort: 40_000 }];
  expect(hostPorts(templateWith('127.0.0.1:0/udp'), reported)).toEqual([
    ports[0],
    { ...ports[1], PublishedPort: 40_000, HostIp: '127.0.0.1' },
  ]);
});

test('a restarted daemon recovers the addresses, and the task status lists the port once', () => {
  const addresses = ['127.0.0.1', '10.0.0.5'];
  const HostConfig = { PortBindings: { '80/tcp': addresses.map((HostIp) => ({ HostIp, HostPort: '8080' })) } };
  const container = { State: { Running: true }, HostConfig } as unknown as ContainerInspect;
  expect(publishedPorts(container)).toEqual(addresses.map((HostIp) => ({ ...ports[0], HostIp })));
  expect(reportedPorts(container)).toEqual([ports[0]]);
});
