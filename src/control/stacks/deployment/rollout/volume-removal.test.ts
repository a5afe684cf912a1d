import { expect, test } from 'vitest';
import { FailoverWorld } from '../../../../../test/support/control/failover-world.ts';
import { nodesWithVolumes } from './volume-removal.ts';

test('a removal does not skip a former primary that is down, which would return with outdated data', () => {
  const world = new FailoverWorld();
  const downNodes = () => nodesWithVolumes(world.view, 'shop').flatMap(({ nodeId, isDown }) => (isDown ? nodeId : []));
  world.losePrimary();
  world.work(45);
  expect(world.volume.NodeID).toBe(world.standby);
  expect(downNodes()).toEqual([world.primary]);
  expect(nodesWithVolumes(world.view, 'blog').filter(({ isDown }) => isDown)).toEqual([]);
});
