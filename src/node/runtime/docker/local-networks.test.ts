import { expect, test } from 'vitest';
import type { EngineConnection } from '../../../engine/docker/index.ts';
import { engineError } from '../../../engine/index.ts';
import type { NetworkId } from '../../../model/index.ts';
import { EngineNetworks } from './engine-networks.ts';

const Network = 'vlan-id' as NetworkId;
const settings = {
  IPAM: { Config: [{ Subnet: '192.0.2.0/24', IPRange: '192.0.2.64/28' }] },
  Options: { parent: 'eth0' },
};

/** Creates a fake engine with the given networks, and records the create requests that it receives. */
function engineWith(...networks: ReadonlyArray<{ readonly Name: string }>) {
  const created: unknown[] = [];
  const call = async ({ method, path, body }: { method: string; path: string; body?: unknown }) => {
    if (path === '/networks') return [];
    if (method === 'POST') return { Id: `made${created.push(body)}` };
    const found = networks.find(({ Name }) => path === `/networks/${Name}`);
    if (found === undefined) throw engineError('engine-returned-not-found', { text: 'no such network' });
    return found;
  };
  const connection = { call } as unknown as EngineConnection;
  return { created, networks: new EngineNetworks({ connection, driver: 'ruche', log: undefined as never }) };
}

const vlan = { Network, Name: 'vlan', Subnets: [], Internal: false, Driver: { Name: 'macvlan', ConfigFrom: 'config' } };

test("creates a node-local network with the settings of this node's config-only network", async () => {
  const { created, networks } = engineWith({ Name: 'config', ConfigOnly: true, ...settings } as { Name: string });
  await networks.ensure(vlan);
  expect(created).toEqual([
    expect.objectContaining({ Name: 'vlan', Driver: 'macvlan', ...settings, Labels: { 'ruche.network': Network } }),
  ]);
});

test('names the missing config-only network in the error', async () => {
  const missing = 'configuration network "config" does not exist on this node';
  await expect(engineWith().networks.ensure(vlan)).rejects.toThrow(missing);
  await expect(engineWith({ Name: 'config' }).networks.ensure(vlan)).rejects.toThrow(missing);
});
