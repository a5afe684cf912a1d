import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { singleMemberBootstrap } from './bootstrap.ts';
import { encodeConfiguration } from './configuration.ts';
import type { Message } from './messages.ts';
import { Raft } from './raft.ts';
import type { Settings } from './settings.ts';

const emptyState = { hardState: undefined, snapshot: undefined, entries: [] };

/** Creates a single-voter leader with one caught-up learner. Disk writes complete immediately during setup. */
function createLeader(settings: Partial<Settings> = {}): Raft {
  const { entry, hardState } = singleMemberBootstrap('n1', emptyState);
  const persisted = { ...emptyState, entries: [entry], hardState };
  const raft = new Raft({ id: 'n1', random: new SeededRandom(1), settings }, persisted);
  settle(raft);
  raft.changeMembers([{ member: 'n2', membership: 'learner' }]);
  settle(raft);
  acknowledgeAll(raft);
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

/** Acknowledges the complete log on behalf of n2. */
function acknowledgeAll(raft: Raft): void {
  const { lastIndex, term } = raft.status;
  raft.step({ kind: 'append-response', from: 'n2', to: 'n1', term, match: lastIndex });
  settle(raft);
}

const bytes = (...sizes: readonly number[]) => sizes.map((size) => new Uint8Array(size));

describe('proposals made before one takeEffects call', () => {
  test('share one disk write and one message per follower', () => {
    const raft = createLeader();
    raft.propose(bytes(1, 1));
    raft.propose(bytes(1));
    const { messages, persist } = raft.takeEffects();
    expect(persist.map(({ entries }) => entries.length)).toEqual([3]);
    expect(messages).toMatchObject([{ kind: 'append', to: 'n2', entries: [{}, {}, {}] }]);
  });

  test('are committed only after they are persisted', () => {
    const raft = createLeader();
    const { index } = raft.propose(bytes(1));
    const { committed, persist } = raft.takeEffects();
    expect(committed).toEqual([]);
    raft.persisted(persist.at(-1)?.number ?? 0);
    expect(raft.takeEffects().committed).toMatchObject([{ index, kind: 'command' }]);
  });
});

test('a commit notice can be delayed until the next append, and the delay is reported', () => {
  const raft = createLeader();
  const commits = (delayCommitNotice: boolean) => {
    const { messages, isCommitNoticeDelayed, persist } = raft.takeEffects(delayCommitNotice);
    raft.persisted(persist.at(-1)?.number ?? 0);
    return {
      isCommitNoticeDelayed,
      sentCommits: messages.flatMap((message) => (message.kind === 'append' ? message.commit : [])),
    };
  };
  const { index } = raft.propose(bytes(1));
  expect(commits(true)).toEqual({ isCommitNoticeDelayed: false, sentCommits: [index - 1] });
  expect(commits(true)).toEqual({ isCommitNoticeDelayed: true, sentCommits: [] });
  raft.propose(bytes(1));
  expect(commits(true)).toEqual({ isCommitNoticeDelayed: false, sentCommits: [index] });
  expect(commits(false)).toEqual({ isCommitNoticeDelayed: false, sentCommits: [index + 1] });
});

describe('limits', () => {
  test('delivers at most unappliedBytes until the state machine reports progress', () => {
    const raft = createLeader({ unappliedBytes: 10 });
    const { index } = raft.propose(bytes(6, 4, 6));
    const { persist } = raft.takeEffects();
    raft.persisted(persist.at(-1)?.number ?? 0);
    expect(raft.takeEffects().committed).toHaveLength(2);
    expect(raft.takeEffects().committed).toHaveLength(0);
    raft.applied(index);
    expect(raft.takeEffects().committed).toHaveLength(1);
  });

  test('accepts or rejects a proposal as a whole, and accepts an oversized one only when there is no backlog', () => {
    const raft = createLeader({ uncommittedBytes: 10 });
    raft.propose(bytes(20));
    const { lastIndex } = raft.status;
    expect(() => raft.propose(bytes(1, 1))).toThrow(expect.objectContaining({ code: 'log-backlog' }));
    expect(raft.status.lastIndex).toBe(lastIndex);
    settle(raft);
    raft.propose(bytes(1, 1));
  });
});

test('rejects invalid settings at startup', () => {
  expect(() => createLeader({ electionTicks: 2 })).toThrow('three heartbeat intervals');
  expect(() => createLeader({ retryTicks: 0 })).toThrow('a positive integer');
});

test('a member that is catching up ignores an old removal entry unless no further entries arrive', () => {
  const raft = new Raft({ id: 'n2', random: new SeededRandom(1), settings: {} }, emptyState);
  const entries = [[], ['n2'], []].map((learners, at) => {
    const encoded = encodeConfiguration({ voters: ['n1'], learners, outgoingVoters: [] });
    return { index: at + 1, term: 1, kind: 'configuration', bytes: encoded } as const;
  });
  const first = { kind: 'append', from: 'n1', to: 'n2', term: 1, previousIndex: 0, previousTerm: 0 } as const;
  raft.step({ ...first, entries, commit: 100, needsResponse: true });
  expect(raft.removedAt).toBe(0);
  for (let tick = 0; tick < 100; tick++) raft.tick();
  expect(raft.removedAt).toBe(3);
});
