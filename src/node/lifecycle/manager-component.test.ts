import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { cluster, clusterObject, nodeObject, put, write } from '../../../test/support/store/fixtures.ts';
import type { NodeId } from '../../model/index.ts';
import { Store } from '../../store/index.ts';
import { disconnectLost, followLevel, newestState } from './manager-component.ts';
import type { Member } from './member-file.ts';

test('a level is written down when it rises, and not when a manager that is behind finds an older one', () => {
  const store = new Store();
  const setLevel = (FeatureLevel: number) => {
    const cluster = store.cluster() ?? clusterObject();
    const Internal = { ...cluster.Internal, FeatureLevel, FeatureVersion: `0.${FeatureLevel}.0` };
    write(store, [{ kind: 'put', table: 'cluster', object: { ...cluster, Internal } }]);
  };
  const [kept, told]: [Partial<Member>[], string[]] = [[], []];
  const note = (_facts: unknown, event: string) => told.push(event);
  const place = { advertiseHost: 'a', advertisePort: 1, listenHost: 'a', listenPort: 1 };
  const member: Member = { nodeId: 'n' as NodeId, role: 'manager', ...place, managers: [], featureLevel: 2 };
  const manager = { view: () => store, watch: store.onCommit.bind(store) };
  followLevel(manager, member, { keep: async (change) => void kept.push(change), log: { info: note, warn: note } });
  for (const level of [1, 2, 3]) setLevel(level);
  expect(kept).toEqual([{ featureLevel: 3, featureVersion: '0.3.0' }]);
  expect(told).toEqual(['feature level of the swarm raised']);
});

const listing = (...fingerprints: string[]) => ({
  Certificates: fingerprints.map((Fingerprint) => ({ Fingerprint, ValidFrom: 0, ValidUntil: 1 })),
});

test('who is removed has half a second to read it, who is demoted none, and others stay', () => {
  const store = cluster({ nodes: [{}, {}, { role: 'manager' }, { internal: listing('a') }] });
  const clock = new ManualClock();
  const closed: string[] = [];
  const peers = {
    disconnect: (id: string) => closed.push(id),
    disconnectRefused: (id: string) => closed.push(`old ones of ${id}`),
  };
  store.onCommit((commit) => disconnectLost(commit, peers, clock));
  write(store, [
    put('node', nodeObject({ availability: 'drain' }, 1)),
    { kind: 'remove', table: 'node', id: 'node2' },
    put('node', nodeObject({ role: 'worker' }, 3)),
  ]);
  expect(closed).toEqual(['node3']);
  clock.advance(500);
  expect(closed).toEqual(['node3', 'node2']);

  write(store, [put('node', nodeObject({ internal: listing('a', 'b') }, 4))]);
  clock.advance(500);
  expect(closed).toHaveLength(2);
  write(store, [put('node', nodeObject({ internal: listing('b') }, 4))]);
  clock.advance(500);
  expect(closed.at(-1)).toBe('old ones of node4');
});

const turn = () => new Promise((resolve) => setImmediate(resolve));

/** Questions to a leader, which the test answers, and how many have their answer. */
function asking() {
  const clock = new ManualClock();
  const questions: PromiseWithResolvers<void>[] = [];
  const learn = newestState(() => {
    const question = Promise.withResolvers<void>();
    questions.push(question);
    return question.promise;
  }, clock);
  const state = { answered: 0 };
  const ask = () => void learn().then(() => state.answered++);
  return { clock, questions, ask, state };
}

test('who asks while a question is under way shares the next: what was written since is not in the answer to the first', async () => {
  const { questions, ask, state } = asking();
  for (let at = 0; at < 5; at++) ask();
  expect(questions).toHaveLength(1);
  questions[0]?.resolve();
  await turn();
  expect([questions.length, state.answered]).toEqual([2, 1]);
  questions[1]?.resolve();
  await turn();
  expect([questions.length, state.answered]).toEqual([2, 5]);
});

test('without a leader nobody waits for long', async () => {
  const { clock, questions, ask, state } = asking();
  ask();
  questions[0]?.reject(new Error('no leader'));
  await turn();
  expect(state.answered).toBe(1);
  ask();
  clock.advance(2_000);
  await turn();
  expect(state.answered).toBe(2);
});
