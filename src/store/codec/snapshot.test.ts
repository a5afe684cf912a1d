import { expect, test } from 'vitest';
import { cluster, clusterObject, put, write } from '../../../test/support/store/fixtures.ts';
import { packer } from './packer.ts';
import { readSnapshot, snapshotSlices } from './snapshot.ts';

test('refuses a snapshot from an unpublished version, instead of reporting its unknown tables as corrupt', async () => {
  const current = clusterObject();
  const old = { ...current, Internal: { ...current.Internal, FeatureLevel: 2 } };
  const store = cluster();
  write(store, [put('cluster', old)]);
  const chunks = [...snapshotSlices(store.capture())];
  const unknownTable = packer.pack({ table: 'volumeLocation', objects: [{ ID: 'service1:1' }] });
  const reading = readSnapshot(ReadableStream.from(chunks.toSpliced(-1, 0, unknownTable)), () => undefined);
  await expect(reading).rejects.toMatchObject({ code: 'state-too-old' });
});
