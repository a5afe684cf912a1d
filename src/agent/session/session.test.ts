import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import type { EndpointRecord, NodeDescription, NodeId } from '../../model/index.ts';
import { type Assignments, type Fence, MAX_DESCRIPTION_BYTES, memoryPair, memoryTransport } from '../../rpc/index.ts';
import type { SessionOptions } from './session.ts';
import { SessionLoop } from './session-loop.ts';
import { StatusOutbox } from './status-outbox.ts';

const log = { debug: () => undefined, info: () => undefined, warn: () => undefined, error: () => undefined };

const emptyAssignments: Assignments = {
  kind: 'complete',
  fence: { epoch: 1, term: 1, index: 1 },
  tasks: [],
  removedTasks: [],
  templates: [],
  removedTemplates: [],
};

const record = {
  Kind: 'node',
  Network: 'demo',
  ID: 'node2',
  Addresses: [],
  DataPathAddr: '192.0.2.2',
} as unknown as EndpointRecord;

/** Creates a session loop with no-op defaults for every option that the test does not override. */
const sessionsWith = (overrides: Pick<SessionOptions, 'transport'> & Partial<SessionOptions>): SessionLoop =>
  new SessionLoop({
    nodeId: 'node1' as NodeId,
    bootId: 'boot',
    clock: new ManualClock(),
    random: new SeededRandom(1),
    log,
    outbox: new StatusOutbox(),
    describe: async () => ({}),
    fence: () => undefined,
    recordDigests: () => [],
    assign: () => 'acknowledge',
    waitForApplied: async () => undefined,
    onDrained: () => undefined,
    readLogs: () => expect.unreachable('no logs were requested'),
    willRestart: () => true,
    onOpened: () => undefined,
    onClusterInfo: () => undefined,
    onLost: () => undefined,
    onRemoved: () => undefined,
    ...overrides,
  });

/** Returns whether the session loop ends when it is aborted this many microtasks after connecting. */
async function endsWhenStoppedAfter(microtasks: number): Promise<boolean> {
  const stopping = new AbortController();
  const stopLater = async () => {
    for (let passed = 0; passed < microtasks; passed++) await undefined;
    stopping.abort();
  };
  const sessions = sessionsWith({
    transport: {
      connect: async () => {
        void stopLater();
        return memoryPair().agent;
      },
    },
  });
  let hasEnded = false;
  void sessions.run(stopping.signal).then(() => {
    hasEnded = true;
  });
  for (let tick = 0; tick < 5; tick++) await new Promise((resolve) => setImmediate(resolve));
  return hasEnded;
}

test('stops on abort at any point, including right after connecting', async () => {
  for (let microtasks = 0; microtasks < 16; microtasks++)
    expect(await endsWhenStoppedAfter(microtasks), `after ${microtasks} microtasks`).toBe(true);
});

/**
 * Sends a removal notice at fence `noticeFence` to a node whose applied fence is `applied`, and returns the outcome.
 */
async function afterRemoval(
  applied: Fence,
  noticeFence: Fence | undefined,
): Promise<{ removed: boolean; tries: number }> {
  const stopping = new AbortController();
  const clock = new ManualClock();
  let [removed, tries] = [false, 0];
  const sessions = sessionsWith({
    clock,
    transport: memoryTransport((connection) => {
      tries++;
      connection.send({
        kind: 'sessionEnded',
        reason: 'node1 is not part of this swarm any more',
        removed: true,
        ...(noticeFence === undefined ? {} : { fence: noticeFence }),
      });
      connection.close('removed');
    }),
    fence: () => applied,
    onRemoved: () => {
      removed = true;
    },
  });
  const running = sessions.run(stopping.signal);
  for (let tick = 0; tick < 3; tick++) {
    await new Promise((resolve) => setImmediate(resolve));
    clock.advance(8_000);
  }
  stopping.abort();
  await running;
  return { removed, tries };
}

test('accepts a removal only from cluster state that is at least as new as the applied assignments', async () => {
  const applied = { epoch: 2, term: 3, index: 100 };
  expect(await afterRemoval(applied, { ...applied, index: 101 })).toEqual({ removed: true, tries: 1 });
  expect(await afterRemoval(applied, undefined)).toEqual({ removed: true, tries: 1 });
  for (const older of [
    { ...applied, index: 99 },
    { ...applied, epoch: 1, index: 500 },
  ]) {
    const { removed, tries } = await afterRemoval(applied, older);
    expect(removed).toBe(false);
    expect(tries).toBeGreaterThan(1);
  }
});

