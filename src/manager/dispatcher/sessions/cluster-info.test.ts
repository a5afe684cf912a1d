import { expect, test } from 'vitest';
import { clusterObject, nodeObject, put, write } from '../../../../test/support/store/fixtures.ts';
import type { ManagerMessage, RemoteManager } from '../../../rpc/index.ts';
import { Store } from '../../../store/index.ts';
import { ClusterInfoPublisher } from './cluster-info.ts';

test('sends a raised feature level to agents and ignores other cluster changes', () => {
  const store = new Store();
  const change = (more: object) => {
    const cluster = store.cluster() ?? clusterObject();
    write(store, [
      { kind: 'put', table: 'cluster', object: { ...cluster, Internal: { ...cluster.Internal, ...more } } },
    ]);
  };
  change({});
  const node = nodeObject({ id: 'n' });
  write(store, [put('node', node)]);
  const sent: ManagerMessage[] = [];
  const session = { nodeId: node.ID, send: (message: ManagerMessage) => void sent.push(message) };
  const managers: RemoteManager[] = [];
  const publisher = new ClusterInfoPublisher({ view: store, managers: () => managers, sessions: new Set([session]) });
  publisher.reset();
  store.onCommit((commit) => publisher.onCommit(commit));
  change({ WorkerJoinToken: 'another' });
  expect(sent).toEqual([]);
  change({ FeatureLevel: 2, FeatureVersion: '0.2.0' });
  expect(sent).toMatchObject([{ kind: 'cluster', level: { featureLevel: 2, featureVersion: '0.2.0' } }]);
});
