import { expect, test } from 'vitest';
import { web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { type NetworkId, requestedVxlanIds, VXLAN_OPTION } from '../../../model/index.ts';

const STOP_MS = 30_000;

/** Removes a network together with its service, whose tasks take 30 seconds to stop. */
function setup(Options: Readonly<Record<string, string>> = {}) {
  const world = new World();
  world.addNodes(2);
  world.agents.setBehavior('web:1', { stopMs: STOP_MS });
  const { ID: network } = world.createNetwork({ Name: 'gone', Options });
  const { ID } = world.createService(web(2, { TaskTemplate: { Networks: [{ Target: network }] } }));
  world.run(5);
  const ids = vxlanIdsOf(world, network);
  world.removeService(ID);
  world.run(1);
  world.removeNetwork(network);
  return { world, ids };
}

const vxlanIdsOf = (world: World, id: NetworkId) => requestedVxlanIds(world.network(id).Allocated?.Options);
const cooldowns = (world: World) => world.view.cluster()?.Internal.VxlanIdCooldowns;

test('a new leader does not reuse the VXLAN ID of a removed network while its tasks may still be running', () => {
  const { world, ids } = setup();
  world.changeLeader();
  const { ID } = world.createNetwork({ Name: 'next' });
  world.run(1);
  expect(ids).toEqual([4096]);
  expect(vxlanIdsOf(world, ID)).toEqual([4097]);
});

test('a network that requests a VXLAN ID in cooldown waits and reports the reason', () => {
  const { world, ids } = setup({ [VXLAN_OPTION]: '5000' });
  expect(ids).toEqual([5000]);
  const { ID } = world.createNetwork({ Name: 'again', Options: { [VXLAN_OPTION]: '5000' } });
  for (let second = 0; second < STOP_MS / 1000; second++) {
    world.run(1);
    world.changeLeader();
  }
  expect(world.network(ID).Internal.PendingReason).toBe(
    'VXLAN ID 5000 belonged to a removed network whose tasks may still be running',
  );
  world.run(15);
  expect(vxlanIdsOf(world, ID)).toEqual([5000]);
  expect(cooldowns(world)).toBeUndefined();
});

test('frees the VXLAN IDs of an empty network after a short cooldown and deletes the record', () => {
  const world = new World();
  const { ID } = world.createNetwork({ Name: 'gone', Options: { [VXLAN_OPTION]: '5000,5001' } });
  world.createNetwork({ Name: 'other', Options: { [VXLAN_OPTION]: '5002' } });
  const local = world.createNetwork({ Name: 'local', Driver: 'bridge' });
  world.settle();
  world.removeNetwork(local.ID);
  expect(cooldowns(world)).toBeUndefined();
  world.removeNetwork(ID);
  expect(cooldowns(world)).toMatchObject([{ Network: ID, Ids: [5000, 5001] }]);
  world.run(10);
  expect(cooldowns(world)).toBeUndefined();
});
