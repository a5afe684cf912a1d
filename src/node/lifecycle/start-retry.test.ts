import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { networkError } from '../../network/index.ts';
import { rpcError } from '../../rpc/index.ts';
import { walError } from '../../wal/index.ts';
import { isDiskFull, retryCondition, StartRetry } from './start-retry.ts';

const diskFull = Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });

test.each([
  [diskFull, true],
  [walError('log-disk-full'), true],
  [networkError('agent-state-write-failed', { reason: 'x', cause: diskFull }), true],
  [walError('log-corrupt', { file: 'f', offset: 0, reason: 'x' }), false],
  [Object.assign(new Error('denied'), { code: 'EACCES' }), false],
  ['full', false],
])('isDiskFull(%s) is %s', (error, expected) => {
  expect(isDiskFull(error)).toBe(expected);
});

test('retries a start only for a full or unwritable disk or an unavailable listen address', () => {
  const listenFailed = rpcError('rpc-listen-failed', { address: '192.0.2.1:2377', reason: 'listen EADDRNOTAVAIL' });
  const damaged = walError('log-corrupt', { file: 'f', offset: 0, reason: 'x' });
  const readOnly = walError('log-failed', {
    operation: 'write',
    cause: Object.assign(new Error('read-only file system'), { code: 'EROFS' }),
  });
  expect([diskFull, readOnly, listenFailed, damaged].map(retryCondition)).toEqual([
    'disk space is available',
    'the disk is writable',
    'the listen address is available',
    undefined,
  ]);
});

test('retries with exponential backoff up to the maximum delay', () => {
  const clock = new ManualClock(0);
  const retry = new StartRetry(clock);
  const attempts: number[] = [];
  const attempt = (): void => {
    attempts.push(clock.now() / 1_000);
    if (attempts.length < 7) retry.schedule(attempt);
  };
  retry.schedule(attempt);
  clock.advance(200_000);
  expect(attempts).toEqual([1, 3, 7, 15, 31, 61, 91]);
});

test('stop cancels a pending retry', () => {
  const clock = new ManualClock(0);
  const retry = new StartRetry(clock);
  retry.schedule(() => expect.unreachable('stopped'));
  retry.stop();
  clock.advance(60_000);
});
