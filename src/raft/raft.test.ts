import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { soleMember } from './bootstrap.ts';
import { encodeConfiguration } from './configuration.ts';
import type { Message } from './messages.ts';
import { Raft } from './raft.ts';
import type { Settings } from './settings.ts';

const nothing = { hardState: undefined, snapshot: undefined, entries: [] };

/** A leader of itself and two learners that have its log; its disk writes at once until then. */
function leaderOf(settings: Partial<Settings> = {}): Raft {
  const { entry, hardState } = soleMember('n1', nothing);
  const persisted = { ...nothing, entries: [entry], hardState };
  const raft = new Raft({ id: 'n1', random: new SeededRandom(1), settings }, persisted);
  settle(raft);
  raft.changeMembers([{ member: 'n2', part: 'learner' }]);
  settle(raft);
  answer(raft);
  return raft;
}

function settle(raft: Raft): Message[] {
  const messages: Message[] = [];
  for (;;) {
    const { committed, messages: sent, persist } = raft.takeEffects();
    messages.push(...sent);
    const last = committed.at(-1);
    if (last !== undefined) raft.applied(last.index);
    const batch = persist.at(-1);
    if (batch === undefined) return messages;
    raft.persisted(batch.number);
  }
}

/** n2 has everything. */
function answer(raft: Raft): void {
  const { lastIndex, term } = raft.status;
  raft.step({ kind: 'append-response', from: 'n2', to: 'n1', term, match: lastIndex });
  settle(raft);
}

const bytes = (...sizes: readonly number[]) => sizes.map((size) => new Uint8Array(size));

describe('what comes in one turn', () => {
  test('goes to the disk and to each follower in one piece', () => {
    const raft = leaderOf();
    raft.propose(bytes(1, 1));
    raft.propose(bytes(1));
    const { messages, persist } = raft.takeEffects();
    expect(persist.map(({ entries }) => entries.length)).toEqual([3]);
    expect(messages).toMatchObject([{ kind: 'append', to: 'n2', entries: [{}, {}, {}] }]);
  });

  test('is committed when the disk has it, not before', () => {
    const raft = leaderOf();
    const { index } = raft.propose(bytes(1));
    const { committed, persist } = raft.takeEffects();
    expect(committed).toEqual([]);
    raft.persisted(persist.at(-1)?.number ?? 0);
    expect(raft.takeEffects().committed).toMatchObject([{ index, kind: 'command' }]);
  });
});

test('what is committed can be held back from followers until more entries go to them, and is told to be', () => {
  const raft = leaderOf();
  const commits = (holdsNews: boolean) => {
    const { messages, isNewsHeld, persist } = raft.takeEffects(holdsNews);
    raft.persisted(persist.at(-1)?.number ?? 0);
    return { isNewsHeld, told: messages.flatMap((message) => (message.kind === 'append' ? message.commit : [])) };
  };
  const { index } = raft.propose(bytes(1));
  expect(commits(true)).toEqual({ isNewsHeld: false, told: [index - 1] });
  expect(commits(true)).toEqual({ isNewsHeld: true, told: [] });
  raft.propose(bytes(1));
  expect(commits(true)).toEqual({ isNewsHeld: false, told: [index] });
  expect(commits(false)).toEqual({ isNewsHeld: false, told: [index + 1] });
});

describe('limits', () => {
  test('a state machine gets no more than it can hold until it has applied something', () => {
    const raft = leaderOf({ unappliedBytes: 10 });
    const { index } = raft.propose(bytes(6, 4, 6));
    const { persist } = raft.takeEffects();
    raft.persisted(persist.at(-1)?.number ?? 0);
    expect(raft.takeEffects().committed).toHaveLength(2);
    expect(raft.takeEffects().committed).toHaveLength(0);
    raft.applied(index);
    expect(raft.takeEffects().committed).toHaveLength(1);
  });

  test('a proposal is taken whole or refused, and one that is larger than the limit is taken alone', () => {
    const raft = leaderOf({ uncommittedBytes: 10 });
    raft.propose(bytes(20));
    const { lastIndex } = raft.status;
    expect(() => raft.propose(bytes(1, 1))).toThrow(expect.objectContaining({ code: 'log-backlog' }));
    expect(raft.status.lastIndex).toBe(lastIndex);
    settle(raft);
    raft.propose(bytes(1, 1));
  });
});

test('settings that can not work are refused at the start', () => {
  expect(() => leaderOf({ electionTicks: 2 })).toThrow('three lost heartbeats');
  expect(() => leaderOf({ retryTicks: 0 })).toThrow('a whole number');
});

test('a member that catches up is not removed by a removal on its way, unless no more comes', () => {
  const raft = new Raft({ id: 'n2', random: new SeededRandom(1), settings: {} }, nothing);
  const entries = [[], ['n2'], []].map((learners, at) => {
    const written = encodeConfiguration({ voters: ['n1'], learners, outgoingVoters: [] });
    return { index: at + 1, term: 1, kind: 'configuration', bytes: written } as const;
  });
  const first = { kind: 'append', from: 'n1', to: 'n2', term: 1, previousIndex: 0, previousTerm: 0 } as const;
  raft.step({ ...first, entries, commit: 100, wantsAnswer: true });
  expect(raft.removedAt).toBe(0);
  for (let tick = 0; tick < 100; tick++) raft.tick();
  expect(raft.removedAt).toBe(3);
});
