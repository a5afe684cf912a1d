import { type EndpointRecord, endpointRecordKey, equalCanonical, type NetworkId } from '../../../model/index.ts';

const NO_RECORDS: ReadonlyMap<string, EndpointRecord> = new Map();

/**
 * The current endpoint records of every network. All sessions are sent the same record objects, so a record is built and
 * encoded once, regardless of the number of nodes that receive it.
 */
export class RecordIndex {
  readonly #networks = new Map<NetworkId, Map<string, EndpointRecord>>();

  /** Returns a live view of a network's records, keyed by `endpointRecordKey`. */
  of(network: NetworkId): ReadonlyMap<string, EndpointRecord> {
    return this.#networks.get(network) ?? NO_RECORDS;
  }

  /** Stores a record. Returns its key, or `undefined` if an equal record is already stored. */
  put(record: EndpointRecord): string | undefined {
    const key = endpointRecordKey(record);
    const records = this.#networks.get(record.Network) ?? new Map<string, EndpointRecord>();
    if (equalCanonical(records.get(key), record)) return undefined;
    this.#networks.set(record.Network, records.set(key, record));
    return key;
  }

  /** Removes a record. Returns its key, or `undefined` if it was not stored. */
  delete(record: EndpointRecord): string | undefined {
    const key = endpointRecordKey(record);
    const records = this.#networks.get(record.Network);
    if (records?.delete(key) !== true) return undefined;
    if (records.size === 0) this.#networks.delete(record.Network);
    return key;
  }

  clear(): void {
    this.#networks.clear();
  }
}
