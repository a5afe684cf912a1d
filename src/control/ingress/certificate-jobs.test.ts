import { expect, test } from 'vitest';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { routeLabels } from '../../../test/support/ingress/records.ts';
import { clusterObject, put, serviceObject, write } from '../../../test/support/store/fixtures.ts';
import { type Change, Store } from '../../store/index.ts';
import { certificateJobs } from './certificate-jobs.ts';

const DAY_MS = 86_400_000;

/** Runs the jobs as the leader does, so a key is examined only if a commit has named it or it is waiting for a time. */
function setUp() {
  const store = new Store();
  let now = 0;
  const jobs = certificateJobs({
    createCa: async () => ({ certificate: 'CA', privateKey: 'key' }),
    issue: async (_ca, _host, validityMs) => ({
      certificate: `day ${now / DAY_MS}`,
      privateKey: 'key',
      expiresAt: now + validityMs,
    }),
  }).map((job) => ({ job, keys: new Set<string>() }));
  store.onCommit((commit) => {
    for (const { job, keys } of jobs) for (const key of job.changedKeys(commit, store)) keys.add(key);
  });
  /** Applies changes on a day, and returns the resulting certificates. */
  return async (day: number, ...changes: Change[]) => {
    now = day * DAY_MS;
    write(store, changes, now);
    for (const { job, keys } of jobs)
      for (const key of [...keys]) {
        const input = job.input(store, key);
        const dueAt = input === undefined ? undefined : job.dueAt(store, key, undefined);
        if (dueAt === undefined) keys.delete(key);
        if (dueAt === undefined || dueAt > now) continue;
        const result = await job.perform(input, new AbortController().signal);
        const transaction = job.record(store, key, { kind: 'succeeded', result }, { now, random: new SeededRandom(1) });
        write(store, transaction?.changes ?? [], now);
      }
    return Array.from(store.list('certificate'), ({ Spec, Internal }) => `${Spec.Host}: ${Internal.Chain}`);
  };
}

function routed(tls: string): Change {
  const service = serviceObject();
  return put('service', {
    ...service,
    Spec: { ...service.Spec, Labels: routeLabels({ host: 'a.test', port: 80, tls }) },
  });
}

const swarm = (Labels: Record<string, string>): Change => ({
  kind: 'put',
  table: 'cluster',
  object: clusterObject({ Labels }),
});

test('issues a certificate once the ingress is enabled, renews it after 60 days, and removes it with its route', async () => {
  const on = setUp();
  expect(await on(0, swarm({}), routed('internal'))).toEqual([]);
  expect(await on(1, swarm({ 'ruche.ingress.enabled': 'true' }))).toEqual(['a.test: day 1']);
  expect(await on(60)).toEqual(['a.test: day 1']);
  expect(await on(61)).toEqual(['a.test: day 61']);
  expect(await on(62, routed('off'))).toEqual([]);
});
