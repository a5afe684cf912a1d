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

/** An engine with these networks, and what it was asked to make. */
function engineWith(...networks: ReadonlyArray<{ readonly Name: string }>) {
  const made: unknown[] = [];
  const call = async ({ method, path, body }: { method: string; path: string; body?: unknown }) => {
    if (path === '/networks') return [];
    if (method === 'POST') return { Id: `made${made.push(body)}` };
    const found = networks.find(({ Name }) => path === `/networks/${Name}`);
    if (found === undefined) throw engineError('engine-said-not-found', { text: 'no such network' });
    return found;
  };
  const connection = { call } as unknown as EngineConnection;
  return { made, networks: new EngineNetworks({ connection, driver: 'ruche', log: undefined as never }) };
}

const vlan = { Network, Name: 'vlan', Subnets: [], Internal: false, Driver: { Name: 'macvlan', ConfigFrom: 'config' } };

test('a network that each node has for itself is made with the settings of this one', async () => {
  const { made, networks } = engineWith({ Name: 'config', ConfigOnly: true, ...settings } as { Name: string });
  await networks.make(vlan);
  expect(made).toEqual([
    expect.objectContaining({ Name: 'vlan', Driver: 'macvlan', ...settings, Labels: { 'ruche.network': Network } }),
  ]);
});

test('a node without these settings says which network it lacks', async () => {
  const missing = 'configuration network "config" does not exist on this node';
  await expect(engineWith().networks.make(vlan)).rejects.toThrow(missing);
  await expect(engineWith({ Name: 'config' }).networks.make(vlan)).rejects.toThrow(missing);
});
