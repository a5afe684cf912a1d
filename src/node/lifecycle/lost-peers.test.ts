import { expect, test } from 'vitest';
import { ManualClock } from '../../base/index.ts';
import { cluster, nodeObject, put, write } from '../../store/testing.ts';
import { disconnectLost } from './lost-peers.ts';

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
