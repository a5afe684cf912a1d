// Digests let a manager verify which endpoint records a reconnecting node has, so that it can send only the changes.

import { hash } from 'node:crypto';
import type { EndpointRecord, NetworkId } from '../../model/index.ts';
import { encodePayload } from './codec.ts';
import type { RecordDigest, RecordGroup } from './messages.ts';

/** The sum of three digests of this size is still a safe integer. */
const DIGEST_BYTES = 6;
const DIGEST_MODULUS = 2 ** (8 * DIGEST_BYTES);

/** Records are immutable, and a manager needs the hash of the same record for many nodes. */
const hashes = new WeakMap<EndpointRecord, number>();

/**
 * Returns one digest for each group of records, regardless of their order. A network's own record is in no group,
 * because it is always sent.
 */
export function digestRecords(records: Iterable<EndpointRecord>): RecordDigest[] {
  const networks = new Map<NetworkId, Map<RecordGroup['Kind'], number>>();
  for (const record of records) {
    if (record.Kind === 'network') continue;
    const sums = networks.get(record.Network) ?? new Map<RecordGroup['Kind'], number>();
    if (sums.size === 0) networks.set(record.Network, sums);
    sums.set(record.Kind, updateDigest(sums.get(record.Kind) ?? 0, undefined, record));
  }
  return [...networks].flatMap(([Network, sums]) => [...sums].map(([Kind, digest]) => ({ Network, Kind, digest })));
}

/** Returns the digest of a group after one record has been added, replaced or removed. An empty group has the digest 0. */
export function updateDigest(
  digest: number,
  removed: EndpointRecord | undefined,
  added: EndpointRecord | undefined,
): number {
  const difference = (added ? hashOf(added) : 0) - (removed ? hashOf(removed) : 0);
  return (digest + difference + DIGEST_MODULUS) % DIGEST_MODULUS;
}

function hashOf(record: EndpointRecord): number {
  const known = hashes.get(record);
  if (known !== undefined) return known;
  const value = hash('sha256', encodePayload(record), 'buffer').readUIntBE(0, DIGEST_BYTES);
  hashes.set(record, value);
  return value;
}
