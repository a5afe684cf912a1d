import { expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import type { NetworkId } from '../../../model/index.ts';
import { AskedNetworks } from './docker-networks.ts';

const id = 'open' as NetworkId;

function setUp() {
  const clock = new ManualClock();
  /** Whether it was still there, each time that an end was told. */
  const told: boolean[] = [];
  const asked: AskedNetworks = new AskedNetworks(clock, () => told.push(asked.has(id)));
  return { clock, told, asked };
}

test('a network is kept for a minute after it was last asked for', () => {
  const { asked, clock, told } = setUp();
  asked.add(id);
  clock.advance(59_000);
  asked.add(id);
  clock.advance(59_000);
  expect([asked.has(id), told]).toEqual([true, []]);
  clock.advance(1_000);
  expect(told).toEqual([false]);
});

test('nothing is told of those that were cleared', () => {
  const { asked, clock, told } = setUp();
  asked.add(id);
  asked.clear();
  clock.advance(60_000);
  expect([asked.has(id), told]).toEqual([false, []]);
});
