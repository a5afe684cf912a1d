import { expect, test } from 'vitest';
import type { BackupSnapshot } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { withKnownRevisions } from './known-revisions.ts';

const view = { get: (table: string) => (table === 'stack' ? { History: [{ Number: 2 }] } : {}) } as unknown as View;
const timeAt = (minute: number) => new Date(minute * 60_000).toISOString();

function restoredMinutes(states: ReadonlyArray<readonly [minute: number, revision: number]>) {
  const origin = { Kind: 'files', ClusterID: '', NodeID: '', Hostname: '', Path: '', SizeBytes: 1 } as const;
  const all = states.map(([minute, Revision]): BackupSnapshot => {
    const volume = { Stack: 'shop', Volume: 'data', VolumeIDs: ['record'] };
    return { ...origin, ...volume, ID: String(minute), Time: timeAt(minute), Chain: { Revision } };
  });
  const { snapshots, warnings } = withKnownRevisions(view, timeAt(5), all);
  return { minutes: snapshots.map(({ ID }) => Number(ID)), warning: warnings.map(({ message }) => message).join() };
}

test('uses the data from before a revision that the saved state lacks', () => {
  expect(
    restoredMinutes([
      [6, 2],
      [7, 3],
      [8, 3],
    ]),
  ).toEqual({ minutes: [6], warning: expect.stringContaining('are not used') });
});

test('keeps the newest data if that would lose over ten minutes, or all data of a volume', () => {
  const warning = expect.stringContaining('lacks revision 3 of shop, which has written its data');
  expect(
    restoredMinutes([
      [6, 2],
      [7, 3],
      [18, 3],
    ]),
  ).toEqual({ minutes: [6, 7, 18], warning });
  expect(restoredMinutes([[7, 3]])).toEqual({ minutes: [7], warning });
});

test('ignores a revision that an earlier recovery has given up', () => {
  expect(
    restoredMinutes([
      [4, 3],
      [6, 2],
    ]),
  ).toEqual({ minutes: [4, 6], warning: '' });
});
