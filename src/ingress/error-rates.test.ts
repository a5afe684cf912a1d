import { expect, test } from 'vitest';
import { IngressRecords, NODE_ID } from '../../test/support/ingress/records.ts';
import { ErrorRates } from './error-rates.ts';
import { planProxy } from './plan.ts';

/** Returns a function that takes a sample, given the total successes and errors of each task. */
function sampler(rates = new ErrorRates()) {
  const records = new IngressRecords();
  records.putService('web', { host: 'a.test', port: 80 });
  const backends = planProxy(records.map, NODE_ID)?.routing.backends ?? [];
  return (tasks: readonly string[], pid = '1') => {
    const rows = tasks.map((counts, index) => `web._,t${index},${counts}`);
    rates.record(pid, ['# pxname,svname,hrsp_2xx,hrsp_5xx', ...rows].join('\n'), backends);
    return rates.report;
  };
}

const FailingRoutes = [{ ServiceID: 'web', Name: '' }];

test.each([
  ['a few errors', ['0,4'], {}],
  ['the same errors on all tasks', ['80,20', '75,25'], {}],
  ['mostly errors', ['4,10', '5,9'], { FailingRoutes }],
  ['one bad task', ['99,1', '80,20', '100,0'], { FailingTasks: ['t1'] }],
  ['a bad majority', ['100,0', '80,20', '80,20'], { FailingTasks: ['t1', 't2'] }],
])('evaluates a route with %s', (_name, tasks, expected) => {
  const sample = sampler();
  sample([]);
  expect(sample(tasks)).toEqual(expected);
});

test('ignores the errors from before the start of the daemon', () => {
  const sample = sampler();
  expect([sample(['0,900']), sample(['1,900'])]).toEqual([{}, {}]);
});

test('time clears a route, but only successes clear a task, even across a reload', () => {
  const sample = sampler();
  sample([]);
  expect(sample(['10,0', '0,12'])).toEqual({ FailingRoutes, FailingTasks: ['t1'] });
  for (let count = 0; count < 20; count++) sample(['0,0', '0,0'], '2');
  expect(sample(['0,0', '0,0'], '2')).toEqual({ FailingTasks: ['t1'] });
  expect(sample(['600,0', '600,0'], '2')).toEqual({});
});

test('a route recovers without further requests when the tasks with the errors are gone', () => {
  const sample = sampler();
  sample([]);
  expect(sample(['0,0', '0,900'])).toEqual({ FailingRoutes });
  expect(sample(['0,0'])).toEqual({});
});

test.each([
  [500, { FailingRoutes }],
  [501, {}],
])('evaluates a quiet route whose only responses have status %d', (status, expected) => {
  const rates = new ErrorRates();
  const sample = sampler(rates);
  sample([]);
  for (let count = 0; count < 20; count++) rates.noteRequest({ backend: 'web._', server: 't0', status });
  expect(sample(['0,20'])).toEqual(expected);
});

test('counts no connection of a passthrough route as an error, although it has no responses', () => {
  const records = new IngressRecords();
  records.putService('web', { host: 'a.test', port: 443, tls: 'passthrough' });
  const backends = planProxy(records.map, NODE_ID)?.routing.backends ?? [];
  const rates = new ErrorRates();
  for (const connections of [0, 100]) rates.record('1', `# pxname,svname,stot\nweb._,t0,${connections}`, backends);
  expect(rates.report).toEqual({});
});
