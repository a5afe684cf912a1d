import { expect, test } from 'vitest';
import { toReplicas, web } from '../../test/support/control/specs.ts';
import { World } from '../../test/support/control/world.ts';
import { MemoryLog } from '../../test/support/replication/fixtures.ts';
import { nodeObject, put, write } from '../../test/support/store/fixtures.ts';
import type { Network, NodeRange } from '../model/index.ts';
import { Store } from '../store/index.ts';
import { AddressWarnings, warnOnSubnetOverlaps } from './warnings.ts';

test('logs the node, route and network once when a host route overlaps a network', () => {
  const store = new Store();
  const log = new MemoryLog();
  store.onCommit((commit) => warnOnSubnetOverlaps(commit, store, log));
  const network = (count: number): Network => ({
    ID: `network${count}` as Network['ID'],
    Version: { Index: 0 },
    CreatedAt: '',
    UpdatedAt: '',
    Spec: { Name: `web${count}` },
    Allocated: { IPAM: { Config: [{ Subnet: `10.0.${count}.0/24` }] } },
    Internal: { Revision: 0 },
  });
  const node = (...Ranges: readonly NodeRange[]) => ({
    ...nodeObject(),
    Description: { Hostname: 'host1', Internal: { Ranges } },
  });
  const route: NodeRange = { Prefix: '10.0.0.0/16', Kind: 'route', Interface: 'tun0' };
  for (let count = 1; count <= 7; count++) write(store, [{ kind: 'put', table: 'network', object: network(count) }]);
  write(store, [put('node', node())]);
  expect(log.events).toEqual([]);
  write(store, [put('node', node(route))]);
  write(store, [put('node', node({ ...route }))]);
  expect(log.events).toEqual(['warn node overlaps networks']);
  expect(log.fields).toMatchObject([{ nodeId: nodeObject().ID, node: 'host1', count: 7 }]);
  expect(log.fields[0]?.overlaps).toHaveLength(5);
  expect(log.fields[0]?.overlaps).toContain('route 10.0.0.0/16 of tun0 overlaps web1 (10.0.1.0/24)');
});

test('logs once when a network is nearly full and once when it is full, until its usage has dropped', () => {
  const world = new World();
  const log = new MemoryLog();
  const warnings = new AddressWarnings();
  world.store.onCommit((commit) => warnings.onCommit(commit, world.view, log));
  world.addNode();
  const network = world.createNetwork({ Name: 'small', IPAM: { Config: [{ Subnet: '10.1.0.0/28' }] } });
  const { ID } = world.createService(web(0, { TaskTemplate: { Networks: [{ Target: network.ID }] } }));
  const scaleTo = (...counts: readonly number[]) => {
    const before = log.events.length;
    for (const replicas of counts) {
      world.updateService(ID, toReplicas(replicas));
      world.run(60);
    }
    return log.events.slice(before);
  };
  expect(scaleTo(8)).toEqual([]);
  expect(scaleTo(9, 8, 10)).toEqual(['warn network is running out of addresses']);
  expect(scaleTo(11, 10, 11)).toEqual(['warn network has run out of addresses']);
  expect(scaleTo(1, 9)).toEqual(['warn network is running out of addresses']);
  expect(log.fields[0]).toMatchObject({ network: 'small', used: 11, capacity: 13 });
});
