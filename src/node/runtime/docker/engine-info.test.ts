import { beforeEach, expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import type { EngineInfo } from '../../../api/index.ts';
import { EngineInfoCache, INFO_WAIT_MS } from './engine-info.ts';

const START = Date.UTC(2026, 0, 1);
const first: EngineInfo = { Name: 'hive', NCPU: 4, Containers: 1, Warnings: ['WARNING: No swap limit support'] };
const never = new AbortController().signal;
let clock: ManualClock;
let requests: PromiseWithResolvers<EngineInfo>[];
let cache: EngineInfoCache;

beforeEach(() => {
  clock = new ManualClock(START);
  requests = [];
  const fetchInfo = () => {
    const request = Promise.withResolvers<EngineInfo>();
    requests.push(request);
    return request.promise;
  };
  cache = new EngineInfoCache(first, {
    clock,
    fetchInfo,
    timeoutError: (ms) => new Error(`the engine hangs (${ms} ms).`),
  });
});

const warningsOf = async (info: Promise<EngineInfo>) => (await info).Warnings ?? [];

test('returns fresh info on every call while the engine responds', async () => {
  for (const Containers of [2, 3]) {
    const info = cache.current(never);
    requests.at(-1)?.resolve({ Name: 'hive', Containers });
    expect(await info).toEqual({ Name: 'hive', Containers });
  }
  expect(clock.nextTimer()).toBeUndefined();
});

test('returns cached info with a warning, within the timeout, when the engine hangs', async () => {
  const initialCall = cache.current(never);
  requests[0]?.resolve({ ...first, Containers: 7 });
  await initialCall;
  clock.advance(60_000);
  const info = cache.current(never);
  clock.advance(INFO_WAIT_MS);
  const { Warnings, ...rest } = await info;
  expect(rest).toEqual({ Name: 'hive', NCPU: 4, Containers: 7, SystemTime: '2026-01-01T00:01:02.000Z' });
  expect(Warnings).toEqual([
    'WARNING: the engine hangs (2000 ms). Showing engine information cached at 2026-01-01T00:00:00.000Z.',
    'WARNING: No swap limit support',
  ]);
});

test('concurrent callers share one request and its deadline', async () => {
  const info = cache.current(never);
  clock.advance(INFO_WAIT_MS - 500);
  const second = cache.current(never);
  clock.advance(500);
  expect(await warningsOf(info)).toHaveLength(2);
  expect(await warningsOf(second)).toHaveLength(2);
  const third = cache.current(never);
  clock.advance(0);
  expect(await warningsOf(third)).toHaveLength(2);
  expect(requests).toHaveLength(1);
});

test('caches a late response and sends a new request on the next call', async () => {
  const info = cache.current(never);
  clock.advance(INFO_WAIT_MS);
  await info;
  requests[0]?.resolve({ Name: 'hive', Containers: 8 });
  await requests[0]?.promise;
  const again = cache.current(never);
  expect(requests).toHaveLength(2);
  clock.advance(INFO_WAIT_MS);
  expect(await again).toMatchObject({ Containers: 8 });
});

test('warns immediately when the engine is down, and retries on the next call', async () => {
  for (const at of [0, 1]) {
    const info = cache.current(never);
    requests[at]?.reject(new Error('connection refused.'));
    expect((await warningsOf(info))[0]).toMatch(/^WARNING: connection refused\. Showing engine information/);
  }
  expect(clock.nextTimer()).toBeUndefined();
});

test('rejects with the abort reason when the caller aborts', async () => {
  const stop = new AbortController();
  const info = cache.current(stop.signal);
  stop.abort(new Error('caller aborted'));
  await expect(info).rejects.toThrow('caller aborted');
  await expect(cache.current(stop.signal)).rejects.toThrow('caller aborted');
});
