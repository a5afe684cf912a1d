import { expect, test } from 'vitest';
import type { Clock } from '../../base/index.ts';
import type { BackupSnapshot } from '../../model/index.ts';
import { RecentListing } from './recent-listing.ts';

test('a listing serves only the full IDs that it has, of its repository, for a few minutes', () => {
  let now = 0;
  const listing = new RecentListing({ now: () => now } as Clock);
  const snapshots = [{ ID: 'aa11' }, { ID: 'bb22' }] as BackupSnapshot[];
  expect(listing.find('/backups', ['aa11'])).toBeUndefined();

  listing.remember('/backups', snapshots);
  expect(listing.find('/backups', ['aa11', 'bb22'])).toBe(snapshots);
  expect(listing.find('/backups', ['aa'])).toBeUndefined();
  expect(listing.find('/backups', ['aa11', 'cc33'])).toBeUndefined();
  expect(listing.find('/other', ['aa11'])).toBeUndefined();
  now = 3_600_000;
  expect(listing.find('/backups', ['aa11'])).toBeUndefined();
});
