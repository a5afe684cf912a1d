import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import type { NodeDescription, NodeId } from '../../model/index.ts';
import { type Assignments, type Fence, MAX_DESCRIPTION_BYTES, memoryPair, memoryTransport } from '../../rpc/index.ts';
import type { SessionOptions } from './session.ts';
import { Sessions } from './session-loop.ts';
import { StatusOutbox } from './status-outbox.ts';

const log = { debug: () => undefined, info: () => undefined, warn: () => undefined, error: () => undefined };

const nothing: Assignments = {
  kind: 'complete',
  fence: { epoch: 1, term: 1, index: 1 },
  tasks: [],
  removedTasks: [],
  templates: [],
  removedTemplates: [],
};

/** Sessions of an agent that has nothing to do, but for what a test is about. */
const sessionsWith = (own: Pick<SessionOptions, 'transport'> & Partial<SessionOptions>): Sessions =>
  new Sessions({
    nodeId: 'node1' as NodeId,
    bootId: 'boot',
    clock: new ManualClock(),
    random: new SeededRandom(1),
    log,
    outbox: new StatusOutbox(),
    describe: async () => ({}),
    fence: () => undefined,
    assign: () => 'acknowledge',
    inForce: async () => undefined,
    onWithdrawn: () => undefined,
    readLogs: () => expect.unreachable('nobody asked'),
    comesBack: () => true,
    onOpened: () => undefined,
    onTold: () => undefined,
    onLost: () => undefined,
    onRemoved: () => undefined,
    ...own,
  });

/** Whether sessions end that are told to when so many microtasks have passed since their connection was made. */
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
  for (let turn = 0; turn < 5; turn++) await new Promise((resolve) => setImmediate(resolve));
  return hasEnded;
}

test('sessions end whenever they are told to, also in the moment in which a connection was made', async () => {
  for (let microtasks = 0; microtasks < 16; microtasks++)
    expect(await endsWhenStoppedAfter(microtasks), `after ${microtasks} microtasks`).toBe(true);
});

/** What a node that obeyed a state of the cluster makes of being told that it was removed, as of another state. */
async function afterRemoval(held: Fence, told: Fence | undefined): Promise<{ removed: boolean; tries: number }> {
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
        ...(told === undefined ? {} : { fence: told }),
      });
      connection.close('removed');
    }),
    fence: () => held,
    onRemoved: () => {
      removed = true;
    },
  });
  const running = sessions.run(stopping.signal);
  for (let turn = 0; turn < 3; turn++) {
    await new Promise((resolve) => setImmediate(resolve));
    clock.advance(8_000);
  }
  stopping.abort();
  await running;
  return { removed, tries };
}

test('only a state of the cluster that is no older than what a node obeyed can remove it', async () => {
  const held = { epoch: 2, term: 3, index: 100 };
  expect(await afterRemoval(held, { ...held, index: 101 })).toEqual({ removed: true, tries: 1 });
  expect(await afterRemoval(held, undefined)).toEqual({ removed: true, tries: 1 });
  for (const older of [
    { ...held, index: 99 },
    { ...held, epoch: 1, index: 500 },
  ]) {
    const { removed, tries } = await afterRemoval(held, older);
    expect(removed).toBe(false);
    expect(tries).toBeGreaterThan(1);
  }
});

test.each([
  { heartbeatPeriodMs: 1_000, silentMs: 2_000 },
  { heartbeatPeriodMs: 100, silentMs: 2_000 },
  { heartbeatPeriodMs: 2_000, silentMs: 4_000 },
  { heartbeatPeriodMs: 60_000, silentMs: 5_000 },
])('a manager of a period of $heartbeatPeriodMs ms that falls silent is left after $silentMs ms', async (given) => {
  const clock = new ManualClock();
  const stopping = new AbortController();
  let lostAt: number | undefined;
  const sessions = sessionsWith({
    clock,
    transport: memoryTransport((connection) => {
      connection.onMessage(({ kind }) => {
        if (kind === 'openSession') connection.send({ kind: 'session', version: 1, sessionId: 's', ...given });
      });
    }),
    onLost: () => {
      lostAt ??= clock.now();
    },
  });
  const running = sessions.run(stopping.signal);
  const beganAt = clock.now();
  for (let turn = 0; lostAt === undefined && turn < 100; turn++) {
    for (let step = 0; step < 3; step++) await new Promise((resolve) => setImmediate(resolve));
    if (lostAt === undefined) clock.advance(100);
  }
  expect(lostAt).toBe(beganAt + given.silentMs);
  stopping.abort();
  await running;
});

