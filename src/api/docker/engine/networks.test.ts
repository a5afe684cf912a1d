import { expect, test } from 'vitest';
import type { LocalEngine } from '../../../engine/index.ts';
import type { LocalNetworkRequest } from '../../engine-routes.ts';
import {
  type BridgeNetworkStore,
  type ConfigNetwork,
  type ConfigNetworkStore,
  handleLocalNetworkRequest,
} from './networks.ts';

// The handler uses only this method.
const engine = { listContainerSummaries: () => [] } as unknown as LocalEngine;

let stored: readonly ConfigNetwork[] = [];
const configNetworks: ConfigNetworkStore = {
  get all() {
    return stored;
  },
  change: async (update) => {
    stored = update(stored);
  },
};

const bridges: BridgeNetworkStore = {
  all: [{ Id: 'b'.repeat(64), Created: '', Spec: { Name: 'bridge' }, pools: [], mtu: 0 }],
  add: () => Promise.reject(new Error('unexpected call')),
  remove: () => Promise.reject(new Error('unexpected call')),
};

const request = (method: LocalNetworkRequest['method'], path: string, query = '', body?: object) => {
  const text = body === undefined ? undefined : JSON.stringify(body);
  const { signal } = new AbortController();
  return handleLocalNetworkRequest(
    engine,
    { configNetworks, bridges },
    { method, path: `/networks${path}`, query, body: text, apiMinor: 51, signal },
  );
};

test.each(['bridge', 'host', 'none'])('the %s network exists and cannot be removed', async (name) => {
  expect(await request('GET', `/${name}`)).toMatchObject({ Name: name });
  const expected = { kind: 'forbidden', message: `${name} is a pre-defined network and cannot be removed` };
  await expect(request('DELETE', `/${name}`)).rejects.toMatchObject(expected);
});

test('creates, inspects and removes a config-only network', async () => {
  const config = { Name: 'lan', ConfigOnly: true, Options: { parent: 'eth0' } };
  const IPAM = { Config: [{ Subnet: '192.0.2.0/24' }] };
  await request('POST', '/create', '', { ...config, IPAM });
  await expect(request('POST', '/create', '', config)).rejects.toMatchObject({ code: 'network-name-taken' });
  await expect(request('POST', '/create', '', { ...config, Name: 'other', Internal: true })).rejects.toMatchObject({
    kind: 'forbidden',
  });
  expect(await request('GET', '/lan')).toMatchObject({ ...config, Driver: 'null', Scope: 'local', IPAM });
  await request('DELETE', '/lan');
  await expect(request('GET', '/lan')).rejects.toMatchObject({ kind: 'notFound' });
});

test.each([
  ['--driver macvlan', { Driver: 'macvlan' }],
  ['--config-from', { ConfigFrom: { Network: 'lan' } }],
  ['--opt com.docker.network.bridge.enable_icc', { Options: { 'com.docker.network.bridge.enable_icc': 'false' } }],
])('rejects a local network with %s', async (flag, settings) => {
  await expect(request('POST', '/create', '', { Name: 'n', ...settings })).rejects.toThrow(
    `${flag} is not implemented`,
  );
});

test('rejects unknown drivers', async () => {
  const unknown = { kind: 'notFound', message: 'plugin "nosuch" not found' };
  await expect(request('POST', '/create', '', { Name: 'n', Driver: 'nosuch' })).rejects.toMatchObject(unknown);
});

test('filters the network list', async () => {
  const names = async (filters: object) => {
    const listed = await request('GET', '', `?${new URLSearchParams({ filters: JSON.stringify(filters) })}`);
    return (listed as ReadonlyArray<{ readonly Name: string }>).map(({ Name }) => Name);
  };
  expect(await names({})).toEqual(['bridge', 'host', 'none']);
  expect(await names({ driver: ['null'] })).toEqual(['none']);
  expect(await names({ scope: ['swarm'] })).toEqual([]);
  expect(await names({ type: ['custom'] })).toEqual([]);
});
