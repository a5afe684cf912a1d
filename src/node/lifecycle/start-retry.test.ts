import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { networkError } from '../../network/index.ts';
import { rpcError } from '../../rpc/index.ts';
import { walError } from '../../wal/index.ts';
import { awaited, isDiskFull, StartRetry } from './start-retry.ts';

const noRoom = Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });

test.each([
  [noRoom, true],
  [walError('log-disk-full'), true],
  [networkError('agent-state-unwritten', { reason: 'x', cause: noRoom }), true],
  [walError('log-damaged', { file: 'f', offset: 0, reason: 'x' }), false],
  [Object.assign(new Error('denied'), { code: 'EACCES' }), false],
  ['full', false],
])('%s is want of room: %s', (error, expected) => {
  expect(isDiskFull(error)).toBe(expected);
});

test('a start waits for room, and for its address, and for nothing else', () => {
  const noPlace = rpcError('rpc-listen-failed', { address: '192.0.2.1:2377', reason: 'listen EADDRNOTAVAIL' });
  const damaged = walError('log-damaged', { file: 'f', offset: 0, reason: 'x' });
  expect([noRoom, noPlace, damaged].map(awaited)).toEqual(['there is room', 'it can listen there', undefined]);
});

test('what failed is tried again after growing pauses, up to the longest', () => {
  const clock = new ManualClock(0);
  const retry = new StartRetry(clock);
  const tries: number[] = [];
  const again = (): void => {
    tries.push(clock.now() / 1_000);
    if (tries.length < 7) retry.schedule(again);
  };
  retry.schedule(again);
  clock.advance(200_000);
  expect(tries).toEqual([1, 3, 7, 15, 31, 61, 91]);
});

test('a retry that is stopped does not come', () => {
  const clock = new ManualClock(0);
  const retry = new StartRetry(clock);
  retry.schedule(() => expect.unreachable('stopped'));
  retry.stop();
  clock.advance(60_000);
});
