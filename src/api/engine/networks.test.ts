import { expect, test } from 'vitest';
import type { LocalEngine } from '../../engine/index.ts';
import type { NetworkQuestion } from '../ports.ts';
import type { ConfigNetwork, ConfigNetworkStore } from './networks.ts';
import { askLocalNetworks } from './networks.ts';

// The answers need this alone.
const engine = { listContainerSummaries: () => [] } as unknown as LocalEngine;

let made: readonly ConfigNetwork[] = [];
const configNetworks: ConfigNetworkStore = {
  get all() {
    return made;
  },
  change: async (update) => {
    made = update(made);
  },
};

const ask = (method: NetworkQuestion['method'], path: string, query = '', body?: object) => {
  const text = body === undefined ? undefined : JSON.stringify(body);
  const { signal } = new AbortController();
  return askLocalNetworks(
    { engine, configNetworks },
    { method, path: `/networks${path}`, query, body: text, apiMinor: 51, signal },
  );
};

test.each(['bridge', 'host', 'none'])('%s is there and can not be removed', async (name) => {
  expect(await ask('GET', `/${name}`)).toMatchObject({ Name: name });
  const refused = { kind: 'forbidden', message: `${name} is a pre-defined network and cannot be removed` };
  await expect(ask('DELETE', `/${name}`)).rejects.toMatchObject(refused);
});

test('networks of settings alone are kept, shown and removed', async () => {
  const config = { Name: 'lan', ConfigOnly: true, Options: { parent: 'eth0' } };
  const IPAM = { Config: [{ Subnet: '192.0.2.0/24' }] };
  await ask('POST', '/create', '', { ...config, IPAM });
  await expect(ask('POST', '/create', '', config)).rejects.toMatchObject({ code: 'network-name-taken' });
  await expect(ask('POST', '/create', '', { ...config, Internal: true })).rejects.toMatchObject({ kind: 'forbidden' });
  expect(await ask('GET', '/lan')).toMatchObject({ ...config, Driver: 'null', Scope: 'local', IPAM });
  await ask('DELETE', '/lan');
  await expect(ask('GET', '/lan')).rejects.toMatchObject({ kind: 'notFound' });
});

test('no others can be made, and of an unknown driver it is said so', async () => {
  await expect(ask('POST', '/create', '', { Name: 'n' })).rejects.toMatchObject({ code: 'not-built-yet' });
  const unknown = { kind: 'notFound', message: 'plugin "nosuch" not found' };
  await expect(ask('POST', '/create', '', { Name: 'n', Driver: 'nosuch' })).rejects.toMatchObject(unknown);
  await expect(ask('POST', '/host/connect', '', {})).rejects.toMatchObject({ code: 'not-built-yet' });
});

test('they are listed by filters', async () => {
  const names = async (filters: object) => {
    const listed = await ask('GET', '', `?${new URLSearchParams({ filters: JSON.stringify(filters) })}`);
    return (listed as ReadonlyArray<{ readonly Name: string }>).map(({ Name }) => Name);
  };
  expect(await names({})).toEqual(['bridge', 'host', 'none']);
  expect(await names({ driver: ['null'] })).toEqual(['none']);
  expect(await names({ scope: ['swarm'] })).toEqual([]);
  expect(await names({ type: ['custom'] })).toEqual([]);
});
