import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../../test/support/control/stack-world.ts';

function running(Order: 'stop-first' | 'start-first') {
  const world = new StackWorld();
  for (const image of ['app:1', 'app:2']) world.agents.setBehavior(image, { stopMs: 10_000, isKilled: true });
  const release = (image: string, container = {}) => {
    const { Notes = [] } = world.deploy([service('app', image, { UpdateConfig: { Order }, container })]);
    world.run(30);
    return Notes;
  };
  expect(release('app:1')).toEqual([]);
  return release;
}

test('a stop-first release reports the kill, and the next one without a kill does not', () => {
  const release = running('stop-first');
  expect(release('app:3')).toEqual([expect.stringMatching(/^An old task of shop_app was killed.*init: true/)]);
  expect(release('app:4')).toEqual([]);
});

test('a kill after the end of a start-first release is reported by the next one, unless that one fixes it', () => {
  const release = running('start-first');
  release('app:2');
  expect(release('app:1')).toEqual([expect.stringMatching(/^After the previous release, an old task of shop_app/)]);
  expect(release('app:3', { Init: true })).toEqual([]);
});
