import { expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import type { NodeId } from '../../../model/index.ts';
import { HeartbeatDeadlines } from './heartbeat-deadlines.ts';

test('expires each deadline on time, even if it is earlier than deadlines that were set before it', () => {
  const clock = new ManualClock();
  const start = clock.now();
  const expired: string[] = [];
  const deadlines = new HeartbeatDeadlines({
    clock,
    uptimeNow: () => clock.now(),
    onExpired: (nodeId, missing) => expired.push(`${nodeId} at ${clock.now() - start}, ${missing} missing`),
  });
  for (const [nodeId, timeoutMs] of Object.entries({ slow: 90_000, second: 3_500, first: 3_000, renewed: 2_000 }))
    deadlines.set(nodeId as NodeId, timeoutMs, 1_000);
  deadlines.set('renewed' as NodeId, 10_000, 1_000);
  for (let step = 0; step < 200; step++) clock.advance(500);
  expect(expired).toEqual([
    'first at 3000, 2 missing',
    'second at 3500, 1 missing',
    'renewed at 10000, 1 missing',
    'slow at 90000, 1 missing',
  ]);
});

test('does not count a healthy node with a short period as missing when a node with a long one expires', () => {
  const clock = new ManualClock();
  const missing: number[] = [];
  const deadlines = new HeartbeatDeadlines({
    clock,
    uptimeNow: () => clock.now(),
    onExpired: (_nodeId, missingNodes) => missing.push(missingNodes),
  });
  deadlines.set('dead' as NodeId, 15_000, 5_000);
  deadlines.set('also dead' as NodeId, 19_000, 5_000);
  for (let second = 0; second < 15; second++) {
    deadlines.set('healthy' as NodeId, 3_000, 1_000);
    clock.advance(1_000);
  }
  expect(missing).toEqual([2]);
});
