import { stackOf, stackOfTask } from '../../../../control/index.ts';
import { NO_SERVICE, nameOf, type Task, type TaskTemplate } from '../../../../model/index.ts';
import { type Changed, type Commit, templateKey, type View } from '../../../../store/index.ts';
import { apiError } from '../../../errors.ts';
import type { ApiEvent } from '../../../ports.ts';
import { backupEvent } from './backup-events.ts';
import { certificateEvent } from './certificate-events.ts';
import { type EventSubject, stampEvent, swarmEventOf } from './swarm-events.ts';
import { rolloutEvent, type TaskTransition, taskAction, taskEvent } from './task-events.ts';

/** The number of changes that a manager retains, in about 10 MB. The latest commit is retained even if it has more. */
export const MAX_HISTORY_CHANGES = 20_000;

/** A position in the history of a cluster. It means the same on every manager. */
export interface Cursor {
  /** The cluster and its epoch. After a restore or a forced new cluster, the same index can denote another entry. */
  readonly lineage: string;
  /** The index of a Raft log entry. */
  readonly index: number;
  /** The number of that entry's records that have been read. It is absent if all have been read. */
  readonly offset?: number;
}

export function formatCursor({ lineage, index, offset }: Cursor): string {
  return offset === undefined ? `${lineage}.${index}` : `${lineage}.${index}.${offset}`;
}

/** Parses the result of `formatCursor`. Throws `cursor-invalid` for any other text. */
export function parseCursor(text: string): Cursor {
  const [, lineage, index, offset] = /^(\w+-\d+)\.(\d{1,15})(?:\.(\d{1,9}))?$/.exec(text) ?? [];
  if (lineage === undefined) throw apiError('cursor-invalid', { value: text });
  return { lineage, index: Number(index), ...(offset !== undefined && { offset: Number(offset) }) };
}

/** Records that an object changed. It references no spec or payload, because those can be large. */
export interface ChangeRecord {
  readonly kind: Changed['table'];
  readonly id: string;
  /** The stack of the object before the change, or that of a new object. */
  readonly stack: string | undefined;
  /** Task events are formatted when they are read, because most are never read. */
  readonly event?: EventSubject | TaskTransition | undefined;
}

interface RecordedCommit {
  readonly index: number;
  readonly timeMs: number;
  readonly records: readonly ChangeRecord[];
}

/**
 * The recent changes of the cluster, from which the feed and resumable event streams are served. A reader has only a
 * cursor, so one that stops reading costs no memory. Every manager derives the same records from the same commit.
 */
export class ChangeHistory {
  #commits: RecordedCommit[] = [];
  #size = 0;
  #lineage = '';
  /** The history has every commit after this index, up to `#head`. */
  #floor = 0;
  #head = 0;
  readonly #waiters = new Set<() => void>();

