import { expect, test } from 'vitest';
import { ManualClock } from '../../../../../test/support/base/manual-clock.ts';
import type { Cancel } from '../../../../base/index.ts';
import { parseUnixNanos } from '../../../../model/index.ts';
import type { Commit } from '../../../../store/index.ts';
import { parseFilters } from '../../../http/filters.ts';
import type { ApiEvent, ApiPorts } from '../../../ports.ts';
import { EventJournal, MAX_QUEUED_EVENTS } from './journal.ts';
import { eventMatches, eventWindow } from './routes.ts';

function createJournal(clock = new ManualClock(1_000_000), readBarrier = () => Promise.resolve()) {
  let publish: (event: ApiEvent) => void = () => undefined;
  const noop: Cancel = () => undefined;
  const ports = {
    clock,
    swarm: { watchCommits: (_listener: (commit: Commit) => void) => noop, manager: () => ({ readBarrier }) },
    engineInfo: {
      watchEvents: (listener: typeof publish) => {
        publish = listener;
        return noop;
      },
    },
  } as unknown as ApiPorts; // Stubs only the ports that the journal uses.
  return { journal: new EventJournal(ports), publish: (event: ApiEvent) => publish(event), clock };
}

const event = (name: string, atMs: number): ApiEvent => ({
  Type: 'service',
  Action: 'create',
  Actor: { ID: `id-${name}`, Attributes: { name } },
  scope: 'swarm',
  time: Math.floor(atMs / 1000),
  timeNano: BigInt(atMs) * 1_000_000n,
});

const matchAll = () => true;

test('replays past events from `since`, then streams live events', async () => {
  const { journal, publish } = createJournal();
  publish(event('old', 1_000));
  publish(event('recent', 5_000));
  const abort = new AbortController();
  const events = journal.follow({ matches: matchAll, since: 2_000_000_000n, signal: abort.signal });
  expect((await events.next()).value).toEqual(event('recent', 5_000));
  const next = events.next();
  publish(event('new', 6_000));
  expect((await next).value).toEqual(event('new', 6_000));
  abort.abort();
  expect((await events.next()).done).toBe(true);
});

test('closes the stream when `until` is reached', async () => {
  const { journal, clock } = createJournal();
  const signal = new AbortController().signal;
  const events = journal.follow({ matches: matchAll, until: 1_001_000_000_000n, signal });
  const next = events.next();
  clock.advance(1_000);
  expect((await next).done).toBe(true);
});

test('waits for a lagging manager to catch up before closing the stream', async () => {
  const barrier = Promise.withResolvers<void>();
  const { journal, publish } = createJournal(undefined, () => barrier.promise);
  const { signal } = new AbortController();
  const events = Array.fromAsync(journal.follow({ matches: matchAll, since: 0n, until: 9_000_000_000n, signal }));
  publish(event('late', 5_000));
  barrier.resolve();
  expect(await events).toEqual([event('late', 5_000)]);
});

test('fails a slow reader instead of dropping events', async () => {
  const { journal, publish } = createJournal();
  const events = journal.follow({ matches: matchAll, signal: new AbortController().signal });
  const first = events.next();
  publish(event('first', 1));
  await first;
  for (let count = 0; count <= MAX_QUEUED_EVENTS; count += 1) publish(event('flood', 2));
  const drain = async () => {
    for await (const _ of events);
  };
  await expect(drain()).rejects.toThrow('events');
});

test.each([
  ['{"type":["service"]}', true],
  ['{"type":["node"]}', false],
  ['{"scope":["swarm"],"event":["create"]}', true],
  ['{"event":["remove"]}', false],
  ['{"service":["we"]}', true],
  ['{"service":["id-w"]}', true],
  ['{"service":["x"]}', false],
  ['{"label":["name=web"]}', true],
  ['{"foo":["x"]}', true],
])('applies the filter %s', (text, expected) => {
  const filters = parseFilters(new URLSearchParams({ filters: text }));
  expect(eventMatches(filters, event('web', 1))).toBe(expected);
});

test('parses times with nanosecond precision and rejects invalid ones with the Docker messages', () => {
  expect(parseUnixNanos('1.000000005')).toBe(1_000_000_005n);
  expect(parseUnixNanos('x')).toBeUndefined();
  expect(() => eventWindow(new URLSearchParams('since=x&until=1'))).toThrow(
    'strconv.ParseInt: parsing "x": invalid syntax',
  );
  expect(() => eventWindow(new URLSearchParams('since=5&until=1'))).toThrow(
    '`since` time (5) cannot be after `until` time (1)',
  );
});
