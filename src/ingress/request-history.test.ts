import { expect, test } from 'vitest';
import { MAX_REMEMBERED_OUTCOMES, MAX_REMEMBERED_REQUESTS } from '../model/index.ts';
import { RequestHistories } from './request-history.ts';

function recorder() {
  const histories = new RequestHistories();
  const record = (status: number, { method = 'GET', path = '/', server = 't1', termination = '--', at = 0 } = {}) => {
    const request = `client=10.0.0.1 scheme=http method="${method}" host="a.test" path="${path}"`;
    const result = `status=${status} bytes=1 duration_ms=1 route=web._ task=${server} termination=${termination} response_ms=1`;
    histories.record({ backend: 'web._', server, status, text: `${request} ${result}` }, at);
  };
  return { histories, record, read: () => histories.read('web._', new Set(['t1']), 100) };
}

test('requests are distinguished by their method and their path', () => {
  const { record, read } = recorder();
  record(200, { at: 10 });
  record(503, { at: 40 });
  record(302, { method: 'POST' });
  record(500, { path: String.raw`/\" status=200` });
  expect(read()).toMatchObject([
    { key: expect.stringMatching(/^[0-9a-f]{8}$/), successAgesMs: [90], errorAgesMs: [60], isUnavailable: true },
    { successAgesMs: [100], errorAgesMs: [] },
    { successAgesMs: [], errorAgesMs: [100], isUnavailable: false },
  ]);
});

test.each([
  ['a status of 404 for an unknown request', 404, {}],
  ['an unknown method', 501, {}],
  ['a request that the client has aborted', 503, { termination: 'CC' }],
  ['a response of the proxy itself', 503, { server: '<NOSRV>' }],
  ['a task that no longer serves the route', 500, { server: 't0' }],
])('%s does not count', (_name, status, options) => {
  const { record, read } = recorder();
  record(status, options);
  expect(read()).toEqual([]);
});

test('a known request remembers its misses, but no other status of 4xx', () => {
  const { record, read } = recorder();
  for (const [at, status] of [200, 404, 403, 401, 422].entries()) record(status, { at });
  expect(read()).toMatchObject([{ successAgesMs: [100], errorAgesMs: [], missAgesMs: [99, 98] }]);
});

test('a flood of errors is bounded, and displaces no success', () => {
  const { record, read } = recorder();
  record(200);
  for (let count = 0; count < 1_000; count++) record(500);
  expect(read()).toMatchObject([{ successAgesMs: [100], errorAgesMs: { length: MAX_REMEMBERED_OUTCOMES } }]);
});

test('only the latest requests of the current routes are kept', () => {
  const { histories, record, read } = recorder();
  for (let page = 0; page < 1_000; page++) for (const path of [`/${page}`, '/popular']) record(200, { path });
  expect(read()).toHaveLength(MAX_REMEMBERED_REQUESTS);
  expect(read().at(-1)?.successAgesMs).toHaveLength(MAX_REMEMBERED_OUTCOMES);
  histories.retain(new Set());
  expect(read()).toEqual([]);
});
