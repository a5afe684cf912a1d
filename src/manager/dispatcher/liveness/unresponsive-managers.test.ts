import { expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import type { NodeId } from '../../../model/index.ts';
import { UnresponsiveManagers } from './unresponsive-managers.ts';

const hungManager = 'gone' as NodeId;

/** Sets up a tracker whose probes never get a response. */
function setup() {
  const clock = new ManualClock();
  const managers = new Set([hungManager]);
  const probes: AbortSignal[] = [];
  const unresponsive = new UnresponsiveManagers({
    clock,
    isManager: (nodeId) => managers.has(nodeId),
    probe: (_, signal) => new Promise(() => probes.push(signal)),
  });
  const inFlight = () => probes.filter(({ aborted }) => !aborted).length;
  return { clock, managers, probes, unresponsive, inFlight };
}

test('keeps one probe in flight for a hung manager, even if it is added repeatedly', () => {
  const { clock, probes, unresponsive, inFlight } = setup();
  unresponsive.add(hungManager);
  unresponsive.add(hungManager);
  clock.advance(10_000);
  expect([unresponsive.has(hungManager), probes.length, inFlight()]).toEqual([true, 6, 1]);
});

test('stops tracking a node that is no longer a manager', () => {
  const { clock, managers, probes, unresponsive, inFlight } = setup();
  unresponsive.add(hungManager);
  managers.clear();
  clock.advance(10_000);
  expect([unresponsive.has(hungManager), probes.length, inFlight()]).toEqual([false, 1, 0]);
});

test('stops probing after clear', () => {
  const { clock, probes, unresponsive, inFlight } = setup();
  unresponsive.add(hungManager);
  unresponsive.clear();
  clock.advance(10_000);
  expect([unresponsive.has(hungManager), probes.length, inFlight()]).toEqual([false, 1, 0]);
});
