import { afterAll, beforeAll, expect, test } from 'vitest';
import { startApi } from './harness/start-api.ts';

let api: Awaited<ReturnType<typeof startApi>>;
beforeAll(async () => {
  api = await startApi();
  const init = { ListenAddr: '192.0.2.7:2377', AdvertiseAddr: '192.0.2.7' };
  expect((await api.request('POST', '/swarm/init', init)).status).toBe(200);
});
afterAll(() => api.stop());

const spec = (overrides: object) => ({
  Name: 'web',
  TaskTemplate: { ContainerSpec: { Image: 'busybox:latest' } },
  Mode: { Replicated: { Replicas: 0 } },
  ...overrides,
});

async function update(name: string, query: string, overrides: object): Promise<void> {
  const { body } = await api.request('GET', `/services/${name}`);
  const path = `/services/${name}/update?version=${body.Version.Index}${query}`;
  expect((await api.request('POST', path, { ...body.Spec, ...overrides })).status).toBe(200);
}

/**
 * Spins until the clock has passed the last store time, so that a stale store timestamp is distinguishable from the
 * current time.
 */
function waitForClockTick(): number {
  const before = Date.now();
  while (Date.now() <= before + 2);
  return Date.now();
}

test('a manual rollback records the request time as its start, not the time of the last write', async () => {
  await api.request('POST', '/services/create', spec({}));
  await update('web', '', { Labels: { a: 'b' } });
  const now = waitForClockTick();
  await update('web', '&rollback=previous', {});
  const { body } = await api.request('GET', '/services/web');
  expect(Date.parse(body.UpdateStatus.StartedAt)).toBeGreaterThanOrEqual(now);
});

test("a job's LastExecution is the time when its spec was accepted", async () => {
  const now = waitForClockTick();
  await api.request(
    'POST',
    '/services/create',
    spec({ Name: 'job', Mode: { ReplicatedJob: { TotalCompletions: 0 } } }),
  );
  const first = (await api.request('GET', '/services/job')).body.JobStatus;
  expect(Date.parse(first.LastExecution)).toBeGreaterThanOrEqual(now);
  const later = waitForClockTick();
  await update('job', '', { Labels: { again: 'yes' } });
  const { body } = await api.request('GET', '/services/job');
  expect(Date.parse(body.JobStatus.LastExecution)).toBeGreaterThanOrEqual(later);
});
