import { expect, test } from 'vitest';
import { World } from '../../../test/support/control/world.ts';
import type { NodeId, NodeRange } from '../../model/index.ts';
import { newOverlaps, overlapsOf } from './overlap.ts';

const tunnel: NodeRange = { Prefix: '10.0.0.128/25', Kind: 'route', Interface: 'tun0' };
const lan: NodeRange = { Prefix: '192.168.1.0/24', Kind: 'route', Interface: 'eth0' };

function tells(world: World, id: NodeId, ...Ranges: readonly NodeRange[]) {
  const before = world.node(id);
  world.changeNode(id, (node) => ({ ...node, Description: { ...node.Description, Internal: { Ranges } } }));
  return newOverlaps(world.view, before, world.node(id));
}

test('a route that a node gets over a network that is there is told once, and shown as long as it is there', () => {
  const world = new World();
  const { ID: node } = world.addNode();
  const { ID } = world.createNetwork({ Name: 'web' });
  world.createNetwork({ Name: 'other' });
  world.settle();
  const shown = () => overlapsOf(world.view, world.network(ID));
  expect(tells(world, node, lan)).toEqual([]);
  expect(shown()).toEqual([]);
  expect(tells(world, node, lan, tunnel)).toEqual([
    { network: 'web', subnet: '10.0.0.0/24', what: 'route 10.0.0.128/25 of tun0' },
  ]);
  expect(shown()).toEqual(['route 10.0.0.128/25 of tun0 on node host1']);
  expect(tells(world, node, tunnel)).toEqual([]);
  expect(tells(world, node, lan)).toEqual([]);
  expect(shown()).toEqual([]);
  expect(world.network(ID).Allocated?.IPAM.Config).toEqual([{ Subnet: '10.0.0.0/24', Gateway: '10.0.0.1' }]);
});

test('so is one that a node brings which joins later; a network without subnet has nothing to overlap', () => {
  const world = new World();
  world.createNetwork({ Name: 'web', IPAM: { Config: [{ Subnet: '10.0.0.0/16' }] } });
  world.settle();
  const waiting = world.createNetwork({ Name: 'waiting', IPAM: { Config: [{ Subnet: '10.0.0.0/24' }] } });
  world.settle();
  const { ID } = world.addNode();
  expect(tells(world, ID, tunnel).map(({ network }) => network)).toEqual(['web']);
  expect(overlapsOf(world.view, world.network(waiting.ID))).toEqual([]);
});
