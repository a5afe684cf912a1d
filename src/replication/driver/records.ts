import { assert } from '../../base/index.ts';
import type { Entry, EntryKind, Persisted, Snapshot } from '../../raft/index.ts';
import type { LogRecord, RecoveredState, SnapshotMark } from '../../wal/index.ts';

/** A kind's number on disk is its position in this list. */
const kinds: readonly EntryKind[] = ['command', 'configuration', 'no-op'];

export function kindNumber(kind: EntryKind): number {
  return kinds.indexOf(kind);
}

export function kindFromNumber(number: number): EntryKind {
  const kind = kinds[number];
  assert(kind, 'unknown entry kind', { number });
  return kind;
}

export function toRecord({ index, term, kind, bytes }: Entry): LogRecord {
  return { index, term, kind: kindNumber(kind), bytes };
}

function toEntry({ index, term, kind = 0, bytes }: LogRecord): Entry {
  return { index, term, kind: kindFromNumber(kind), bytes };
}

// The context of a WAL snapshot is the configuration as UTF-8 JSON.
export function toWalSnapshot({ index, term, configuration }: Snapshot): SnapshotMark {
  return { index, term, context: new TextEncoder().encode(JSON.stringify(configuration)) };
}

function fromWalSnapshot({ index, term, context }: SnapshotMark): Snapshot {
  const configuration: Snapshot['configuration'] =
    context === undefined
      ? { voters: [], learners: [], outgoingVoters: [] }
      : JSON.parse(new TextDecoder().decode(context));
  return { index, term, configuration };
}

/** Converts the state recovered from the WAL to the core's format. */
export function toPersisted({ hardState, snapshot, records }: RecoveredState): Persisted {
  return { hardState, snapshot: snapshot && fromWalSnapshot(snapshot), entries: records.map(toEntry) };
}

/** Returns whether the log contains a configuration. A log written for a single member may not. */
export function hasConfiguration({ snapshot, entries }: Persisted): boolean {
  return (snapshot?.configuration.voters.length ?? 0) > 0 || entries.some(({ kind }) => kind === 'configuration');
}