test('what can not be sent or obeyed ends the session and not the daemon; the next one is tried', async () => {
  const clock = new ManualClock();
  const errors: unknown[] = [];
  const stopping = new AbortController();
  let opened = 0;
  let described: NodeDescription = { Hostname: 'x'.repeat(MAX_DESCRIPTION_BYTES) };
  const sessions = sessionsWith({
    clock,
    log: { ...log, error: (fields) => errors.push(fields) },
    transport: memoryTransport((connection) => {
      connection.onMessage(({ kind }) => {
        if (kind !== 'openSession') return;
        opened++;
        connection.send({ kind: 'session', version: 1, sessionId: `s${opened}`, heartbeatPeriodMs: 1000 });
        connection.send({ kind: 'assignments', assignments: nothing });
      });
    }),
    describe: async () => described,
    assign: () => {
      throw new Error('no such template');
    },
  });
  const run = sessions.run(stopping.signal);
  const turns = async () => {
    for (let turn = 0; turn < 5; turn++) await new Promise((resolve) => setImmediate(resolve));
    clock.advance(1_000);
  };
  await turns();
  expect(errors).toEqual([expect.objectContaining({ what: 'opening the session' })]);
  described = {};
  await turns();
  await turns();
  expect(opened).toBeGreaterThan(0);
  expect(errors.at(-1)).toEqual({ what: 'a message of kind assignments', reason: 'no such template' });
  const before = opened;
  for (let second = 0; second < 10; second++) await turns();
  expect(opened).toBeGreaterThan(before);
  stopping.abort();
  await run;
});

test.each([true, false])('an agent that stops says so where it comes back (%s)', async (comesBack) => {
  const stopping = new AbortController();
  const said: string[] = [];
  const sessions = sessionsWith({
    transport: memoryTransport((connection) => {
      connection.onMessage(({ kind }) => said.push(kind));
      connection.send({ kind: 'session', version: 1, sessionId: 's', heartbeatPeriodMs: 1_000 });
    }),
    comesBack: () => comesBack,
  });
  const running = sessions.run(stopping.signal);
  const turns = async () => {
    for (let turn = 0; turn < 5; turn++) await new Promise((resolve) => setImmediate(resolve));
  };
  expect(sessions.problem).toBe('none was opened yet');
  await turns();
  expect(sessions.problem).toBeUndefined();
  stopping.abort();
  await running;
  await turns();
  expect(sessions.problem).toBe('the agent is stopping');
  expect(said).toEqual(['openSession', 'heartbeat', ...(comesBack ? ['stopping'] : [])]);
});

test.each([
  [1, []],
  [2, ['manager']],
])('a node that obeyed epoch 2 takes from a manager of epoch %i the roles %j', async (epoch, roles) => {
  const stopping = new AbortController();
  const told: string[] = [];
  const opening = { kind: 'session', version: 1, sessionId: 's', heartbeatPeriodMs: 1_000 } as const;
  const sessions = sessionsWith({
    transport: memoryTransport((connection) => connection.send({ ...opening, epoch, managers: [], role: 'manager' })),
    fence: () => ({ epoch: 2, term: 1, index: 1 }),
    onTold: ({ role }) => told.push(role),
  });
  const running = sessions.run(stopping.signal);
  await new Promise((resolve) => setImmediate(resolve));
  stopping.abort();
  await running;
  expect(told).toEqual(roles);
});

test('a session lasts, and its heart beats, as long as a large message keeps coming', async () => {
  const stopping = new AbortController();
  const clock = new ManualClock();
  const { manager, agent } = memoryPair();
  const seen = { bytes: 0, beats: 0, isLost: false };
  manager.onMessage(({ kind }) => {
    if (kind === 'heartbeat') seen.beats++;
    else manager.send({ kind: 'session', version: 1, sessionId: 's', heartbeatPeriodMs: 1_000 });
  });
  const running = sessionsWith({
    clock,
    transport: { connect: async () => Object.assign(agent, { arrivedBytes: () => seen.bytes }) },
    onLost: () => Object.assign(seen, { isLost: true }),
  }).run(stopping.signal);
  const turn = () => new Promise((resolve) => setImmediate(resolve));
  await turn();
  for (let second = 0; second < 10; second++) {
    seen.bytes += 16_384;
    clock.advance(1_000);
    await turn();
  }
  expect(seen).toMatchObject({ beats: 11, isLost: false });
  clock.advance(2_000);
  await turn();
  expect(seen.isLost).toBe(true);
  stopping.abort();
  await running;
});
