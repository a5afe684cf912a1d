import { expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import type { NetworkId } from '../../../model/index.ts';
import { RequestedNetworks } from './docker-networks.ts';

const id = 'open' as NetworkId;

function setUp() {
  const clock = new ManualClock();
  /** For each expiry callback, whether the network was still retained at that time. */
  const expiries: boolean[] = [];
  const requested: RequestedNetworks = new RequestedNetworks(clock, () => expiries.push(requested.has(id)));
  return { clock, expiries, requested };
}

test('retains a network for one minute after its last request', () => {
  const { requested, clock, expiries } = setUp();
  requested.add(id);
  clock.advance(59_000);
  requested.add(id);
  clock.advance(59_000);
  expect([requested.has(id), expiries]).toEqual([true, []]);
  clock.advance(1_000);
  expect(expiries).toEqual([false]);
});

test('does not report the expiry of cleared networks', () => {
  const { requested, clock, expiries } = setUp();
  requested.add(id);
  requested.clear();
  clock.advance(60_000);
  expect([requested.has(id), expiries]).toEqual([false, []]);
});
