import { expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import { MemoryLog, settle } from '../../../../test/support/replication/fixtures.ts';
import { cluster } from '../../../../test/support/store/fixtures.ts';
import type { NodeId } from '../../../model/index.ts';
import type { ManagerConnection } from '../../../rpc/index.ts';
import { Session } from '../sessions/session.ts';
import { AssignmentSender } from './sender.ts';

/** `turnMs` is how long the manager's other work takes in each event loop turn. */
function setUp(count: number, turnMs = 0) {
  const clock = new ManualClock();
  const view = cluster({ nodes: 1 });
  const sent = { messages: 0 };
  const load = { extraTimeoutMs: 0 };
  const connection = { send: () => void sent.messages++ } as unknown as ManagerConnection;
  const sender = new AssignmentSender({
    ...{ view, clock, load, log: new MemoryLog() },
    sessions: { size: count },
    nextTurn: async () => clock.advance(turnMs),
    fence: () => ({ epoch: 1, term: 1, index: view.index }),
    recordsFor: () => ({ records: [], removedRecords: [], keptRecords: [] }),
    onFailed: (_session, reason) => expect.fail(reason),
  });
  const sessions = Array.from({ length: count }, (_, index) => {
    const nodeId = `node${index}` as NodeId;
    const details = { bootId: 'boot', connection, description: {}, address: undefined };
    return new Session({ ...details, id: nodeId, nodeId, uptimeNow: () => clock.now() });
  });
  for (const session of sessions) sender.sendComplete(session);
  sent.messages = 0;
  const removeEndpoints = async (changes: number) => {
    for (let change = 0; change < changes; change++) {
      for (const session of sessions) sender.markRecord(session, `demo task ${change}`, undefined);
      sender.flushSoon();
      await settle();
    }
  };
  return { clock, load, sender, sessions, sent, removeEndpoints };
}

test('sends every endpoint change immediately in a small cluster', async () => {
  const { sent, removeEndpoints } = setUp(10);
  await removeEndpoints(5);
  expect(sent.messages).toBe(5 * 10);
});

test('combines the endpoint changes that follow a broadcast into one message per node', async () => {
  const { clock, sent, removeEndpoints } = setUp(100);
  await removeEndpoints(5);
  expect(sent.messages).toBe(100);
  clock.advance(2_000);
  await settle();
  expect(sent.messages).toBe(2 * 100);
});

test.each(['broadcasts', 'sends urgent updates'])(
  '%s to 2,000 nodes within 2 seconds on a busy manager',
  async (how) => {
    const { clock, sender, sessions, sent } = setUp(2_000, 200);
    for (const session of sessions) {
      if (how === 'broadcasts') sender.markRecord(session, 'demo task a', undefined);
      else {
        session.markRecordDirty('demo task a', undefined, 1);
        sender.expedite(session);
      }
    }
    sender.flushSoon();
    await settle();
    expect(sent.messages).toBe(2_000);
    expect(clock.now()).toBeLessThan(2_000);
    // Heartbeats must still pass between the messages.
    expect(clock.now()).toBeGreaterThanOrEqual(3 * 200);
  },
);

test.each(['broadcasts', 'urgent updates'])(
  'sends fewer %s per event loop turn when they contain many records',
  async (how) => {
    const turnMs = 1;
    const turnsFor = async (records: number) => {
      const { clock, sender, sessions, sent } = setUp(64, turnMs);
      for (const session of sessions) {
        for (let record = 0; record < records; record++) sender.markRecord(session, `demo task ${record}`, undefined);
        if (how === 'urgent updates') sender.expedite(session);
      }
      sender.flushSoon();
      await settle();
      expect(sent.messages).toBe(64);
      return clock.now() / turnMs;
    };
    expect(await turnsFor(1)).toBeLessThanOrEqual(4);
    expect(await turnsFor(800)).toBeGreaterThanOrEqual(16);
  },
);

test('does not make an expedited session wait for the next broadcast', async () => {
  const { sender, sessions, sent, removeEndpoints } = setUp(100);
  await removeEndpoints(2);
  for (const session of sessions.slice(0, 1)) sender.expedite(session);
  sender.flushSoon();
  await settle();
  expect(sent.messages).toBe(100 + 1);
});

test('pauses longer while changes keep arriving, and briefly again after a break', async () => {
  const { clock, sent, removeEndpoints } = setUp(100);
  /** Makes a change during a pause, and returns how long it waits for its broadcast. */
  const nextPauseMs = async () => {
    const [messages, startedAt] = [sent.messages, clock.now()];
    await removeEndpoints(1);
    while (sent.messages === messages && clock.now() < startedAt + 2_000) {
      clock.advance(100);
      await settle();
    }
    return clock.now() - startedAt;
  };
  const pauses: number[] = [];
  while (pauses.length < 7) pauses.push(await nextPauseMs());
  expect(pauses).toEqual([0, 200, 200, 200, 200, 600, 600]);
  clock.advance(600);
  expect([await nextPauseMs(), await nextPauseMs()]).toEqual([0, 200]);
});

test.each([
  [0, 3_000],
  [3_000, 5_000],
  [30_000, 8_000],
])(
  'with an extra timeout of %d ms, pauses %d ms between sustained broadcasts to 1,500 nodes',
  async (extraMs, pauseMs) => {
    const { clock, load, sessions, sent, removeEndpoints } = setUp(1_500);
    load.extraTimeoutMs = extraMs;
    const sentAt: number[] = [];
    while (sentAt.length < 7) {
      const { messages } = sent;
      await removeEndpoints(1);
      for (; sent.messages === messages; await settle()) clock.advance(1_000);
      sentAt.push(clock.now());
    }
    const [previous = 0, last = 0] = sentAt.slice(-2);
    expect([last - previous, sessions[0]?.broadcastPauseMs]).toEqual([pauseMs, pauseMs]);
  },
);
