import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { LEVEL_0_7, type PortConfig, portKey, type Service } from '../../model/index.ts';
import type { Transaction } from '../change.ts';
import { perTable, type Tables } from '../tables.ts';
import { decodeEntry, encodeTransaction, joinEntry } from './entry.ts';
import { unpackPorts } from './port-ranges.ts';
import { type CapturedState, readSnapshot, snapshotSlices } from './snapshot.ts';

type Protocol = NonNullable<PortConfig['Protocol']>;

const range = (first: number, count: number, protocols: readonly Protocol[], offset = 0): PortConfig[] =>
  Array.from({ length: count }, (_, index) => first + index).flatMap((PublishedPort) =>
    protocols.map((Protocol) => ({ Protocol, PublishedPort, TargetPort: PublishedPort + offset, PublishMode: 'host' })),
  );

function serviceWith(Ports: PortConfig[]): Service {
  const Spec = { EndpointSpec: { Ports } };
  return {
    ID: 'id',
    Spec,
    PreviousSpec: Spec,
    Endpoint: { Spec: { Ports }, Ports },
    Internal: {},
  } as unknown as Service;
}

const publishing = (ports: PortConfig[]): Transaction => ({
  preconditions: ports.map((port) => ({ kind: 'portFree', table: 'service', port: portKey(port), mode: 'host' })),
  changes: [{ kind: 'put', table: 'service', object: serviceWith(ports) }],
});

const decode = (bytes: Uint8Array) => decodeEntry(joinEntry({ epoch: 1, storeTime: 0 }, [bytes])).transactions[0];

test('a range of 10,000 ports takes about as many bytes as one port', () => {
  const sizeOf = (count: number) => encodeTransaction(publishing(range(10_000, count, ['tcp', 'udp']))).length;
  expect(sizeOf(10_000)).toBeLessThan(1.1 * sizeOf(1));
});

test('decodes any mix of ranges to the same transaction', async () => {
  const ranges = fc
    .tuple(fc.constantFrom(1, 2, 50, 65_476), fc.nat(60), fc.subarray<Protocol>(['tcp', 'udp', 'sctp']), fc.nat(1))
    .map((args) => range(...args));
  await fc.assert(
    fc.property(fc.array(fc.oneof(ranges, fc.constant([{ TargetPort: 80 }])), { maxLength: 5 }), (lists) => {
      const transaction = publishing(lists.flat());
      expect(decode(encodeTransaction(transaction))).toEqual(transaction);
    }),
    { numRuns: 40 },
  );
});

test('rejects a range that has no start or passes the last port', () => {
  for (const Ports of [[[1, 1]], [...range(65_000, 1, ['tcp']), [2 ** 40, 1]]])
    expect(() => unpackPorts('template', { EndpointSpec: { Ports } })).toThrow('malformed');
});

test('packs the ports of every kind in a snapshot', async () => {
  const ports = range(1, 500, ['udp']);
  const tables = {
    ...perTable(() => []),
    cluster: [{ Internal: { FeatureLevel: LEVEL_0_7 } }],
    service: [serviceWith(ports)],
    template: [{ EndpointSpec: { Ports: ports } }],
    task: [{ Status: { PortStatus: { Ports: ports } } }],
  };
  const chunks = [...snapshotSlices({ index: 1, storeTime: 0, tables } as unknown as CapturedState)];
  expect(Buffer.concat(chunks).length).toBeLessThan(2_000);
  const read: Partial<Record<keyof Tables, unknown[]>> = {};
  await readSnapshot(ReadableStream.from(chunks), (table, object) => {
    read[table] = [object];
  });
  expect(tables).toMatchObject(read);
  expect(Object.keys(read)).toHaveLength(4);
});
