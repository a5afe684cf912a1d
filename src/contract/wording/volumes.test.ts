import { expect, test } from 'vitest';
import type { VolumeRecordInfo } from '../volumes.ts';
import { withoutSharedData } from './volumes.ts';

const record = (Name: string, ...Replicas: string[]) => ({ Name, Replicas }) as VolumeRecordInfo;

test('the restore of a stack leaves out all data of a service that shares a volume with another stack', () => {
  const media = record('media', 'shop_app.1', 'blog_app.1');
  const rows = record('shop_rows', 'shop_db.1');
  expect(withoutSharedData([media, record('shop_files', 'shop_app.1'), rows], [media])).toEqual([rows]);
});
