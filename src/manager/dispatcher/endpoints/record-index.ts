import { type EndpointRecord, endpointRecordKey, equalCanonical, type NetworkId } from '../../../model/index.ts';
import { digestRecords, updateDigest } from '../../../rpc/index.ts';

const NO_RECORDS: ReadonlyMap<string, EndpointRecord> = new Map();

/**
 * A network remembers at least as many changes as it has records, plus this number, and at most twice that. A node that
 * has missed more changes would gain little from receiving only those.
 */
const EXTRA_CHANGES = 32;

interface RecordChange {
  /** The Raft index of the entry that made the change. */
  readonly index: number;
  readonly key: string;
  readonly before: EndpointRecord | undefined;
}

interface NetworkRecords {
  readonly records: Map<string, EndpointRecord>;
  /** The most recent changes, oldest first. */
  readonly changes: RecordChange[];
  /** The digest of each group. It is computed when a node first resumes this network, and kept current from then on. */
  digests?: Map<EndpointRecord['Kind'], number>;
}

/**
 * The current endpoint records of every network, and their recent changes. All sessions are sent the same record
 * objects, so a record is built and encoded once, regardless of the number of nodes that receive it.
 */
export class RecordIndex {
  readonly #networks = new Map<NetworkId, NetworkRecords>();

  /** Returns a live view of a network's records, keyed by `endpointRecordKey`. */
  of(network: NetworkId): ReadonlyMap<string, EndpointRecord> {
    return this.#networks.get(network)?.records ?? NO_RECORDS;
  }

  /**
   * Returns the keys that have changed after a Raft index, each with its record at that index, if it had one. The result
   * is incomplete if the index is too old, so the caller must verify it.
   */
  replacedSince(network: NetworkId, index: number): ReadonlyMap<string, EndpointRecord | undefined> {
    const changes = this.#networks.get(network)?.changes ?? [];
    const later = changes.slice(changes.findLastIndex((change) => change.index <= index) + 1);
    // The oldest change of a key comes last, so it wins.
    return new Map(later.reverse().map(({ key, before }) => [key, before]));
  }

  /** Returns the digest of each kind of a network's records. A kind without records has the digest 0 or is absent. */
  digestsOf(id: NetworkId): ReadonlyMap<EndpointRecord['Kind'], number> {
    const network = this.#networks.get(id);
    if (network === undefined) return new Map();
    network.digests ??= new Map(digestRecords(network.records.values()).map(({ Kind, digest }) => [Kind, digest]));
    return network.digests;
  }

  /** Stores a record as of a Raft index. Returns its key, or `undefined` if an equal record is already stored. */
  put(record: EndpointRecord, index: number): string | undefined {
    const key = endpointRecordKey(record);
    const network: NetworkRecords = this.#networks.get(record.Network) ?? { records: new Map(), changes: [] };
    const before = network.records.get(key);
    if (equalCanonical(before, record)) return undefined;
    this.#networks.set(record.Network, network);
    network.records.set(key, record);
    remember(network, { index, key, before });
    return key;
  }

  /** Removes a record as of a Raft index. Returns its key, or `undefined` if it was not stored. */
  delete(record: EndpointRecord, index: number): string | undefined {
    const key = endpointRecordKey(record);
    const network = this.#networks.get(record.Network);
    const before = network?.records.get(key);
    if (network === undefined || before === undefined) return undefined;
    network.records.delete(key);
    remember(network, { index, key, before });
    if (network.records.size === 0) this.#networks.delete(record.Network);
    return key;
  }

  clear(): void {
    this.#networks.clear();
  }
}

function remember({ records, changes, digests }: NetworkRecords, change: RecordChange): void {
  const after = records.get(change.key);
  const kind = (after ?? change.before)?.Kind;
  if (kind !== undefined && kind !== 'network')
    digests?.set(kind, updateDigest(digests.get(kind) ?? 0, change.before, after));
  const retained = records.size + EXTRA_CHANGES;
  changes.push(change);
  if (changes.length > 2 * retained) changes.splice(0, changes.length - retained);
}
