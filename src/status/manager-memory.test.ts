import { expect, test } from 'vitest';
import { web } from '../../test/support/control/specs.ts';
import { World } from '../../test/support/control/world.ts';
import { taskCapacityWarnings } from './manager-memory.ts';

test.each([
  [44, []],
  [45, [expect.stringMatching(/stores 45 tasks.*manager host1 .* enough for 64\./)]],
])('warns about %i tasks only if the history will soon be trimmed', (replicas, expected) => {
  const world = new World();
  world.addNode({ role: 'manager', memoryMiB: 1 });
  world.createService(web(replicas));
  world.run(10);
  expect(taskCapacityWarnings(world.store).map(({ Message }) => Message)).toEqual(expected);
});
