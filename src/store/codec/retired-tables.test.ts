import { expect, test } from 'vitest';
import { cluster, nodeObject, put } from '../../../test/support/store/fixtures.ts';
import type { Transaction } from '../change.ts';
import { decodeEntry, encodeEntry } from './entry.ts';
import { checkEntry } from './entry-check.ts';
import { packer } from './packer.ts';
import { readSnapshot, snapshotSlices } from './snapshot.ts';

const object = { ID: 'old', Spec: {}, Internal: { Revision: 1 } };

test.each(['volumeMove', 'volumeRestore'])('reads a snapshot with the table %s, without its objects', async (table) => {
  const [header = expect.unreachable()] = snapshotSlices(cluster().capture());
  const slices = [{ table, objects: [object] }, { table: 'node', objects: [nodeObject()] }, { objects: 2 }];
  const chunks = [header, ...slices.map((slice) => new Uint8Array(packer.pack(slice)))];
  const tables: string[] = [];
  await readSnapshot(ReadableStream.from(chunks), (name) => tables.push(name));
  expect(tables).toEqual(['node']);
});

test.each(['volumeMove', 'volumeRestore'])('applies the rest of a log entry that names the table %s', (table) => {
  const putNode = put('node', nodeObject());
  const transaction = {
    preconditions: [{ kind: 'revision', table, id: 'old', revision: 1 }],
    changes: [{ kind: 'put', table, object }, putNode, { kind: 'remove', table, id: 'older' }],
  } as Transaction;
  const entry = decodeEntry(encodeEntry({ version: 1, epoch: 0, storeTime: 0, transactions: [transaction] }));
  checkEntry(entry);
  expect(entry.transactions).toEqual([{ preconditions: [], changes: [putNode] }]);
});
