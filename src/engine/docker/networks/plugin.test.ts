import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { EngineEndpoint, EngineSubnet } from './driver.ts';
import { DriverPlugin } from './plugin.ts';

let directory = '';
let plugin: DriverPlugin;
let calls: unknown[];
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-plugin-'));
  calls = [];
  plugin = createPlugin();
  await plugin.listen();
});
afterEach(async () => {
  await plugin.close();
  await rm(directory, { recursive: true });
});

function createPlugin(isServing = true): DriverPlugin {
  const driver = {
    allocateAddress: async ({ network, subnet }: EngineSubnet, requested = '10.0.1.77') => {
      calls.push(['take', network]);
      return `${requested}/${subnet.split('/')[1]}`;
    },
    releaseAddress: async (_subnet: EngineSubnet, address: string) => void calls.push(['release', address]),
    macAddress: () => '02:42:0a:00:01:05',
    connect: async ({ addresses }: EngineEndpoint) => {
      calls.push(['connect', addresses]);
      return {
        device: 'rd1',
        gateway: '10.0.1.2',
        routes: [{ to: '10.9.0.0/16' }, { to: '10.8.0.1/32', via: '10.0.1.2' }],
      };
    },
    leave: ({ addresses }: EngineEndpoint) => void calls.push(['leave', addresses]),
    disconnect: async (id: string) => void calls.push(['disconnect', id]),
  };
  const created = new DriverPlugin({ name: 'ruche', socket: join(directory, 'own.sock'), directory });
  if (isServing) created.serve(driver);
  return created;
}

/** Sends a request to the plugin, as a Docker Engine does. */
async function callPlugin(path: string, payload: object = {}): Promise<unknown> {
  const { Client } = await import('undici');
  const client = new Client('http://plugin', { socketPath: join(directory, 'ruche.sock') });
  const { body } = await client.request({ method: 'POST', path: `/${path}`, body: JSON.stringify(payload) });
  const response = await body.json();
  await client.close();
  return response;
}

const Options = { 'ruche.network': 'net1' };

test('creates the endpoint of a container with 10,000 ports', async () => {
  const ports = Array.from({ length: 10_000 }, (_, index) => ({ Proto: 6, Port: 10_000 + index }));
  const bindings = ports.map((port) => ({ ...port, IP: '', HostIP: '', HostPort: port.Port, HostPortEnd: port.Port }));
  const request = {
    EndpointID: 'e1',
    Interface: { Address: '10.0.1.5/24' },
    Options: { 'com.docker.network.endpoint.exposedports': ports, 'com.docker.network.portmap': bindings },
  };
  expect(JSON.stringify(request).length).toBeGreaterThan(1024 * 1024);
  expect(await callPlugin('NetworkDriver.CreateEndpoint', request)).toEqual({
    Interface: { MacAddress: '02:42:0a:00:01:05' },
  });
});

test('allocates and releases the addresses and interfaces of a container', async () => {
  expect(await callPlugin('Plugin.Activate')).toEqual({ Implements: ['NetworkDriver', 'IpamDriver'] });
  const pool = { PoolID: 'net1 10.0.1.0/24', Pool: '10.0.1.0/24' };
  expect(await callPlugin('IpamDriver.RequestPool', { Pool: '10.0.1.0/24', Options })).toEqual(pool);
  const forGateway = { RequestAddressType: 'com.docker.network.gateway' };
  expect(await callPlugin('IpamDriver.RequestAddress', { ...pool, Address: '10.0.1.1', Options: forGateway })).toEqual({
    Address: '10.0.1.1/24',
  });
  expect(await callPlugin('IpamDriver.RequestAddress', { ...pool, Address: '10.0.1.5' })).toEqual({
    Address: '10.0.1.5/24',
  });
  expect(await callPlugin('IpamDriver.RequestAddress', pool)).toEqual({ Address: '10.0.1.77/24' });
  const Interface = { Address: '10.0.1.5/24', AddressIPv6: '', MacAddress: '' };
  expect(await callPlugin('NetworkDriver.CreateEndpoint', { EndpointID: 'e1', Interface })).toEqual({
    Interface: { MacAddress: '02:42:0a:00:01:05' },
  });
  expect(await callPlugin('NetworkDriver.Join', { EndpointID: 'e1', SandboxKey: '/run/x' })).toEqual({
    InterfaceName: { SrcName: 'rd1', DstPrefix: 'eth' },
    Gateway: '10.0.1.2',
    StaticRoutes: [
      { Destination: '10.9.0.0/16', RouteType: 1 },
      { Destination: '10.8.0.1/32', RouteType: 0, NextHop: '10.0.1.2' },
    ],
    DisableGatewayService: true,
  });
  for (const path of ['Leave', 'DeleteEndpoint', 'DeleteNetwork'])
    expect(await callPlugin(`NetworkDriver.${path}`, { EndpointID: 'e1' })).toEqual({});
  expect(await callPlugin('IpamDriver.ReleaseAddress', { ...pool, Address: '10.0.1.5' })).toEqual({});
  expect(calls).toEqual([
    ['take', 'net1'],
    ['take', 'net1'],
    ['connect', ['10.0.1.5/24']],
    ['leave', ['10.0.1.5/24']],
    ['disconnect', 'e1'],
    ['release', '10.0.1.5'],
  ]);
});

test('returns the reason for a rejected request to the engine', async () => {
  const errorMessage = async (path: string, payload: object) =>
    ((await callPlugin(path, payload)) as { Err: string }).Err;
  expect(await errorMessage('IpamDriver.RequestPool', { Pool: '10.0.1.0/24' })).toContain('--driver overlay');
  const Interface = { Address: '10.0.1.5/24', MacAddress: '02:00:00:00:00:01' };
  expect(await errorMessage('NetworkDriver.CreateEndpoint', { EndpointID: 'e', Interface })).toContain(
    'remove --mac-address',
  );
  expect(await errorMessage('NetworkDriver.Join', { EndpointID: 'gone' })).toContain('start the container again');
});

test('responds immediately to an engine that starts before the driver is ready', async () => {
  await plugin.close();
  plugin = createPlugin(false);
  await plugin.listen();
  const pool = { PoolID: 'net1 10.0.1.0/24', Pool: '10.0.1.0/24' };
  expect(await callPlugin('IpamDriver.RequestPool', { Pool: '10.0.1.0/24', Options })).toEqual(pool);
  expect(await callPlugin('NetworkDriver.CreateNetwork')).toEqual({});
  expect(await callPlugin('IpamDriver.RequestAddress', pool)).toMatchObject({
    Err: expect.stringContaining('not ready'),
  });
});

test('keeps the plugin name across restarts and leaves no files after removal', async () => {
  await plugin.close();
  expect(await readdir(directory)).toEqual(['own.sock', 'ruche.sock']);
  plugin = createPlugin();
  await plugin.listen();
  expect(await callPlugin('Plugin.Activate')).toMatchObject({ Implements: expect.anything() });
  await plugin.close();
  await plugin.remove();
  expect(await readdir(directory)).toEqual([]);
});
