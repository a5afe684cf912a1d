import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { cluster, clusterObject, nodeObject, put, write } from '../../../test/support/store/fixtures.ts';
import type { NodeId } from '../../model/index.ts';
import { Store } from '../../store/index.ts';
import { coalescedReadBarrier, disconnectRevoked, trackFeatureLevel } from './manager-component.ts';
import type { MemberFile } from './member-file.ts';

test('persists the feature level when it rises, but not when an older level is replayed', () => {
  const store = new Store();
  const setLevel = (FeatureLevel: number) => {
    const cluster = store.cluster() ?? clusterObject();
    const Internal = { ...cluster.Internal, FeatureLevel, FeatureVersion: `0.${FeatureLevel}.0` };
    write(store, [{ kind: 'put', table: 'cluster', object: { ...cluster, Internal } }]);
  };
  const [persisted, messages]: [Partial<MemberFile>[], string[]] = [[], []];
  const record = (_fields: unknown, event: string) => messages.push(event);
  const addresses = { advertiseHost: 'a', advertisePort: 1, listenHost: 'a', listenPort: 1 };
  const member: MemberFile = { nodeId: 'n' as NodeId, role: 'manager', ...addresses, managers: [], featureLevel: 2 };
  const manager = { view: () => store, watch: store.onCommit.bind(store) };
  trackFeatureLevel(manager, member, {
    persist: async (change) => void persisted.push(change),
    log: { info: record, warn: record },
  });
  for (const level of [1, 2, 3]) setLevel(level);
  expect(persisted).toEqual([{ featureLevel: 3, featureVersion: '0.3.0' }]);
  expect(messages).toEqual(["the swarm's feature level was raised"]);
});

const withCertificates = (...fingerprints: string[]) => ({
  Certificates: fingerprints.map((Fingerprint) => ({ Fingerprint, ValidFrom: 0, ValidUntil: 1 })),
});

test('disconnects a demoted node immediately, a removed node after 500 ms, and no others', () => {
  const store = cluster({ nodes: [{}, {}, { role: 'manager' }, { internal: withCertificates('a') }] });
  const clock = new ManualClock();
  const closed: string[] = [];
  const peers = {
    disconnect: (id: string) => closed.push(id),
    disconnectUnauthorized: (id: string) => closed.push(`stale connections of ${id}`),
  };
  store.onCommit((commit) => disconnectRevoked(commit, peers, clock));
  write(store, [
    put('node', nodeObject({ availability: 'drain' }, 1)),
    { kind: 'remove', table: 'node', id: 'node2' },
    put('node', nodeObject({ role: 'worker' }, 3)),
  ]);
  expect(closed).toEqual(['node3']);
  clock.advance(500);
  expect(closed).toEqual(['node3', 'node2']);

  write(store, [put('node', nodeObject({ internal: withCertificates('a', 'b') }, 4))]);
  clock.advance(500);
  expect(closed).toHaveLength(2);
  write(store, [put('node', nodeObject({ internal: withCertificates('b') }, 4))]);
  clock.advance(500);
  expect(closed.at(-1)).toBe('stale connections of node4');
});

const nextTick = () => new Promise((resolve) => setImmediate(resolve));

/** Sets up read barriers that the test resolves, and counts the calls that have completed. */
function setUpBarriers() {
  const clock = new ManualClock();
  const barriers: PromiseWithResolvers<void>[] = [];
  const syncStore = coalescedReadBarrier(() => {
    const barrier = Promise.withResolvers<void>();
    barriers.push(barrier);
    return barrier.promise;
  }, clock);
  const state = { completed: 0 };
  const call = () => void syncStore().then(() => state.completed++);
  return { clock, barriers, call, state };
}

test('calls made during a read barrier share the next one, because the first may miss later writes', async () => {
  const { barriers, call, state } = setUpBarriers();
  for (let index = 0; index < 5; index++) call();
  expect(barriers).toHaveLength(1);
  barriers[0]?.resolve();
  await nextTick();
  expect([barriers.length, state.completed]).toEqual([2, 1]);
  barriers[1]?.resolve();
  await nextTick();
  expect([barriers.length, state.completed]).toEqual([2, 5]);
});

test('does not wait long when there is no leader', async () => {
  const { clock, barriers, call, state } = setUpBarriers();
  call();
  barriers[0]?.reject(new Error('no leader'));
  await nextTick();
  expect(state.completed).toBe(1);
  call();
  clock.advance(2_000);
  await nextTick();
  expect(state.completed).toBe(2);
});
