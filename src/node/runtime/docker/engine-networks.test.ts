import { expect, test } from 'vitest';
import type { Log } from '../../../base/index.ts';
import type { EngineConnection } from '../../../engine/docker/index.ts';
import type { NetworkId } from '../../../model/index.ts';
import { EngineNetworks } from './engine-networks.ts';

const network = (name: string) => ({ Id: `e-${name}`, Name: name, Labels: { 'ruche.network': name } });

/**
 * Creates a fake engine with one network per key. The values are the labels of the network's containers, running or
 * not.
 */
function engineWith(containers: Readonly<Record<string, ReadonlyArray<Readonly<Record<string, string>>>>>) {
  const existing = new Set(Object.keys(containers));
  const call: EngineConnection['call'] = async ({ method, path, query = {} }) => {
    if (method === 'DELETE') return void existing.delete(path.replace('/networks/e-', ''));
    if (path === '/networks') return [...existing].map(network);
    const [, name = ''] = JSON.parse(String(query.filters)).network;
    return containers[name]?.map((Labels) => ({ Labels }));
  };
  const log = { warn: (fields: unknown) => expect(fields).toBeUndefined() } as unknown as Log;
  return { existing, networks: new EngineNetworks({ connection: { call }, driver: 'ruche', log }) };
}

const taskLabels = { 'com.docker.swarm.task.id': 'task1' };

test('keeps networks that the node needs or that standalone containers use', async () => {
  const { existing, networks } = engineWith({ known: [], left: [taskLabels], empty: [], standalone: [taskLabels, {}] });
  await networks.removeUnused((id) => id === 'known');
  expect([...existing]).toEqual(['known', 'standalone']);
  await networks.removeAll();
  expect([...existing]).toEqual([]);
});

test('rejects an IPv6-only network and explains how to fix it', async () => {
  const { networks } = engineWith({});
  const six = { Network: 'six' as NetworkId, Name: 'six', Subnets: ['fd00::/64'] };
  await expect(networks.ensure(six)).rejects.toThrow('create it with an IPv4 subnet as well');
});

test("explains what to do if the engine has its own network with a cluster network's name", async () => {
  const call: EngineConnection['call'] = async ({ path }) =>
    path === '/networks' ? [] : { Id: 'compose', Name: 'shop_default' };
  const networks = new EngineNetworks({ connection: { call }, driver: 'ruche', log: {} as Log });
  const requested = { Network: 'id' as NetworkId, Name: 'shop_default', Subnets: ['10.0.0.0/24'] };
  await expect(networks.ensure(requested)).rejects.toMatchObject({
    message: expect.stringContaining('docker network rm shop_default'),
    remedies: [{ Kind: 'remove-engine-network', Name: 'shop_default' }],
  });
});
