/** Turns stored records into the entries that clients see. */

import { type HistoryEntry, type HistoryLog, type HistoryRecord, lastTimeOf } from '../contract/index.ts';
import { LOOP_PAUSE_MS } from './loops.ts';

export const lastIndexOf = ({ Index, LastIndex }: HistoryRecord): number => LastIndex ?? Index;

/**
 * Removes duplicates, and merges the records of each crash loop. The result is in no particular order. The generator
 * yields between steps, for `runInSlices`.
 */
export function* mergeRecords(records: Iterable<HistoryRecord>): Generator<undefined, HistoryRecord[]> {
  const changes = new Map<string, HistoryRecord>();
  const loops = new Map<string, HistoryRecord[]>();
  for (const record of records) {
    if (record.Loop === undefined) changes.set(record.ID, record);
    else if (loops.has(record.Loop)) loops.get(record.Loop)?.push(record);
    else loops.set(record.Loop, [record]);
    yield;
  }
  const merged = [...changes.values()];
  for (const loop of loops.values()) {
    loop.sort((a, b) => lastIndexOf(a) - lastIndexOf(b));
    let episode: Episode | undefined;
    for (const record of loop) {
      if (episode?.continuesWith(record)) episode.add(record);
      else {
        if (episode !== undefined) merged.push(episode.toRecord());
        episode = new Episode(record);
      }
      yield;
    }
    if (episode !== undefined) merged.push(episode.toRecord());
  }
  return merged;
}

/** Returns the `limit` entries that were active most recently, in the order in which they began. */
export function mostRecent(records: readonly HistoryRecord[], limit: number): HistoryEntry[] {
  const recent = records.toSorted((a, b) => lastIndexOf(a) - lastIndexOf(b)).slice(-limit);
  const inOrder = recent.sort((a, b) => a.Index - b.Index || a.ID.localeCompare(b.ID, 'en', { numeric: true }));
  return inOrder.map(({ Index: _index, LastIndex: _lastIndex, Loop: _loop, ...entry }) => entry);
}

/** The records of a loop up to its next long pause. They must be added in the order of their last index. */
class Episode {
  #first: HistoryRecord;
  #last: HistoryRecord;
  /** Records that cover no commit twice. */
  readonly #counted: HistoryRecord[] = [];
  readonly #nodes = new Set<string>();
  readonly #logs: HistoryLog[] = [];

  constructor(record: HistoryRecord) {
    this.#first = record;
    this.#last = record;
    this.add(record);
  }

  continuesWith({ Time }: HistoryRecord): boolean {
    return Date.parse(Time) - Date.parse(lastTimeOf(this.#last)) <= LOOP_PAUSE_MS;
  }

  add(record: HistoryRecord): void {
    if (record.Index < this.#first.Index) this.#first = record;
    this.#last = record;
    for (const name of record.Nodes ?? []) this.#nodes.add(name);
    this.#logs.push(...(record.Logs ?? []));
    // Records overlap if they were derived again after a crash, or copied from a manager that counted in other batches.
    // The larger count then wins, so no failure is ever counted twice.
    const overlapStart = this.#counted.findLastIndex((other) => lastIndexOf(other) < record.Index) + 1;
    if (record.Count > totalCount(this.#counted.slice(overlapStart)))
      this.#counted.splice(overlapStart, this.#counted.length, record);
  }

  toRecord(): HistoryRecord {
    const { LastTime: _lastTime, Logs: _logs, ...last } = this.#last;
    const { ID, Time, Index } = this.#first;
    const Count = totalCount(this.#counted);
    const Logs = selectLogs(this.#logs);
    return {
      ...last,
      ID,
      Time,
      ...(Count > 1 && { LastTime: lastTimeOf(this.#last) }),
      Count,
      Index,
      LastIndex: lastIndexOf(this.#last),
      Nodes: [...this.#nodes].sort(),
      ...(Logs.length > 0 && { Logs }),
    };
  }
}

function totalCount(records: readonly HistoryRecord[]): number {
  return records.reduce((sum, { Count }) => sum + Count, 0);
}

/** Returns the oldest log, and the newest if it differs. If none was read, it returns one that says why. */
function selectLogs(logs: readonly HistoryLog[]): HistoryLog[] {
  const read = logs.filter(({ Lines }) => Lines !== undefined);
  const [oldest, newest] = [read[0], read.at(-1)];
  if (oldest !== undefined && newest !== undefined)
    return oldest.Lines?.join('\n') === newest.Lines?.join('\n') ? [newest] : [oldest, newest];
  const unread = logs.findLast((log) => log.Error !== undefined) ?? logs.at(-1);
  return unread === undefined ? [] : [unread];
}
