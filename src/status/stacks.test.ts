import { expect, test } from 'vitest';
import { StackWorld, service } from '../../test/support/control/stack-world.ts';
import { shortenedHistoryWarnings, stackProblems } from './stacks.ts';

const HOUR_MS = 60 * 60_000;

test('the status reports for a day that a full disk has cost a stack its old revisions', () => {
  const world = new StackWorld();
  world.deploy([service('web', 'web:1')]);
  const At = world.clock.now();
  const warningsAfter = (hours: number) => shortenedHistoryWarnings(world.view, undefined, At + hours * HOUR_MS);
  expect(warningsAfter(0)).toEqual([]);

  const object = { ...world.stack, HistoryShortened: { At, Manager: 'node1' } };
  world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'stack', object }] }]);
  const Message = expect.stringContaining(
    'stack shop has lost old revisions and keeps 1, because node1 was low on disk',
  );
  expect(warningsAfter(23)).toEqual([{ Message, Stack: 'shop' }]);
  expect(warningsAfter(25)).toEqual([]);
});

test('the status advises a rollback only if an earlier revision has worked', () => {
  const world = new StackWorld();
  const messages = () => stackProblems(world.view, undefined).map(({ Message }) => Message);
  world.deploy([service('web', 'crash:1')]);
  expect(messages()).toEqual([expect.stringMatching(/and deploy it again$/)]);

  world.deploy([service('web', 'web:1')]);
  world.rollBack(1);
  expect(messages()).toEqual([expect.stringMatching(/or run: ruche rollback shop$/)]);
});
