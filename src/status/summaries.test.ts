import { expect, test } from 'vitest';
import { job, StackWorld } from '../../test/support/control/stack-world.ts';
import { summarizeService } from './summaries.ts';

test('marks a job that a rollback restored without running it, until the next deployment runs it', () => {
  const world = new StackWorld();
  const summary = () => summarizeService(world.view, world.named('migrate'));
  world.deploy([job('migrate', 'job:1')]);
  world.deploy([job('migrate', 'job:2')]);
  expect(summary()).not.toHaveProperty('Skipped');
  world.rollBack();
  expect(summary()).toMatchObject({ Skipped: true, CompletedTasks: 0, DesiredTasks: 0 });
  world.deploy([job('migrate', 'job:2')]);
  expect(summary()).not.toHaveProperty('Skipped');
});

test.each([
  ['job:1', 0],
  ['job:bad', 1],
])('a job with the image %s is missing %i tasks after its run', (image, DesiredTasks) => {
  const world = new StackWorld();
  world.deploy([job('migrate', image)]);
  expect(summarizeService(world.view, world.named('migrate'))).toMatchObject({ RunningTasks: 0, DesiredTasks });
});

test('does not mark a scheduled job that waits for its first run', () => {
  const world = new StackWorld();
  world.deploy([job('report', 'job:1', { Labels: { 'ruche.cron.schedule': '30 * * * *' } })]);
  expect(summarizeService(world.view, world.named('report'))).not.toHaveProperty('Skipped');
});
