import type { Entry, HardState, Persisted, Snapshot } from '../../../src/raft/entry.ts';
import type { PersistBatch } from '../../../src/raft/persistence.ts';

export interface StoredSnapshot {
  readonly metadata: Snapshot;
  readonly commands: readonly string[];
}

/** The state that survives a crash: completed writes and snapshots. */
export class SimulatedDisk {
  hardState: HardState | undefined;
  snapshot: StoredSnapshot | undefined;
  #entries: Entry[] = [];

  constructor(entries: readonly Entry[], hardState: HardState | undefined) {
    this.#entries = [...entries];
    this.hardState = hardState;
  }

  write({ entries, hardState }: PersistBatch): void {
    this.hardState = hardState;
    const first = entries[0];
    if (first === undefined) return;
    while ((this.#entries.at(-1)?.index ?? 0) >= first.index) this.#entries.pop();
    this.#entries.push(...entries);
  }

  /** Stores a snapshot. A local snapshot keeps the log, and one from the leader replaces it. */
  store(snapshot: StoredSnapshot, from: 'self' | 'leader'): void {
    this.snapshot = snapshot;
    if (from === 'leader') this.#entries = [];
  }

  read(): Persisted {
    const { hardState, snapshot } = this;
    const entries = this.#entries.filter(({ index }) => index > (snapshot?.metadata.index ?? 0));
    return { hardState, snapshot: snapshot?.metadata, entries };
  }
}
