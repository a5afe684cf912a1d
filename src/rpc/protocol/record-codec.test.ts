import { expect, test } from 'vitest';
import type { EndpointRecord, NetworkId, NodeId } from '../../model/index.ts';
import { decodeRecord, decodeRecords, encodeRecords, sharedRecordDecoder } from './record-codec.ts';

const nodeRecord = (id: string): EndpointRecord => ({
  Kind: 'node',
  Network: 'demo' as NetworkId,
  ID: id as NodeId,
  Addresses: ['10.0.1.2/24'],
  DataPathAddr: '192.0.2.1',
});

test.each([
  [[]],
  [[nodeRecord('first'), { ...nodeRecord('second'), DataPathAddr: 'zwölf' }]],
])('decodes the records that it encoded', (records) => {
  expect(decodeRecords(encodeRecords(records), decodeRecord)).toEqual(records);
});

test('encodes a record once, however many messages contain it', () => {
  let reads = 0;
  const record = Object.defineProperty(nodeRecord('first'), 'DataPathAddr', { get: () => `192.0.2.${++reads}` });
  encodeRecords([record]);
  const readsForOne = reads;
  for (let message = 0; message < 10; message++) encodeRecords([nodeRecord('other'), record]);
  expect(reads).toBe(readsForOne);
});

test('a shared decoder returns the same object for the same record', () => {
  const decoder = sharedRecordDecoder();
  const [first] = decodeRecords(encodeRecords([nodeRecord('first')]), decoder);
  const [other, again] = decodeRecords(encodeRecords([nodeRecord('other'), nodeRecord('first')]), decoder);
  expect(again).toBe(first);
  expect(other).toEqual(nodeRecord('other'));
});

test('rejects records that are truncated or not binary', () => {
  const bytes = encodeRecords([nodeRecord('first')]);
  for (let length = 1; length < bytes.length; length++)
    expect(() => decodeRecords(bytes.subarray(0, length), decodeRecord)).toThrow('is truncated');
  expect(() => decodeRecords([], decodeRecord)).toThrow('must be binary');
});
