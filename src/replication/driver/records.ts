import { assert } from '../../base/index.ts';
import type { Entry, EntryKind, Persisted, Snapshot } from '../../raft/index.ts';
import type { LogRecord, Recovered, SnapshotMark } from '../../wal/index.ts';

/** By their numbers on the disk. */
const kinds: readonly EntryKind[] = ['command', 'configuration', 'no-op'];

export function kindNumber(kind: EntryKind): number {
  return kinds.indexOf(kind);
}

export function kindOf(number: number): EntryKind {
  const kind = kinds[number];
  assert(kind, 'this version of Ruche knows the kind of an entry', { number });
  return kind;
}

export function recordOf({ index, term, kind, bytes }: Entry): LogRecord {
  return { index, term, kind: kindNumber(kind), bytes };
}

function entryOf({ index, term, kind = 0, bytes }: LogRecord): Entry {
  return { index, term, kind: kindOf(kind), bytes };
}

// context of a snapshot: JSON of the configuration, UTF-8
export function markOf({ index, term, configuration }: Snapshot): SnapshotMark {
  return { index, term, context: new TextEncoder().encode(JSON.stringify(configuration)) };
}

function snapshotOf({ index, term, context }: SnapshotMark): Snapshot {
  const configuration: Snapshot['configuration'] =
    context === undefined
      ? { voters: [], learners: [], outgoingVoters: [] }
      : JSON.parse(new TextDecoder().decode(context));
  return { index, term, configuration };
}

/** What was found on the disk, as the core wants it. */
export function persistedOf({ hardState, snapshot, records }: Recovered): Persisted {
  return { hardState, snapshot: snapshot && snapshotOf(snapshot), entries: records.map(entryOf) };
}

/** Whether a log says who its members are. One that had a single member does not. */
export function namesMembers({ snapshot, entries }: Persisted): boolean {
  return (snapshot?.configuration.voters.length ?? 0) > 0 || entries.some(({ kind }) => kind === 'configuration');
}
