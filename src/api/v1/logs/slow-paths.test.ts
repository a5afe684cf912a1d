import { expect, test } from 'vitest';
import { slowestPaths } from './slow-paths.ts';

const line = (path: string, ms: number, status = 200) =>
  `client=192.0.2.1 scheme=http method="GET" host="shop.test" path="${path}" status=${status} bytes=1 duration_ms=30000 route=r task=t termination=-- response_ms=${ms}`;

test('ranks paths by their median, and counts those with other identifiers as one', () => {
  const lines = [line('/', 1), line('/', 900), line('/', 2), line('/orders/17', 40), line('/orders/18', 60)];
  expect(slowestPaths(lines)).toEqual([
    { Method: 'GET', Host: 'shop.test', Path: '/orders/*', Requests: 2, MedianMs: 40, P99Ms: 60 },
    { Method: 'GET', Host: 'shop.test', Path: '/', Requests: 3, MedianMs: 2, P99Ms: 900 },
  ]);
});

test('counts a timeout with its duration, and no other request without a response', () => {
  expect(slowestPaths([line('/a', -1, 504), line('/b', -1, 503)])).toMatchObject([{ Path: '/a', MedianMs: 30_000 }]);
});

test('a path cannot forge its time, and the list is bounded', () => {
  const forged = line('/\\" status=200 bytes=1 duration_ms=1 route=r task=t termination=-- response_ms=99999', 3);
  expect(slowestPaths([forged])).toMatchObject([{ MedianMs: 3 }]);
  expect(slowestPaths(Array.from({ length: 50 }, (_, at) => line(`/p${at}`, at)))).toHaveLength(10);
});
