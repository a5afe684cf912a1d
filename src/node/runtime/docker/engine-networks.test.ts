import { expect, test } from 'vitest';
import type { EngineConnection } from '../../../engine/docker/index.ts';
import type { NetworkId } from '../../../model/index.ts';
import type { Log } from '../../context.ts';
import { EngineNetworks } from './engine-networks.ts';

const network = (name: string) => ({ Id: `e-${name}`, Name: name, Labels: { 'ruche.network': name } });

/** An engine with a network for each name, and the labels of the containers that are on them, running or not. */
function engineWith(containers: Readonly<Record<string, ReadonlyArray<Readonly<Record<string, string>>>>>) {
  const there = new Set(Object.keys(containers));
  const call: EngineConnection['call'] = async ({ method, path, query = {} }) => {
    if (method === 'DELETE') return void there.delete(path.replace('/networks/e-', ''));
    if (path === '/networks') return [...there].map(network);
    const [, name = ''] = JSON.parse(String(query.filters)).network;
    return containers[name]?.map((Labels) => ({ Labels }));
  };
  const log = { warn: (facts: unknown) => expect(facts).toBeUndefined() } as unknown as Log;
  return { there, networks: new EngineNetworks({ connection: { call }, driver: 'ruche', log }) };
}

const ofTask = { 'com.docker.swarm.task.id': 'task1' };

test('a network stays on the engine for the node’s part in it, and for containers by hand that may start again', async () => {
  const { there, networks } = engineWith({ known: [], left: [ofTask], empty: [], byhand: [ofTask, {}] });
  await networks.removeOthers((id) => id === 'known');
  expect([...there]).toEqual(['known', 'byhand']);
  await networks.removeAll();
  expect([...there]).toEqual([]);
});

test('what an engine can not have is refused with what to do', async () => {
  const { networks } = engineWith({});
  const six = { Network: 'six' as NetworkId, Name: 'six', Subnets: ['fd00::/64'] };
  await expect(networks.make(six)).rejects.toThrow('make it with an IPv4 subnet as well');
});
