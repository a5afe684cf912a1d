import { expect, test } from 'vitest';
import { web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import { chosenVxlanIds, type NetworkId, VXLAN_OPTION } from '../../model/index.ts';

const STOP_MS = 30_000;

/** A network that was removed together with its service, whose tasks need half a minute to stop. */
function scene(Options: Readonly<Record<string, string>> = {}) {
  const world = new World();
  world.addNodes(2);
  world.agents.behave('web:1', { stopMs: STOP_MS });
  const { ID: network } = world.createNetwork({ Name: 'gone', Options });
  const { ID } = world.createService(web(2, { TaskTemplate: { Networks: [{ Target: network }] } }));
  world.run(5);
  const ids = idsOf(world, network);
  world.removeService(ID);
  world.run(1);
  world.removeNetwork(network);
  return { world, ids };
}

const idsOf = (world: World, id: NetworkId) => chosenVxlanIds(world.network(id).Allocated?.Options);
const resting = (world: World) => world.view.cluster()?.Internal.RestingVxlanIds;

test('a new leader gives the VXLAN id of a removed network to no other one while tasks of that may still run', () => {
  const { world, ids } = scene();
  world.changeLeader();
  const { ID } = world.createNetwork({ Name: 'next' });
  world.run(1);
  expect(ids).toEqual([4096]);
  expect(idsOf(world, ID)).toEqual([4097]);
});

test('nor to one that asks for it: that waits and says for what', () => {
  const { world, ids } = scene({ [VXLAN_OPTION]: '5000' });
  expect(ids).toEqual([5000]);
  const { ID } = world.createNetwork({ Name: 'again', Options: { [VXLAN_OPTION]: '5000' } });
  for (let second = 0; second < STOP_MS / 1000; second++) {
    world.run(1);
    world.changeLeader();
  }
  expect(world.network(ID).Internal.Waiting).toBe(
    'VXLAN id 5000 was that of a network that was removed, and some of its tasks may still run',
  );
  world.run(15);
  expect(idsOf(world, ID)).toEqual([5000]);
  expect(resting(world)).toBeUndefined();
});

test('what was removed with nobody in it is free after a short rest, and nothing of it is kept', () => {
  const world = new World();
  const { ID } = world.createNetwork({ Name: 'gone', Options: { [VXLAN_OPTION]: '5000,5001' } });
  world.createNetwork({ Name: 'other', Options: { [VXLAN_OPTION]: '5002' } });
  const local = world.createNetwork({ Name: 'local', Driver: 'bridge' });
  world.settle();
  world.removeNetwork(local.ID);
  expect(resting(world)).toBeUndefined();
  world.removeNetwork(ID);
  expect(resting(world)).toMatchObject([{ Network: ID, Ids: [5000, 5001] }]);
  world.run(10);
  expect(resting(world)).toBeUndefined();
});
