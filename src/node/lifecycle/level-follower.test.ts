import { expect, test } from 'vitest';
import type { NodeId } from '../../model/index.ts';
import { Store } from '../../store/index.ts';
import { clusterObject, write } from '../../store/testing.ts';
import { followLevel } from './level-follower.ts';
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
