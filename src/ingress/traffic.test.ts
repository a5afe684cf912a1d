import { expect, test } from 'vitest';
import { IngressRecords, NODE_ID } from '../../test/support/ingress/records.ts';
import { assert } from '../base/index.ts';
import { planProxy } from './plan.ts';
import { TrafficCounters } from './traffic.ts';

const stats = (...rows: string[]) => ['# pxname,hrsp_2xx,hrsp_5xx,rtime', ...rows].join('\n');

test("adds up the routes of a service, and continues a worker's counts after a reload", () => {
  const records = new IngressRecords();
  records.putService('web', { host: 'a.test', port: 80 });
  const plan = planProxy(records.map, NODE_ID);
  assert(plan !== undefined, 'the node runs a proxy');
  const counters = new TrafficCounters();
  const read = () =>
    counters
      .report(plan)
      .map(({ requests, meanResponseMs }) => [requests.get('2xx'), requests.get('5xx'), meanResponseMs]);
  counters.record('1', stats('web._,1,0,50'));
  counters.record('1', stats('web._,2,1,10', 'web.admin,1,0,30', 'no-route,9,9,9'));
  expect(read()).toEqual([[3, 1, 15]]);
  counters.record('2', stats('web._,0,0,0'));
  expect(read()).toEqual([[3, 1, undefined]]);
  counters.record('2', stats('web._,7,0,5'));
  expect(read()).toEqual([[10, 1, 5]]);
});
