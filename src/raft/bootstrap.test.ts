import { expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { singleMemberBootstrap } from './bootstrap.ts';
import { decodeConfiguration, encodeConfiguration } from './configuration.ts';
import type { Persisted } from './entry.ts';
import { Raft } from './raft.ts';

/** Bootstraps a single-member cluster on top of the recovered state and completes all disk writes. */
function open(recovered: Persisted): Raft {
  const { entry, hardState } = singleMemberBootstrap('n1', recovered);
  const persisted = { ...recovered, entries: [...recovered.entries, entry], hardState };
  const raft = new Raft({ id: 'n1', random: new SeededRandom(1) }, persisted);
  for (let batch = raft.takeEffects().persist.at(-1); batch !== undefined; batch = raft.takeEffects().persist.at(-1)) {
    raft.persisted(batch.number);
  }
  return raft;
}

test('a bootstrapped member becomes the leader immediately', () => {
  const { status } = open({ hardState: undefined, snapshot: undefined, entries: [] });
  expect(status).toMatchObject({ role: 'leader', term: 2, committed: 2, configuration: { voters: ['n1'] } });
});

test('force-new-cluster keeps all entries and makes the member the only voter', () => {
  const configuration = { voters: ['n1', 'n2', 'n3'], learners: ['n4'], outgoingVoters: [] };
  const { status } = open({
    hardState: { term: 7, vote: 'n2', commit: 10 },
    snapshot: { index: 10, term: 6, configuration },
    entries: [{ index: 11, term: 7, kind: 'command', bytes: new Uint8Array(1) }],
  });
  expect(status).toMatchObject({
    role: 'leader',
    term: 9,
    committed: 13,
    configuration: { voters: ['n1'], learners: [] },
  });
});

test('after force-new-cluster, ignores former members regardless of their term', () => {
  const configuration = { voters: ['n1', 'n2', 'n3'], learners: [], outgoingVoters: [] };
  const raft = open({
    hardState: { term: 7, vote: 'n2', commit: 10 },
    snapshot: { index: 10, term: 6, configuration },
    entries: [],
  });
  const { term, committed } = raft.status;
  for (const senderTerm of [term, term + 5]) {
    const from = { from: 'n2', to: 'n1', term: senderTerm };
    raft.step({ ...from, kind: 'heartbeat', commit: committed + 3, round: 1 });
    raft.step({ ...from, kind: 'vote', lastIndex: 99, lastTerm: senderTerm, isTransfer: true });
  }
  expect(raft.takeEffects().messages).toEqual([]);
  expect(raft.status).toMatchObject({ role: 'leader', term, committed });
});

test('configurations round-trip through encoding, and an unknown format is rejected', () => {
  const configuration = { voters: ['a'], learners: ['ü'], outgoingVoters: ['b'] };
  expect(decodeConfiguration(encodeConfiguration(configuration))).toEqual(configuration);
  expect(() => decodeConfiguration(new TextEncoder().encode('{"version":2}'))).toThrow(
    'unsupported configuration format',
  );
});
