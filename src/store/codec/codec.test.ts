import { describe, expect, test } from 'vitest';
import { cluster, nodeObject, put, serviceObject, taskObject, write } from '../../../test/support/store/fixtures.ts';
import type { ConfigId, NodeId, TaskId } from '../../model/index.ts';
import type { Change, Entry } from '../change.ts';
import { Store } from '../store.ts';
import { decodeEntry, encodeEntry, encodeTransaction, MAX_ENTRY_BYTES } from './entry.ts';
import { snapshotSlices } from './snapshot.ts';

const entryOf = (...changes: Change[]): Entry => ({
  version: 1,
  epoch: 3,
  storeTime: 1_700_000_000_123.5,
  transactions: [{ preconditions: [{ kind: 'exists', table: 'node', id: 'n' }], changes }],
});

async function* chunksOf(store: Store, keep = (_chunk: Uint8Array, _at: number) => true) {
  let index = 0;
  for (const chunk of snapshotSlices(store.capture())) if (keep(chunk, index++)) yield chunk;
}

test('an entry round-trips exactly, including bigints, large numbers and labels with any name', () => {
  const service = serviceObject({
    spec: {
      Labels: { Internal: 'a', Revision: 'b', Timestamp: '', constructor: 'c', hasOwnProperty: 'd', 'ä.☃': '' },
      Mode: { Replicated: { Replicas: 2n ** 63n } },
      UpdateConfig: { Delay: 9_007_199_254_740_991, Monitor: -5_000_000_000, MaxFailureRatio: 0.25 },
    },
  });
  const entry = entryOf(put('service', service), { kind: 'remove', table: 'task', id: 't' });
  expect(decodeEntry(encodeEntry(entry))).toEqual(entry);
  expect(decodeEntry(encodeEntry({ ...entry, transactions: [] })).transactions).toEqual([]);
});

// Version 0.5 wrote a lone surrogate in a short string as three invalid bytes, and later versions write U+FFFD. Managers
// only apply decoded entries, so their states and digests agree as long as no decoded string contains a lone surrogate.
test('a lone surrogate does not survive in an entry, whichever version has encoded it', () => {
  const current = Buffer.from(encodeEntry(entryOf({ kind: 'remove', table: 'task', id: 'a\ud800' })));
  const older = Buffer.from(current);
  older.set([0xed, 0xa0, 0x80], current.indexOf('\ufffd'));
  for (const bytes of [current, older]) {
    const entry = decodeEntry(bytes);
    expect(entry.transactions[0]?.changes).toMatchObject([{ id: expect.stringMatching(/^a\ufffd+$/) }]);
    expect(decodeEntry(encodeEntry(entry))).toEqual(entry);
  }
});

test('encodes each transaction independently of earlier ones', () => {
  const first = encodeEntry(entryOf(put('node', nodeObject())));
  expect(encodeEntry(entryOf(put('node', nodeObject())))).toEqual(first);
});

test('rejects an entry that is truncated, too long, corrupt or in another format', () => {
  const bytes = encodeEntry(entryOf(put('node', nodeObject())));
  for (const length of [1, 16, 20, bytes.length - 1])
    expect(() => decodeEntry(bytes.subarray(0, length))).toThrow('failed to decode');
  expect(() => decodeEntry(Uint8Array.from([...bytes, 0]))).toThrow('unexpected data after the end');
  expect(() => decodeEntry(Uint8Array.from([2, ...bytes.subarray(1)]))).toThrow('format 2');
  expect(() => decodeEntry(new Uint8Array(0))).toThrow('format');
  const scrambled = Uint8Array.from(bytes);
  scrambled.fill(0xc1, 21);
  expect(() => decodeEntry(scrambled)).toThrow('failed to decode');
});

test('rejects a transaction that exceeds the limits', () => {
  const removal = { kind: 'remove', table: 'task', id: 't' } as const;
  expect(() => encodeTransaction({ preconditions: [], changes: Array(201).fill(removal) })).toThrow('201 changes');
  const large = serviceObject({ spec: { Labels: { large: 'x'.repeat(MAX_ENTRY_BYTES) } } });
  expect(() => encodeTransaction({ preconditions: [], changes: [put('service', large)] })).toThrow('too large');
});

test('a snapshot is unaffected by writes made while it is encoded', async () => {
  const store = cluster({ nodes: 600 });
  const slices = snapshotSlices(store.capture());
  const chunks = [slices.next().value];
  write(store, [{ kind: 'remove', table: 'node', id: 'node1' }, put('node', nodeObject({}, 601))]);
  chunks.push(...slices);
  const restored = new Store();
  await restored.restore(
    (async function* () {
      for (const chunk of chunks) if (chunk !== undefined) yield chunk;
    })(),
  );
  expect(restored.count('node')).toBe(600);
  expect(restored.get('node', 'node1')).toBeDefined();
});

describe('splits a snapshot of large objects into more slices', () => {
  const text = 'x'.repeat(600_000);
  const config = (ID: string): Change => ({
    kind: 'put',
    table: 'config',
    object: {
      ...{ Version: { Index: 0 }, CreatedAt: '', UpdatedAt: '', Internal: { Revision: 0 } },
      ID: ID as ConfigId,
      Spec: { Name: ID, Data: text },
    },
  });
  test.each<[string, (store: Store, id: string) => Change]>([
    ['config data', (_, id) => config(id)],
    ['label names', (_, id) => put('service', serviceObject({ id, spec: { Labels: { [text]: '' } } }))],
    ['labels', (_, id) => put('node', nodeObject({ id, labels: { large: text } }))],
    ['task errors', (store, id) => put('task', taskObject(store, { id, status: { Err: text } }))],
    ['three-byte characters', (_, id) => put('node', nodeObject({ id, labels: { large: '中'.repeat(200_000) } }))],
  ])('%s', (_, large) => {
    const store = cluster({ service: {} });
    for (let number = 0; number < 6; number++) write(store, [large(store, `large${number}`)]);
    const sizes = [...snapshotSlices(store.capture())].map(({ length }) => length);
    expect(Math.max(...sizes)).toBeLessThan(1_300_000);
  });
});

test('rejects a snapshot without its end, a slice or its header, and leaves the store unchanged', async () => {
  const source = cluster({ nodes: 3 });
  const last = [...snapshotSlices(source.capture())].length - 1;
  const store = cluster({ nodes: 1 });
  await expect(store.restore(chunksOf(source, (_chunk, index) => index !== last))).rejects.toThrow(
    'the end marker is missing',
  );
  await expect(store.restore(chunksOf(source, (_chunk, index) => index !== 1))).rejects.toThrow(
    'found 3 objects, expected 4',
  );
  await expect(store.restore(chunksOf(source, (_chunk, index) => index !== 0))).rejects.toThrow('format');
  expect(store.count('node')).toBe(1);
});

test('assignments round-trip in a compact encoding', () => {
  const assign = (count: number) => {
    const placements = Array.from({ length: count }, (_, index) => ({
      taskId: `task${index}` as TaskId,
      revision: index,
      nodeId: `node${index % 7}` as NodeId,
    }));
    return entryOf({ kind: 'assign', table: 'task', message: 'placed', at: 12.5, placements });
  };
  const bytes = encodeEntry(assign(200));
  expect(decodeEntry(bytes)).toEqual(assign(200));
  expect(bytes.length).toBeLessThan(200 * 24);
  expect(() => encodeEntry(assign(201))).toThrow('201 changes');
});
