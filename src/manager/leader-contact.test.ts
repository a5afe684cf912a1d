import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { settle } from '../../test/support/replication/fixtures.ts';
import type { Leadership } from '../replication/index.ts';
import { storeError } from '../store/index.ts';
import { LeaderContact } from './leader-contact.ts';
import { UptimeClock } from './uptime-clock.ts';

function setup(heartbeatPeriodMs = 1_000) {
  const clock = new ManualClock();
  const uptime = new UptimeClock(clock);
  const events: string[] = [];
  let respond: () => Promise<void> = () => Promise.resolve();
  const leadership = { role: 'follower' };
  const contact = new LeaderContact({
    log: { readBarrier: () => respond(), leadership: () => leadership as Leadership },
    heartbeatPeriodMs: () => heartbeatPeriodMs,
    clock,
    uptimeNow: () => uptime.now(),
    onEstablished: () => events.push('established'),
    onLost: () => events.push('lost'),
  });
  const advance = async (ms: number) => {
    for (let elapsed = 0; elapsed < ms; elapsed += 500) {
      clock.advance(500);
      await settle(1);
    }
  };
  return { clock, leadership, contact, events, advance, respondWith: (next: () => Promise<void>) => (respond = next) };
}

test('loses contact after 5 s without a leader response and regains it with the next one', async () => {
  const { contact, events, advance, respondWith } = setup();
  await contact.start();
  expect(events).toEqual(['established']);
  respondWith(() => Promise.reject(storeError('no-leader')));
  await advance(4_500);
  expect(contact.isEstablished).toBe(true);
  await advance(500);
  expect(events).toEqual(['established', 'lost']);
  respondWith(() => Promise.resolve());
  await advance(1_000);
  expect(events).toEqual(['established', 'lost', 'established']);
  contact.stop();
});

test('does not establish contact from a response that arrives too late', async () => {
  const { contact, events, advance, respondWith } = setup();
  const slow = Promise.withResolvers<void>();
  respondWith(() => slow.promise);
  const started = contact.start();
  await advance(6_000);
  respondWith(() => Promise.reject(storeError('no-leader')));
  slow.resolve();
  await started;
  await advance(2_000);
  expect(events).toEqual([]);
  contact.stop();
});

test('keeps contact while every probe takes two seconds', async () => {
  const { clock, contact, events, advance, respondWith } = setup();
  await contact.start();
  respondWith(() => new Promise((resolve) => clock.after(2_000, resolve)));
  await advance(30_000);
  expect(events).toEqual(['established']);
  contact.stop();
});

test('waits for two heartbeat periods if that is longer than 5 s', async () => {
  const { contact, advance, respondWith } = setup(5_000);
  await contact.start();
  respondWith(() => Promise.reject(storeError('no-leader')));
  await advance(9_500);
  expect(contact.isEstablished).toBe(true);
  await advance(500);
  expect(contact.isEstablished).toBe(false);
  contact.stop();
});

test('an overloaded leader keeps contact until it steps down', async () => {
  const { contact, leadership, advance, respondWith } = setup();
  leadership.role = 'leader';
  await contact.start();
  respondWith(() => new Promise(() => undefined));
  await advance(20_000);
  expect(contact.isEstablished).toBe(true);
  leadership.role = 'follower';
  await advance(1_000);
  expect(contact.isEstablished).toBe(false);
  contact.stop();
});

test('counts a process suspension as only one second of uptime', () => {
  let now = 0;
  const uptime = new UptimeClock({ now: () => now, after: () => () => undefined });
  now += 400;
  expect(uptime.now()).toBe(400);
  now += 20_000;
  expect(uptime.now()).toBe(1_400);
});
