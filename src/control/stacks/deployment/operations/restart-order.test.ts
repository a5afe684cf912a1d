import { expect, test } from 'vitest';
import { planRestarts } from './restart-order.ts';

const after = (Service: string, Restart = false) => [{ Service, Restart }];
const dependencies = new Map([
  ['app', after('db', true)],
  ['cron', after('migrate', true)],
  ['db', []],
  ['front', after('app', true)],
  ['migrate', after('db', true)],
  ['report', after('db')],
]);
const plan = (names: Parameters<typeof planRestarts>[2]) =>
  planRestarts(dependencies, (name) => name !== 'migrate', names).map(({ name }) => name);

test('a service restarts after its dependencies, also through a job', () => {
  expect(plan({ requested: ['cron', 'app', 'db', 'front'] })).toEqual(['db', 'cron', 'app', 'front']);
});

test('only "restart: true" adds a service, and never a job', () => {
  expect(plan({ requested: ['db'] })).toEqual(['db', 'app', 'front']);
  expect(plan({ requested: ['report'] })).toEqual(['report']);
});

test('a service that was replaced together with its dependency restarts again', () => {
  expect(plan({ replaced: ['app', 'db'] })).toEqual(['app', 'front']);
  expect(plan({ replaced: ['migrate', 'front'] })).toEqual([]);
});