test.each([
  { heartbeatPeriodMs: 1_000, silentMs: 2_000 },
  { heartbeatPeriodMs: 100, silentMs: 2_000 },
  { heartbeatPeriodMs: 2_000, silentMs: 4_000 },
  { heartbeatPeriodMs: 5_000, silentMs: 5_000 },
  { heartbeatPeriodMs: 20_000, silentMs: 10_000 },
  { heartbeatPeriodMs: 60_000, silentMs: 15_000 },
  { heartbeatPeriodMs: 60_000, silentMs: 5_000, hasExclusiveTask: true },
])(
  'leaves an unresponsive manager after $silentMs ms when the heartbeat period is $heartbeatPeriodMs ms',
  async (timing) => {
    const clock = new ManualClock();
    const stopping = new AbortController();
    let lostAt: number | undefined;
    const sessions = sessionsWith({
      clock,
      transport: memoryTransport((connection) => {
        connection.onMessage(({ kind }) => {
          const { heartbeatPeriodMs } = timing;
          if (kind === 'openSession')
            connection.send({ kind: 'session', version: 1, sessionId: 's', heartbeatPeriodMs });
        });
      }),
      onLost: () => {
        lostAt ??= clock.now();
      },
      needsLease: () => timing.hasExclusiveTask === true,
    });
    const running = sessions.run(stopping.signal);
    const startedAt = clock.now();
    for (let tick = 0; lostAt === undefined && tick < 200; tick++) {
      for (let step = 0; step < 3; step++) await new Promise((resolve) => setImmediate(resolve));
      if (lostAt === undefined) clock.advance(100);
    }
    expect(lostAt).toBe(startedAt + timing.silentMs);
    stopping.abort();
    await running;
  },
);

test('waits longer for a new session if the previous one had a long heartbeat period', async () => {
  const clock = new ManualClock();
  const stopping = new AbortController();
  let requests = 0;
  const transport = memoryTransport((connection) => {
    connection.onMessage(({ kind }) => {
      if (kind === 'heartbeat') connection.close('the manager is stopping');
      else if (++requests === 1)
        connection.send({ kind: 'session', version: 1, sessionId: 's', heartbeatPeriodMs: 20_000 });
    });
  });
  const toleratedSilencesMs: number[] = [];
  const expectMessageEvery = (intervalMs: number) => void toleratedSilencesMs.push(intervalMs);
  const sessions = sessionsWith({
    clock,
    transport: { connect: async (signal) => Object.assign(await transport.connect(signal), { expectMessageEvery }) },
  });
  const running = sessions.run(stopping.signal);
  for (let tick = 0; requests < 3 && tick < 200; tick++) {
    for (let step = 0; step < 3; step++) await new Promise((resolve) => setImmediate(resolve));
    clock.advance(100);
  }
  expect(sessions.problem).toBe('opening the session took longer than 10 s');
  expect(toleratedSilencesMs).toEqual([5_000, 20_000, 20_000]);
  stopping.abort();
  await running;
});

test('leaves a manager that has lost the leader while half of the lease remains', async () => {
  const clock = new ManualClock();
  const stopping = new AbortController();
  const contactLostAt = clock.now();
  let lostAt: number | undefined;
  const heartbeatPeriodMs = 60_000;
  const sessions = sessionsWith({
    clock,
    transport: memoryTransport((connection) => {
      connection.onMessage((message) => {
        if (message.kind === 'openSession')
          connection.send({ kind: 'session', version: 1, sessionId: 's', heartbeatPeriodMs });
        if (message.kind !== 'heartbeat' || message.sentAt === undefined) return;
        const lease = { sentAt: message.sentAt, confirmedAgoMs: clock.now() - contactLostAt };
        connection.send({ kind: 'heartbeatAck', heartbeatPeriodMs, lease });
      });
    }),
    onLost: () => {
      lostAt ??= clock.now();
    },
    needsLease: () => true,
  });
  const running = sessions.run(stopping.signal);
  for (let second = 0; lostAt === undefined && second < 20; second++) {
    for (let step = 0; step < 3; step++) await new Promise((resolve) => setImmediate(resolve));
    if (lostAt === undefined) clock.advance(1_000);
  }
  expect(lostAt).toBe(contactLostAt + 11_000);
  expect(sessions.problem).toContain("cannot renew this node's lease");
  stopping.abort();
  await running;
});

