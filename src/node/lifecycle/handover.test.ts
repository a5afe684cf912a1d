import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import type { HandoverProgress } from '../../model/index.ts';
import { awaitHandover } from './handover.ts';

/** Returns how long the shutdown is delayed, if the managers respond as `stateAt` does for each second. */
async function shutDown(stateAt: (second: number) => HandoverProgress['state']) {
  const clock = new ManualClock();
  const warnings: unknown[] = [];
  const log = { info: () => undefined, warn: (fields: unknown) => void warnings.push(fields) };
  const query = async () => ({ state: stateAt(clock.now() / 1000), message: 'the state' });
  const ended = awaitHandover({ clock, log }, query).then(() => true);
  while (!(await Promise.race([ended, setImmediate(false)]))) clock.advance(500);
  return { seconds: clock.now() / 1000, warnings };
}

function noLeader(): never {
  throw new Error('no leader');
}

test('waits for a long move, also through an election', async () => {
  const result = await shutDown((second) => {
    if (second < 60) return 'moving';
    return second < 70 ? noLeader() : 'done';
  });
  expect(result).toEqual({ seconds: 70, warnings: [] });
});

test('gives up early if nothing moves, and otherwise before systemd would kill the daemon', async () => {
  expect(await shutDown(noLeader)).toEqual({ seconds: 20, warnings: [{ reason: 'no leader' }] });
  expect(await shutDown(() => 'moving')).toEqual({ seconds: 240, warnings: [{ reason: 'the state' }] });
});
