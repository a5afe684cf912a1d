import { expect, onTestFinished, test } from 'vitest';
import { startApi } from '../../../../test/conformance/harness/start-api.ts';
import { job, StackWorld } from '../../../../test/support/control/stack-world.ts';
import { scheduledJobSchema } from '../../../contract/index.ts';
import { findViolation } from '../../../model/index.ts';

test('a run reports how many of its tasks are not listed', async () => {
  const world = new StackWorld();
  const Mode = { ReplicatedJob: { TotalCompletions: 60, MaxConcurrent: 60 } };
  world.deploy([job('report', 'job:1', { Mode, Labels: { 'ruche.cron.schedule': '30 * * * *' } })]);
  world.run(3_600);
  const api = await startApi(world.store);
  onTestFinished(api.stop);
  const { body } = await api.request('GET', '/ruche/v1/services/shop_report/runs');
  expect(findViolation(scheduledJobSchema, body)).toBeUndefined();
  expect(body.Runs).toMatchObject([{ State: 'succeeded', TaskIDs: { length: 50 }, UnlistedTasks: 10 }]);
});