test('ends only the session and reconnects when a message cannot be sent or applied', async () => {
  const clock = new ManualClock();
  const errors: unknown[] = [];
  const stopping = new AbortController();
  let opened = 0;
  let description: NodeDescription = { Hostname: 'x'.repeat(MAX_DESCRIPTION_BYTES) };
  const sessions = sessionsWith({
    clock,
    log: { ...log, error: (fields) => errors.push(fields) },
    transport: memoryTransport((connection) => {
      connection.onMessage(({ kind }) => {
        if (kind !== 'openSession') return;
        opened++;
        connection.send({ kind: 'session', version: 1, sessionId: `s${opened}`, heartbeatPeriodMs: 1000 });
        connection.send({ kind: 'assignments', assignments: emptyAssignments });
      });
    }),
    describe: async () => description,
    assign: () => {
      throw new Error('no such template');
    },
  });
  const run = sessions.run(stopping.signal);
  const flush = async () => {
    for (let tick = 0; tick < 5; tick++) await new Promise((resolve) => setImmediate(resolve));
    clock.advance(1_000);
  };
  await flush();
  expect(errors).toEqual([expect.objectContaining({ what: 'opening the session' })]);
  description = {};
  await flush();
  await flush();
  expect(opened).toBeGreaterThan(0);
  expect(errors.at(-1)).toEqual({ what: 'handling a message of kind assignments', reason: 'no such template' });
  const before = opened;
  for (let second = 0; second < 10; second++) await flush();
  expect(opened).toBeGreaterThan(before);
  stopping.abort();
  await run;
});

test.each([
  ['stopping', true],
  ['leaving', false],
])('notifies the manager that the node is %s', async (notification, willRestart) => {
  const stopping = new AbortController();
  const messageKinds: string[] = [];
  const sessions = sessionsWith({
    transport: memoryTransport((connection) => {
      connection.onMessage(({ kind }) => {
        messageKinds.push(kind);
        if (kind === notification) connection.close('the agent is stopping');
      });
      connection.send({ kind: 'session', version: 1, sessionId: 's', heartbeatPeriodMs: 1_000 });
    }),
    willRestart: () => willRestart,
  });
  const running = sessions.run(stopping.signal);
  const flush = async () => {
    for (let tick = 0; tick < 5; tick++) await new Promise((resolve) => setImmediate(resolve));
  };
  expect(sessions.problem).toBe('no session has been opened yet');
  await flush();
  expect(sessions.problem).toBeUndefined();
  stopping.abort();
  await running;
  await flush();
  expect(sessions.problem).toBe('the agent is stopping');
  expect(messageKinds).toEqual(['openSession', 'heartbeat', notification]);
});

test.each([
  [1, []],
  [2, ['manager']],
])('a node at epoch 2 accepts from a manager at epoch %i the roles %j', async (epoch, roles) => {
  const stopping = new AbortController();
  const receivedRoles: string[] = [];
  const opening = { kind: 'session', version: 1, sessionId: 's', heartbeatPeriodMs: 1_000 } as const;
  const sessions = sessionsWith({
    transport: memoryTransport((connection) => {
      connection.onMessage(({ kind }) => kind === 'stopping' && connection.close('the stop was recorded'));
      connection.send({ ...opening, epoch, managers: [], role: 'manager' });
    }),
    fence: () => ({ epoch: 2, term: 1, index: 1 }),
    onClusterInfo: ({ role }) => receivedRoles.push(role),
  });
  const running = sessions.run(stopping.signal);
  await new Promise((resolve) => setImmediate(resolve));
  stopping.abort();
  await running;
  expect(receivedRoles).toEqual(roles);
});

test('keeps the session and sends heartbeats while a large message is arriving', async () => {
  const stopping = new AbortController();
  const clock = new ManualClock();
  const { manager, agent } = memoryPair();
  const seen = { bytes: 0, heartbeats: 0, isLost: false };
  manager.onMessage(({ kind }) => {
    if (kind === 'heartbeat') seen.heartbeats++;
    else manager.send({ kind: 'session', version: 1, sessionId: 's', heartbeatPeriodMs: 1_000 });
  });
  const running = sessionsWith({
    clock,
    transport: { connect: async () => Object.assign(agent, { receivedBytes: () => seen.bytes }) },
    onLost: () => Object.assign(seen, { isLost: true }),
  }).run(stopping.signal);
  const tick = () => new Promise((resolve) => setImmediate(resolve));
  await tick();
  for (let second = 0; second < 10; second++) {
    seen.bytes += 16_384;
    clock.advance(1_000);
    await tick();
  }
  expect(seen).toMatchObject({ heartbeats: 11, isLost: false });
  clock.advance(2_000);
  await tick();
  expect(seen.isLost).toBe(true);
  stopping.abort();
  await running;
});