  /** Adds a commit. `view` must be the state directly after it. */
  record(commit: Commit, view: View): void {
    const { index, storeTime, clockOffsetMs = 0, previousIndex = this.#head } = commit;
    this.#continueFrom(view, previousIndex);
    const records = recordsOf(commit, view);
    this.#head = index;
    if (records.length === 0) return;
    this.#commits.push({ index, timeMs: storeTime + clockOffsetMs, records });
    this.#size += records.length;
    if (this.#size > MAX_HISTORY_CHANGES) this.#trim();
    for (const wake of this.#waiters) wake();
  }

  /** Calls `wake` after each change, until the returned function is called. */
  onChange(wake: () => void): () => void {
    this.#waiters.add(wake);
    return () => this.#waiters.delete(wake);
  }

  /** Returns the position of `view`, which must be the current state. */
  head(view: View): Cursor {
    this.#continueFrom(view, view.index);
    return { lineage: this.#lineage, index: this.#head };
  }

  /** Returns the earliest position from which the history can be read. */
  oldest(view: View): Cursor {
    return { ...this.head(view), index: this.#floor };
  }

  /** Reports whether the history has every change between the cursor and `view`. */
  covers(view: View, { lineage, index, offset }: Cursor): boolean {
    const head = this.head(view);
    return lineage === head.lineage && index <= head.index && index >= this.#floor + (offset === undefined ? 0 : 1);
  }

  /** Yields the records after a cursor that the history covers. The iteration must not span an `await`. */
  *recordsAfter(cursor: Cursor): Generator<ChangeRecord> {
    for (const { records } of this.#commitsAfter(cursor)) yield* records;
  }

  /** Returns up to `limit` events after a cursor that the history covers, and the position from which to continue. */
  eventsAfter(cursor: Cursor, limit: number): { readonly events: readonly ApiEvent[]; readonly next: Cursor } {
    const { lineage } = cursor;
    const events: ApiEvent[] = [];
    for (const { index, timeMs, records } of this.#commitsAfter(cursor)) {
      for (let at = index === cursor.index ? (cursor.offset ?? 0) : 0; at < records.length; at++) {
        const event = records[at]?.event;
        if (event === undefined) continue;
        const next = { lineage, index, offset: at + 1 };
        events.push({
          ...stampEvent('task' in event ? taskEvent(event) : event, timeMs),
          cursor: formatCursor(next),
        });
        if (events.length === limit) return { events, next };
      }
    }
    return { events, next: { lineage, index: this.#head } };
  }

  #commitsAfter({ index, offset }: Cursor): readonly RecordedCommit[] {
    const lastRead = offset === undefined ? index : index - 1;
    return this.#commits.slice(this.#commits.findLastIndex((commit) => commit.index <= lastRead) + 1);
  }

  /** Starts over if commits were missed, for example because a snapshot replaced the state. */
  #continueFrom(view: View, index: number): void {
    const cluster = view.cluster();
    const lineage = `${cluster?.ID}-${cluster?.Internal.Epoch}`;
    if (lineage === this.#lineage && index === this.#head) return;
    this.#commits = [];
    this.#size = 0;
    this.#lineage = lineage;
    this.#floor = index;
    this.#head = index;
  }

  /** Drops a tenth of the history at a time, so that the array is rarely copied. */
  #trim(): void {
    let dropped = 0;
    for (const { index, records } of this.#commits) {
      if (this.#size <= MAX_HISTORY_CHANGES * 0.9 || index === this.#head) break;
      this.#size -= records.length;
      this.#floor = index;
      dropped++;
    }
    this.#commits.splice(0, dropped);
  }
}

function recordsOf({ changes }: Commit, view: View): ChangeRecord[] {
  const records: ChangeRecord[] = [];
  /** The services whose task counts may have changed. */
  const counted = new Set<string>();
  // The commit that removes the last task of a template also removes the template.
  const formerTemplates = new Map(
    changes.filter((change) => change.table === 'template').map(({ id, before }) => [id, before]),
  );
  const templateOf = ({ ServiceID, Internal: { SpecVersion } }: Task) =>
    view.template(ServiceID, SpecVersion) ?? formerTemplates.get(templateKey(ServiceID, SpecVersion));

  for (const changed of changes) {
    const event = swarmEventOf(changed) ?? certificateEvent(changed, view) ?? backupEvent(changed, view);
    const added =
      changed.table === 'task' ? taskRecords(changed, event, view, templateOf) : objectRecords(changed, event, view);
    for (const record of added) records.push(record);
    for (const task of recountedTasks(changed, view)) counted.add(task.ServiceID);
  }
  for (const id of [...counted].sort()) {
    const service = view.get('service', id);
    if (service !== undefined) records.push({ kind: 'service', id, stack: stackOf(service) });
  }
  return records;
}

function taskRecords(
  { id, before, after }: Extract<Changed, { table: 'task' }>,
  event: ChangeRecord['event'],
  view: View,
  templateOf: (task: Task) => TaskTemplate | undefined,
): ChangeRecord[] {
  const task = after ?? before;
  if (task === undefined || task.ServiceID === NO_SERVICE) return [];
  const template = templateOf(task);
  const stack = stackOfTask(view, task, template);
  const action = taskAction(before, after);
  const node = view.get('node', task.NodeID ?? '');
  const serviceName = template?.ServiceName ?? '';
  const transition = action && { action, task, serviceName, stack, nodeName: node && nameOf('node', node) };
  const record: ChangeRecord = { kind: 'task', id, stack, event: transition };
  return event === undefined ? [record] : [record, { ...record, event }];
}

function objectRecords(
  { table: kind, id, before, after }: Changed,
  event: ChangeRecord['event'],
  view: View,
): ChangeRecord[] {
  const canBeInStack = kind === 'service' || kind === 'network' || kind === 'secret' || kind === 'config';
  if (!canBeInStack) return kind === 'node' || event !== undefined ? [{ kind, id, stack: undefined, event }] : [];
  const subject = before ?? after;
  const stack = subject && stackOf(subject);
  const records: ChangeRecord[] = [{ kind, id, stack, event }];
  if (kind !== 'service' || after === undefined) return records;
  const rollout = rolloutEvent(before, after);
  if (rollout !== undefined) records.push({ kind, id, stack, event: rollout });
  // The tasks leave the former stack together with their service.
  if (stack !== stackOf(after))
    for (const task of view.tasksOfService(after.ID)) records.push({ kind: 'task', id: task.ID, stack });
  return records;
}

/** Returns the tasks that may count differently toward their service after a change. */
function recountedTasks({ table, before, after }: Changed, view: View): Iterable<Task> {
  if (table === 'node' && before !== undefined && before.Status.State !== after?.Status.State)
    return view.tasksOfNode(before.ID);
  const task = table === 'task' ? (after ?? before) : undefined;
  return task === undefined ? [] : [task];
}
