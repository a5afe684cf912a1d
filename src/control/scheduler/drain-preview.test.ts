import { expect, test } from 'vitest';
import { globalWeb, web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import type { ServiceSpec } from '../../model/index.ts';
import { previewDrain } from './drain-preview.ts';

const oneCpu = { TaskTemplate: { Resources: { Reservations: { NanoCPUs: 1e9 } } } };

test.each<[string, ServiceSpec[], string[]]>([
  ['the reservations of one service', [web(3, oneCpu)], ['moves', 'moves', 'pending']],
  [
    'the reservations of several services',
    [web(2, oneCpu), web(1, { ...oneCpu, Name: 'api' })],
    ['moves', 'moves', 'pending'],
  ],
  [
    'the tasks that the other node has',
    [web(2, oneCpu), globalWeb({ ...oneCpu, Name: 'agent' })],
    ['moves', 'pending', 'stops'],
  ],
  ['the restart condition', [web(1, { TaskTemplate: { RestartPolicy: { Condition: 'none' } } })], ['stops']],
])('agrees with a real drain about %s', (_name, specs, expected) => {
  const world = new World();
  const drained = world.addNode({ cpus: 8 });
  for (const spec of specs) world.createService(spec);
  world.settle();
  const other = world.addNode({ cpus: 2 });
  world.settle();
  const outcomes = previewDrain(world.view, drained.ID).map(({ outcome }) => outcome);
  expect(outcomes.sort()).toEqual(expected);

  world.setAvailability(drained.ID, 'drain');
  world.settle();
  const moved = [...world.view.tasksOfNode(other.ID)].filter(({ Slot }) => Slot > 0);
  expect(moved.length).toBe(expected.filter((outcome) => outcome === 'moves').length);
});
