import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { RucheError } from '../../base/index.ts';
import { type EndpointRecord, endpointRecordKey, newId } from '../../model/index.ts';
import { encodePayload } from './codec.ts';
import { decodeCompactRecords, decodeRemovals, encodeCompactRecords, encodeRemovals } from './compact-records.ts';
import { decodeRecord, sharedRecordDecoder } from './record-codec.ts';
import { digestRecords } from './record-digest.ts';

const random = new SeededRandom(1);
const [Network, ServiceID] = [newId(random), newId(random)];

function taskRecord(fields: object = {}): EndpointRecord {
  const ids = { ID: newId(random), NodeID: newId(random), ServiceID };
  const state = { Addresses: ['10.0.1.200/20'], Interface: 0, Slot: 70_000, IsServing: true };
  return { Kind: 'task', Network, ...ids, ...state, ...fields } as unknown as EndpointRecord;
}

function nodeRecord(fields: object = {}): EndpointRecord {
  const addresses = { Addresses: ['10.0.1.2/20'], DataPathAddr: '192.0.2.1' };
  return { Kind: 'node', Network, ID: newId(random), ...addresses, ...fields } as unknown as EndpointRecord;
}

const roundTrip = (records: readonly EndpointRecord[], decoder = decodeRecord) =>
  decodeCompactRecords(encodeCompactRecords(records), decoder);

const id = fc.oneof(fc.stringMatching(/^[0-9a-z]{25}$/), fc.constantFrom('0'.repeat(25), 'z'.repeat(25), 'short'));
const addresses = fc.array(fc.constantFrom('10.0.1.3/24', '255.255.255.255/32', 'fd00::3/64'), { maxLength: 2 });
const taskFields = fc.record(
  {
    ID: id,
    NodeID: id,
    Addresses: addresses,
    Interface: fc.nat(1),
    Slot: fc.constantFrom(0, 7, 2 ** 24 - 1, 2 ** 24),
    IsServing: fc.boolean(),
    Role: fc.constant('primary'),
    Container: fc.constantFrom('0123456789ab', '000000000000', '0123456789AB', 'abc', ''),
    Hostname: fc.constantFrom('db', 'zwölf'),
  },
  { requiredKeys: [] },
);
const nodeFields = fc.record(
  {
    ID: id,
    Addresses: addresses,
    DataPathAddr: fc.constantFrom('192.0.2.1', '192.0.2.01', '192.0.2.300', '192.0.2.1/8', '2001:db8::1', 'name'),
    DataPathMTU: fc.constantFrom(1400, 1500),
  },
  { requiredKeys: [] },
);
const reversed = (record: EndpointRecord) => Object.fromEntries(Object.entries(record).reverse()) as EndpointRecord;
const anyRecord = fc.oneof(
  taskFields.map(taskRecord),
  nodeFields.map(nodeRecord),
  taskFields.map(taskRecord).map(reversed),
);

test('decodes any records with their content and their digest intact', async () => {
  const byKey = (records: readonly EndpointRecord[]) => new Map(records.map((one) => [endpointRecordKey(one), one]));
  await fc.assert(
    fc.property(fc.uniqueArray(anyRecord, { selector: endpointRecordKey }), (records) => {
      const decoded = roundTrip(records);
      expect([decoded.length, byKey(decoded)]).toEqual([records.length, byKey(records)]);
      expect(new Set(digestRecords(decoded))).toEqual(new Set(digestRecords(records)));
    }),
  );
});

test('takes less than a quarter of the bytes for the records of a usual network', () => {
  const records = Array.from({ length: 100 }, () => [
    nodeRecord({ DataPathMTU: 1500 }),
    taskRecord({ Container: '0123456789ab' }),
  ]).flat();
  expect(encodeCompactRecords(records).length).toBeLessThan(encodePayload({ records }).length / 4);
});

test('encodes a record once, however many messages contain it', () => {
  let reads = 0;
  const record = Object.defineProperty(nodeRecord(), 'DataPathAddr', { get: () => `192.0.2.${++reads}` });
  encodeCompactRecords([record]);
  const readsForOne = reads;
  for (let message = 0; message < 10; message++) encodeCompactRecords([nodeRecord(), record]);
  expect(reads).toBe(readsForOne);
});

test('a shared decoder reuses a record only if its header is the same too', () => {
  const decoder = sharedRecordDecoder();
  const record = nodeRecord();
  const changed = { ...record, DataPathMTU: 1400 };
  expect(roundTrip([record], decoder)[0]).toBe(roundTrip([{ ...record }], decoder)[0]);
  expect(roundTrip([changed], decoder)).toEqual([changed]);
});

test('rejects truncated records, and throws only coded errors for damaged ones', async () => {
  const bytes = encodeCompactRecords([taskRecord(), taskRecord()]);
  for (let length = 1; length < bytes.length; length++)
    expect(() => decodeCompactRecords(bytes.subarray(0, length), decodeRecord)).toThrow('is truncated');
  await fc.assert(
    fc.property(fc.nat(bytes.length - 1), fc.nat(255), (position, value) => {
      const damaged = Uint8Array.from(bytes).fill(value, position, position + 1);
      try {
        decodeCompactRecords(damaged, decodeRecord);
      } catch (error) {
        expect(error).toBeInstanceOf(RucheError);
      }
    }),
  );
});

test('names the network and the kind of removed records once', () => {
  const keys = ['net task a', 'net task b', 'other', 'net node c'];
  const encoded = encodeRemovals(keys);
  expect(encoded).toEqual([
    ['net task ', 'a', 'b'],
    ['', 'other'],
    ['net node ', 'c'],
  ]);
  expect(decodeRemovals(encoded)).toEqual(keys);
  expect(() => decodeRemovals(keys)).toThrow('must be lists of strings');
});