test('keeps the connection open on stop until the manager acknowledges or the wait times out', async () => {
  const clock = new ManualClock();
  const stopping = new AbortController();
  const { agent, manager } = memoryPair();
  let isClosed = false;
  manager.onMessage(() => undefined);
  manager.onClose(() => {
    isClosed = true;
  });
  manager.send({ kind: 'session', version: 1, sessionId: 's', heartbeatPeriodMs: 1_000 });
  const sessions = sessionsWith({ clock, transport: { connect: async () => agent } });
  const running = sessions.run(stopping.signal);
  await expect.poll(() => sessions.problem).toBeUndefined();
  stopping.abort();
  clock.advance(2_999);
  await new Promise((resolve) => setImmediate(resolve));
  expect(isClosed).toBe(false);
  clock.advance(1);
  await running;
  await expect.poll(() => isClosed).toBe(true);
});

test.each([
  { heartbeatPeriodMs: 5_000, broadcastPauseMs: 0, lostAfterMs: 7_500 },
  // An earlier heartbeat would follow every broadcast.
  { heartbeatPeriodMs: 10_000, broadcastPauseMs: 3_000, lostAfterMs: 11_000 },
])(
  'detects a manager that fails after an endpoint update without waiting for a long heartbeat period: %o',
  async ({ heartbeatPeriodMs, broadcastPauseMs, lostAfterMs }) => {
    const clock = new ManualClock();
    const stopping = new AbortController();
    let heartbeats = 0;
    let lostAt: number | undefined;
    const sessions = sessionsWith({
      clock,
      transport: memoryTransport((connection) => {
        connection.onMessage(({ kind }) => {
          if (kind === 'openSession')
            connection.send({ kind: 'session', version: 1, sessionId: 's', heartbeatPeriodMs });
          if (kind !== 'heartbeat' || ++heartbeats > 1) return;
          connection.send({ kind: 'heartbeatAck', heartbeatPeriodMs });
          connection.send({
            kind: 'assignments',
            assignments: { ...emptyAssignments, records: [record] },
            broadcastPauseMs,
          });
        });
      }),
      onLost: () => {
        lostAt ??= clock.now();
      },
    });
    const running = sessions.run(stopping.signal);
    const startedAt = clock.now();
    for (let tick = 0; lostAt === undefined && tick < 120; tick++) {
      for (let step = 0; step < 3; step++) await new Promise((resolve) => setImmediate(resolve));
      if (lostAt === undefined) clock.advance(100);
    }
    expect([lostAt, heartbeats]).toEqual([startedAt + lostAfterMs, 2]);
    stopping.abort();
    await running;
  },
);

test.each([0, 8_000])(
  'a leaving node waits for its drain for 5 s plus the broadcast pause of %i ms',
  async (broadcastPauseMs) => {
    const clock = new ManualClock();
    const stopping = new AbortController();
    let isClosed = false;
    const transport = memoryTransport((connection) => {
      connection.onClose(() => {
        isClosed = true;
      });
      connection.onMessage(({ kind }) => {
        const heartbeatPeriodMs = 60_000;
        if (kind === 'heartbeat') connection.send({ kind: 'heartbeatAck', heartbeatPeriodMs });
        if (kind !== 'openSession') return;
        connection.send({ kind: 'session', version: 1, sessionId: 's', heartbeatPeriodMs });
        connection.send({
          kind: 'assignments',
          assignments: { ...emptyAssignments, records: [record] },
          broadcastPauseMs,
        });
      });
    });
    const isClosedAfter = async (delayMs: number) => {
      clock.advance(delayMs);
      for (let step = 0; step < 5; step++) await new Promise((resolve) => setImmediate(resolve));
      return isClosed;
    };
    const running = sessionsWith({ clock, transport, willRestart: () => false }).run(stopping.signal);
    await isClosedAfter(0);
    stopping.abort();
    expect(await isClosedAfter(4_999 + broadcastPauseMs)).toBe(false);
    expect(await isClosedAfter(1)).toBe(true);
    await running;
  },
);
