import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { IngressRecords, NODE_ID } from '../../test/support/ingress/records.ts';
import { randomCases } from '../../test/support/tier.ts';
import { LAST_TASK_ASSETS_MS } from '../model/index.ts';
import { type ProxyPlan, planProxy } from './plan.ts';
import { AssetVersions } from './repeated-assets.ts';
import { PlannedOutages } from './waiting-requests.ts';

function routed(labels: Record<string, string> = {}) {
  const records = new IngressRecords();
  records.putService('web', { host: 'a.test', port: 80, ...labels });
  const plan = (previous?: ProxyPlan) => planProxy(records.map, NODE_ID, previous) ?? expect.unreachable('no plan');
  return { records, plan };
}

test('requests wait only while a changing route has no task, and not for a route that stays down', () => {
  const { records, plan } = routed();
  const outages = new PlannedOutages();
  const waitAt = (seconds: number) => outages.update(plan(), seconds * 1000).get('web._');
  expect(waitAt(0)).toBeUndefined();
  records.setChanging('web', true);
  expect([waitAt(10), waitAt(129), waitAt(130)]).toEqual(['30000', '30000', undefined]);
  records.putVersion('t1', 'web', 80, 1);
  expect(waitAt(131)).toBeUndefined();
  records.putVersion('t1', 'web', 80, 1, false);
  expect(waitAt(132)).toBe('30000');
});

test('the requests of a route with a task wait while a dependency is replaced', () => {
  const { records, plan } = routed();
  const outages = new PlannedOutages();
  records.setChanging('web', true, 'AwaitsDependency');
  expect(outages.update(plan(), 0).size).toBe(0);
  records.putVersion('t1', 'web', 80, 1);
  expect(outages.update(plan(), 0).get('web._')).toBe('30000');
  records.setChanging('web', false, 'AwaitsDependency');
  expect(outages.update(plan(), 0).size).toBe(0);
});

test.each([{ wait: 'off' }, { wait: '0s' }, { maintenance: 'true' }])(
  'no request waits with the labels %o',
  (labels) => {
    const { records, plan } = routed(labels);
    records.setChanging('web', true);
    expect(new PlannedOutages().update(plan(), 0).size).toBe(0);
  },
);

test('a planned change does not plan the routes again', () => {
  const { records, plan } = routed();
  const before = plan();
  records.setChanging('web', true);
  expect(plan(before).routing).toBe(before.routing);
});

test('a miss of any task is repeated on a task of another version, whichever bucket is drawn', async () => {
  const property = fc.property(fc.array(fc.integer({ min: 1, max: 4 }), { maxLength: 12 }), (versions) => {
    const { records, plan } = routed();
    for (const [index, version] of versions.entries()) records.putVersion(`t${index}`, 'web', 80, version);
    const entries = new AssetVersions().update(plan(), 0);
    expect(entries.has('web._')).toBe(new Set(versions).size > 1);
    if (entries.size === 0) return;
    for (const [index, version] of versions.entries())
      for (const bucket of [0, 1, 2, 3]) {
        const other = entries.get(`web._/${entries.get(`t${index}`)}/${bucket}`) ?? expect.unreachable('no task');
        expect(versions[Number(other.slice(1))]).not.toBe(version);
      }
  });
  await fc.assert(property, { seed: 162, numRuns: randomCases(100) });
});

test('the last task of a version keeps getting the misses until its time is over or it has exited', () => {
  const { records, plan } = routed();
  const versions = new AssetVersions();
  const fallbackAt = (ms: number) => versions.update(plan(), ms).get('web._/1/0');
  records.putVersion('old', 'web', 80, 1);
  records.putVersion('new', 'web', 80, 2);
  expect(fallbackAt(0)).toBe('old');
  records.putVersion('old', 'web', 80, 1, false);
  expect([fallbackAt(1), fallbackAt(LAST_TASK_ASSETS_MS), versions.needs('old')]).toEqual(['old', 'old', true]);
  expect([fallbackAt(LAST_TASK_ASSETS_MS + 1), versions.needs('old')]).toEqual([undefined, false]);

  records.putVersion('old', 'web', 80, 1);
  expect(fallbackAt(10_000)).toBe('old');
  records.map.delete('ingress task old');
  expect(fallbackAt(10_001)).toBeUndefined();
});
