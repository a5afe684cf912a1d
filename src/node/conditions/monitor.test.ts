import { afterEach, expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { MAX_CONDITION_MESSAGE } from '../../model/index.ts';
import { CHECK_INTERVAL_MS, type ConditionCheck, ConditionMonitor } from './monitor.ts';

const monitors: ConditionMonitor[] = [];
afterEach(() => {
  for (const monitor of monitors.splice(0)) monitor.stop();
});

function start(check: ConditionCheck) {
  const clock = new ManualClock();
  const changes = { count: 0 };
  const log = { info: () => undefined, warn: () => undefined };
  const monitor = new ConditionMonitor({ clock, log, onChange: () => changes.count++ });
  monitors.push(monitor);
  monitor.start([check]);
  const pass = async (ms = CHECK_INTERVAL_MS) => {
    clock.advance(ms);
    await new Promise((resolve) => setImmediate(resolve));
  };
  return { monitor, changes, pass };
}

test('reports a problem that two runs in a row find, once, and ends it after one good run', async () => {
  const results = ['blip', undefined, 'first', 'second', 'third', undefined];
  const { monitor, changes, pass } = start({ type: 'network-failing', run: () => results.shift() });
  const seen = [];
  while (results.length > 0) {
    await pass();
    seen.push(monitor.conditions[0]?.Message);
  }
  expect(seen).toEqual([undefined, undefined, undefined, 'second', 'second', undefined]);
  expect(changes.count).toBe(2);
});

test('reports a check that hangs, and does not run it again until it has settled', async () => {
  const hung = Promise.withResolvers<undefined>();
  let runs = 0;
  const { monitor, pass } = start({
    type: 'disk-unwritable',
    run: () => (++runs === 1 ? hung.promise : undefined),
    timeout: { ms: 15_000, what: () => 'a write', type: 'disk-stalled' },
  });
  await pass();
  await pass(15_000);
  await pass(60_000);
  expect(monitor.conditions).toEqual([{ Type: 'disk-stalled', Message: 'a write did not finish within 15 s' }]);
  expect(runs).toBe(1);
  hung.resolve(undefined);
  await pass(0);
  expect(monitor.conditions).toHaveLength(1);
  await pass();
  expect(monitor.conditions).toEqual([]);
});

test('turns an error into one short line without control characters', async () => {
  const error = new Error(`nft:\n\u001b\u202eno\u2028rule ${'x'.repeat(1000)}`);
  const { monitor, pass } = start({ type: 'network-failing', run: () => Promise.reject(error), isConfirmed: true });
  await pass();
  const message = monitor.conditions[0]?.Message ?? '';
  expect(message).toMatch(/^nft: no rule x+$/);
  expect(message.length).toBeLessThanOrEqual(MAX_CONDITION_MESSAGE);
});

test.each([
  ['cannot write to /var/lib/ruche (EMFILE: too many open files)', 'limit-reached'],
  ['sh failed: spawn sh EAGAIN', 'limit-reached'],
  ['uv_interface_addresses returned Unknown system error 24 (Unknown system error 24)', 'limit-reached'],
  ['read EAGAIN', 'network-failing'],
])('reports "%s" as %s', async (Message, Type) => {
  const { monitor, pass } = start({ type: 'network-failing', run: () => Message, isConfirmed: true });
  await pass();
  expect(monitor.conditions).toEqual([{ Type, Message }]);
});
