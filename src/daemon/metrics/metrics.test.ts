import { expect, test } from 'vitest';
import { cluster, taskObject } from '../../../test/support/store/fixtures.ts';
import type { Task } from '../../model/index.ts';
import type { Changed } from '../../store/index.ts';
import type { Histogram } from './histogram.ts';
import { Metrics } from './metrics.ts';
import { SyncMonitor } from './sync-monitor.ts';
import type { Sample } from './text-format.ts';

const totals = (samples: readonly Sample[]) =>
  samples.filter(({ suffix }) => suffix === '_sum' || suffix === '_count').map(({ value }) => value);
const sumAndCount = (histogram: Histogram) => totals(histogram.samples());

test('measures task scheduling and startup latency in store time', () => {
  const metrics = new Metrics();
  const store = cluster({ service: {} });
  const task = (state: Task['Status']['State'], AppliedAt: number): Task => ({
    ...taskObject(store, { state, internal: { AppliedAt } }),
    CreatedAt: '1970-01-01T00:00:01Z',
  });
  const record = (after: Task, before?: Task) => {
    const change: Changed = { table: 'task', id: after.ID, after, ...(before && { before }) };
    metrics.recordTaskLatencies({ index: 1, storeTime: 0, changes: [change] });
  };
  const [pending, assigned, running] = [task('pending', 2_000), task('assigned', 5_000), task('running', 8_000)];
  record(pending);
  record(assigned, pending);
  record(running, assigned);
  record({ ...running, DesiredState: 'shutdown' }, running);
  // A task that is created on a node has no scheduling delay.
  record(assigned);
  expect(sumAndCount(metrics.taskScheduling)).toEqual([3, 2]);
  expect(sumAndCount(metrics.taskStartup)).toEqual([7, 1]);
});

test('counts requests by class and status, and ignores pings', () => {
  const metrics = new Metrics();
  metrics.timeRequest('GET', '/services')?.(200);
  metrics.timeRequest('HEAD', '/services')?.(204);
  metrics.timeRequest('DELETE', '/services/{id}')?.(404);
  expect(metrics.timeRequest('GET', '/_ping')).toBeUndefined();
  const counts = metrics.requestSamples().filter(({ suffix }) => suffix === '_count');
  expect(counts).toEqual([
    { suffix: '_count', labels: { class: 'read', code: '2xx' }, value: 2 },
    { suffix: '_count', labels: { class: 'write', code: '4xx' }, value: 1 },
  ]);
});

test('a write in progress is visible to another monitor that shares the memory', () => {
  const writer = new SyncMonitor();
  const reader = new SyncMonitor(writer.memory);
  expect(reader.busyMs).toBe(0);
  const written = writer.time();
  expect(reader.busyMs).toBeGreaterThan(0);
  written();
  expect(reader.busyMs).toBe(0);
  expect(sumAndCount(reader.latency)).toEqual([expect.any(Number), 1]);
});
