import { expect, test } from 'vitest';
import { cluster, taskObject } from '../../../test/support/store/fixtures.ts';
import type { Changed } from '../../store/index.ts';
import { RestartCounts, serviceMetrics } from './service-metrics.ts';
import { formatMetrics } from './text-format.ts';

test('the leader counts each restart once, until the service is removed', () => {
  const store = cluster({ service: { replicas: 3 } });
  const restarts = new RestartCounts();
  const record = (change: Changed, isLeader = true) =>
    restarts.record({ index: 1, storeTime: 0, changes: [change] }, isLeader);
  const after = taskObject(store, { slot: 2, internal: { IsRestart: true } });
  const created = { table: 'task', id: after.ID, after } as const;
  record(created);
  record(created, false);
  record({ ...created, before: after });
  record({ ...created, after: taskObject(store, { slot: 1 }) });
  expect(restarts.of(after.ServiceID)).toEqual([['2', 1]]);

  const text = formatMetrics(serviceMetrics(store, restarts));
  expect(text).toMatch(/^ruche_service_replicas_desired\{.*mode="replicated"\} 3$/m);
  expect(text).toMatch(/^ruche_service_restarts_total\{.*\} 1$/m);
  expect(text).toMatch(/^ruche_task_restarts_total\{.*slot="2"\} 1$/m);

  const before = store.get('service', after.ServiceID) ?? expect.unreachable();
  record({ table: 'service', id: before.ID, before }, false);
  expect(restarts.of(after.ServiceID)).toEqual([]);
});
