import { expect, test } from 'vitest';
import { cluster, taskObject } from '../../../test/support/store/fixtures.ts';
import type { Task } from '../../model/index.ts';
import type { Changed } from '../../store/index.ts';
import type { Histogram } from './histogram.ts';
import { Measures } from './measures.ts';
import { SyncWatch } from './sync-watch.ts';
import type { Sample } from './text-format.ts';

const totals = (samples: readonly Sample[]) =>
  samples.filter(({ suffix }) => suffix === '_sum' || suffix === '_count').map(({ value }) => value);
const seen = (histogram: Histogram) => totals(histogram.samples());

test('tasks are measured when they get a node and when they run, in store time', () => {
  const measures = new Measures();
  const store = cluster({ service: {} });
  const task = (state: Task['Status']['State'], AppliedAt: number): Task => ({
    ...taskObject(store, { state, internal: { AppliedAt } }),
    CreatedAt: '1970-01-01T00:00:01Z',
  });
  const note = (after: Task, before?: Task) => {
    const change: Changed = { table: 'task', id: after.ID, after, ...(before && { before }) };
    measures.noteTasks({ index: 1, storeTime: 0, changes: [change] });
  };
  const [pending, assigned, running] = [task('pending', 2_000), task('assigned', 5_000), task('running', 8_000)];
  note(pending);
  note(assigned, pending);
  note(running, assigned);
  note({ ...running, DesiredState: 'shutdown' }, running);
  // One that is created with its node did not wait.
  note(assigned);
  expect(seen(measures.placing)).toEqual([3, 2]);
  expect(seen(measures.starting)).toEqual([7, 1]);
});

test('requests are counted by what they do and how they end, pings are not', () => {
  const measures = new Measures();
  measures.timeRequest('GET', '/services')?.(200);
  measures.timeRequest('HEAD', '/services')?.(204);
  measures.timeRequest('DELETE', '/services/{id}')?.(404);
  expect(measures.timeRequest('GET', '/_ping')).toBeUndefined();
  const counts = measures.requestSamples().filter(({ suffix }) => suffix === '_count');
  expect(counts).toEqual([
    { suffix: '_count', labels: { class: 'read', code: '2xx' }, value: 2 },
    { suffix: '_count', labels: { class: 'write', code: '4xx' }, value: 1 },
  ]);
});

test('a write that is under way shows, also on a watch that shares the memory', () => {
  const writer = new SyncWatch();
  const reader = new SyncWatch(writer.memory);
  expect(reader.busyMs).toBe(0);
  const written = writer.time();
  expect(reader.busyMs).toBeGreaterThan(0);
  written();
  expect(reader.busyMs).toBe(0);
  expect(seen(reader.taken)).toEqual([expect.any(Number), 1]);
});
