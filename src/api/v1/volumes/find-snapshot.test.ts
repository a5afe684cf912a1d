import { expect, test } from 'vitest';
import type { BackupSnapshot } from '../../../model/index.ts';
import { currentNodesFirst, findSnapshot } from './find-snapshot.ts';

const snapshot = (ID: string, NodeID: string, volume = 'data'): BackupSnapshot => ({
  ID,
  NodeID,
  Hostname: NodeID,
  VolumeIDs: [volume],
  Path: `/${volume}.tar`,
  Time: '2030-01-31T00:00:00Z',
  Kind: 'files',
  ClusterID: 'cluster',
  SizeBytes: 0,
});

test('finds a snapshot that a standby has kept too', () => {
  expect(findSnapshot([snapshot('s11', 'a'), snapshot('s11', 'b')], 's1')).toEqual(snapshot('s11', 'a'));
});

test("prefers the copy on the volume's node to one that a former node reports", () => {
  const reported = [snapshot('s1', 'former'), snapshot('s1', 'current')];
  const available = currentNodesFirst(reported, [{ ID: 'data', NodeID: 'current' }]);
  expect(findSnapshot(available, 's1').NodeID).toBe('current');
});

test('takes the snapshots of one restore from a node that has all of them', () => {
  const available = [snapshot('s1', 'a'), snapshot('s1', 'b'), snapshot('s2', 'b', 'logs')];
  const ids = ['s1', 's2'];
  expect(ids.map((id) => findSnapshot(available, id, ids).NodeID)).toEqual(['b', 'b']);
});

test.each([
  ['another ID', snapshot('s12', 'b')],
  ['the same ID of another volume', snapshot('s11', 'b', 'logs')],
])('refuses a prefix that also matches %s', (_name, other) => {
  expect(() => findSnapshot([snapshot('s11', 'a'), other], 's1')).toThrow('several snapshots start with s1');
});
