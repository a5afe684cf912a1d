/** Crash loops. They are thinned out before they are stored, so that one broken service cannot displace the history. */

import type { HistoryLog, HistoryRecord } from '../contract/index.ts';
import type { Task } from '../model/index.ts';
import type { Failure } from './derive.ts';

/** Failures with the same cause belong to one loop unless there is a pause of this length between them. */
export const LOOP_PAUSE_MS = 15 * 60_000;
/** The first failures of a loop are stored with their logs. After them, one is per interval. */
const FIRST_LOGS = 3;
const LOG_INTERVAL_MS = 10 * 60_000;
/** A container chooses its exit code, so the further causes of a service version share one loop. */
const MAX_CAUSES = 5;
const OTHER_CAUSES = 'other';

interface Loop {
  lastFailureMs: number;
  lastLogMs: number;
  logs: number;
  /** The count of the failures that have not been handed out for storage. */
  repeats: HistoryRecord | undefined;
}

/** A record to store now. If it has a task, that task's log is to be added to it. */
export interface Admitted {
  readonly record: HistoryRecord;
  readonly task?: Task;
}

/** Decides which failures get a record of their own, and counts the others. */
export class CrashLoops {
  /** The loops of each service version, by cause. */
  readonly #versions = new Map<string, Map<string, Loop>>();

  /** Takes the failures of one commit. No two records of a loop ever cover the same commit. */
  admit(failures: readonly Failure[]): Admitted[] {
    const byLoop = new Map<Loop, Failure>();
    for (const failure of failures) {
      const { loop, record } = this.#assign(failure);
      const earlier = byLoop.get(loop)?.record;
      byLoop.set(loop, { ...failure, record: earlier === undefined ? record : combine(earlier, record) });
    }
    return [...byLoop].flatMap(([loop, failure]) => this.#admitOne(loop, failure));
  }

  /** Returns the counts that have not been handed out yet. */
  repeats(): HistoryRecord[] {
    return [...this.#versions.values()].flatMap((loops) => [...loops.values()].flatMap(({ repeats }) => repeats ?? []));
  }

  /** Hands out the counts, and forgets the loops that have ended by `nowMs`. */
  takeRepeats(nowMs: number): HistoryRecord[] {
    const repeats = this.repeats();
    for (const [version, loops] of this.#versions) {
      for (const [cause, loop] of loops) {
        loop.repeats = undefined;
        if (nowMs - loop.lastFailureMs > LOOP_PAUSE_MS) loops.delete(cause);
      }
      if (loops.size === 0) this.#versions.delete(version);
    }
    return repeats;
  }

  #assign({ record, task, cause }: Failure): { loop: Loop; record: HistoryRecord } {
    // A service can move to another stack, whose users must not see the earlier failures.
    const version = `${task.ServiceID} ${task.Internal.SpecVersion} ${JSON.stringify(record.Stack ?? '')}`;
    const loops = this.#versions.get(version) ?? new Map<string, Loop>();
    this.#versions.set(version, loops);
    const hasOwnLoop = loops.has(cause) || loops.size < MAX_CAUSES;
    const key = hasOwnLoop ? cause : OTHER_CAUSES;
    const loop = loops.get(key) ?? { lastFailureMs: 0, lastLogMs: 0, logs: 0, repeats: undefined };
    loops.set(key, loop);
    const Message = hasOwnLoop ? record.Message : `various causes, most recently: ${record.Message}`;
    return { loop, record: { ...record, Message, Loop: `${version} ${key}` } };
  }

  #admitOne(loop: Loop, { record, task, hasLog }: Failure): Admitted[] {
    const timeMs = Date.parse(record.Time);
    if (timeMs - loop.lastFailureMs > LOOP_PAUSE_MS) loop.logs = 0;
    loop.lastFailureMs = timeMs;
    const { repeats } = loop;
    if (loop.logs >= FIRST_LOGS && timeMs - loop.lastLogMs < LOG_INTERVAL_MS) {
      loop.repeats = repeats === undefined ? record : combine(repeats, record);
      return [];
    }
    loop.logs++;
    loop.lastLogMs = timeMs;
    loop.repeats = undefined;
    const Node = record.Nodes?.at(-1);
    const log: HistoryLog = { Time: record.Time, TaskID: task.ID, ...(Node && { Node }) };
    const own = hasLog ? { record: { ...record, Logs: [log] }, task } : { record };
    return repeats === undefined ? [own] : [{ record: repeats }, own];
  }
}

/** Returns a record that counts the failures of both. It describes the later one, whose node comes last. */
function combine(earlier: HistoryRecord, later: HistoryRecord): HistoryRecord {
  const laterNodes = later.Nodes ?? [];
  return {
    ...later,
    ID: earlier.ID,
    Time: earlier.Time,
    LastTime: later.Time,
    Index: earlier.Index,
    LastIndex: later.Index,
    Count: earlier.Count + later.Count,
    Nodes: [...(earlier.Nodes ?? []).filter((name) => !laterNodes.includes(name)), ...laterNodes],
  };
}
