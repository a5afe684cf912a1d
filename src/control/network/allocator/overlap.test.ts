import { expect, test } from 'vitest';
import { World } from '../../../../test/support/control/world.ts';
import type { NodeId, NodeRange } from '../../../model/index.ts';
import { describeOverlaps, newOverlaps } from './overlap.ts';

const tunnel: NodeRange = { Prefix: '10.0.0.128/25', Kind: 'route', Interface: 'tun0' };
const lan: NodeRange = { Prefix: '192.168.1.0/24', Kind: 'route', Interface: 'eth0' };

function reportRanges(world: World, id: NodeId, ...Ranges: readonly NodeRange[]) {
  const before = world.node(id);
  world.changeNode(id, (node) => ({ ...node, Description: { ...node.Description, Internal: { Ranges } } }));
  return newOverlaps(world.view, before, world.node(id));
}

test('reports a new route that overlaps a network once, and lists it while it exists', () => {
  const world = new World();
  const { ID: node } = world.addNode();
  const { ID } = world.createNetwork({ Name: 'web' });
  world.createNetwork({ Name: 'other' });
  world.settle();
  const listed = () => describeOverlaps(world.view, world.network(ID));
  expect(reportRanges(world, node, lan)).toEqual([]);
  expect(listed()).toEqual([]);
  expect(reportRanges(world, node, lan, tunnel)).toEqual([
    { network: 'web', subnet: '10.0.0.0/24', description: 'route 10.0.0.128/25 of tun0' },
  ]);
  expect(listed()).toEqual(['route 10.0.0.128/25 of tun0 on node host1']);
  expect(reportRanges(world, node, tunnel)).toEqual([]);
  expect(reportRanges(world, node, lan)).toEqual([]);
  expect(listed()).toEqual([]);
  expect(world.network(ID).Allocated?.IPAM.Config).toEqual([{ Subnet: '10.0.0.0/24', Gateway: '10.0.0.1' }]);
});

test('reports an overlapping route of a node that joins later, and ignores networks without a subnet', () => {
  const world = new World();
  world.createNetwork({ Name: 'web', IPAM: { Config: [{ Subnet: '10.0.0.0/16' }] } });
  world.settle();
  const waiting = world.createNetwork({ Name: 'waiting', IPAM: { Config: [{ Subnet: '10.0.0.0/24' }] } });
  world.settle();
  const { ID } = world.addNode();
  expect(reportRanges(world, ID, tunnel).map(({ network }) => network)).toEqual(['web']);
  expect(describeOverlaps(world.view, world.network(waiting.ID))).toEqual([]);
});
