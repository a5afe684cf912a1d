import { assert } from '../../../src/base/index.ts';

interface Operation {
  readonly kind: 'read' | 'write';
  /** Describes the caller, for failure messages. */
  readonly caller: string;
  /** The value that a write expects. The write only succeeds on this value, like a compare-and-swap. */
  readonly from: string;
  /** The value that a write stores or that a read returned. */
  value: string;
  /** A write with an unknown outcome may take effect at any later time, or never. */
  outcome: 'done' | 'rejected' | 'unknown';
}

interface HistoryEvent {
  readonly type: 'call' | 'response';
  readonly operation: Operation;
}

/**
 * One possible linearization of the responses so far: the object's current value and the operations that may still take
 * effect.
 */
interface Linearization {
  readonly value: string;
  readonly pending: ReadonlySet<Operation>;
}

/** Records the response to a write. If neither method is called, the outcome stays unknown. */
export interface Write {
  done(): void;
  /** Records that the write did not take effect and never will. */
  rejected(): void;
}

export interface Read {
  returned(value: string): void;
}

/**
 * Records client requests and responses in order, and checks them for linearizability.
 *
 * A history is linearizable if each operation can have taken effect at one instant between its request and its
 * response. Objects are checked separately, because a history is linearizable if the history of each object is (Herlihy
 * and Wing, 1990).
 */
export class History {
  readonly #initial: string;
  readonly #events = new Map<string, HistoryEvent[]>();

  /** @param initial The value of every object before its first write. */
  constructor(initial: string) {
    this.#initial = initial;
  }

  /** Records the start of a write that changes an object from one value to another. */
  write(object: string, caller: string, { from, to }: { readonly from: string; readonly to: string }): Write {
    const operation: Operation = { kind: 'write', caller, from, value: to, outcome: 'unknown' };
    this.#record(object, { type: 'call', operation });
    const respond = (outcome: 'done' | 'rejected') => {
      assert(operation.outcome === 'unknown', 'a write must have only one response', { object, caller });
      operation.outcome = outcome;
      this.#record(object, { type: 'response', operation });
    };
    return { done: () => respond('done'), rejected: () => respond('rejected') };
  }

  /** Records the start of a read. */
  read(object: string, caller: string): Read {
    const operation: Operation = { kind: 'read', caller, from: '', value: '', outcome: 'unknown' };
    this.#record(object, { type: 'call', operation });
    return {
      returned: (value) => {
        assert(operation.outcome === 'unknown', 'a read must have only one response', { object, caller });
        operation.value = value;
        operation.outcome = 'done';
        this.#record(object, { type: 'response', operation });
      },
    };
  }

  #record(object: string, event: HistoryEvent): void {
    const events = this.#events.get(object);
    if (events === undefined) this.#events.set(object, [event]);
    else events.push(event);
  }

  /** Returns one message for each object that is not linearizable, describing the first inconsistent response. */
  violations(): readonly string[] {
    return [...this.#events].flatMap(([object, events]) => {
      const violation = findViolation(events, this.#initial);
      return violation === undefined ? [] : [`${object}: ${violation}`];
    });
  }
}

/**
 * Tracks all candidate linearizations in parallel. An operation takes effect only when a response requires it (Lowe,
 * Testing for linearizability, 2017).
 */
function findViolation(events: readonly HistoryEvent[], initial: string): string | undefined {
  let candidates: readonly Linearization[] = [{ value: initial, pending: new Set() }];
  for (const { type, operation } of events) {
    const isIrrelevant = operation.kind === 'read' ? operation.outcome === 'unknown' : operation.outcome === 'rejected';
    if (isIrrelevant) continue;
    if (type === 'call') {
      candidates = candidates.map(({ value, pending }) => applyReads(value, new Set(pending).add(operation)));
      continue;
    }
    const remaining = distinct(candidates.flatMap((candidate) => linearizeThrough(operation, candidate)));
    if (remaining.length === 0) return describeViolation(operation, candidates);
    candidates = remaining;
  }
  return undefined;
}

/** Applies every pending read that matches `value`, which is safe because reads change nothing. Mutates `pending`. */
function applyReads(value: string, pending: Set<Operation>): Linearization {
  for (const operation of pending)
    if (operation.kind === 'read' && operation.value === value) pending.delete(operation);
  return { value, pending };
}

/**
 * Returns the extensions of `candidate` in which `operation` has taken effect, applying as few other operations as
 * possible.
 */
function linearizeThrough(operation: Operation, candidate: Linearization): readonly Linearization[] {
  if (!candidate.pending.has(operation)) return [candidate];
  return [...candidate.pending]
    .filter(({ kind, from }) => kind === 'write' && from === candidate.value)
    .flatMap((write) => {
      const pending = new Set(candidate.pending);
      pending.delete(write);
      return linearizeThrough(operation, applyReads(write.value, pending));
    });
}

/** Removes duplicates, which occur when different orders of operations lead to the same state. */
function distinct(candidates: readonly Linearization[]): readonly Linearization[] {
  const unique: Linearization[] = [];
  for (const candidate of candidates) {
    const isDuplicate = unique.some(
      ({ value, pending }) => value === candidate.value && pending.symmetricDifference(candidate.pending).size === 0,
    );
    if (!isDuplicate) unique.push(candidate);
  }
  return unique;
}

function describeViolation({ kind, caller, from, value }: Operation, candidates: readonly Linearization[]): string {
  const possible = [...new Set(candidates.map((candidate) => candidate.value))].join(' or ');
  const response = kind === 'read' ? `returned ${value}` : `changed ${from} to ${value}`;
  return `${caller} ${response}, but earlier responses imply ${possible}`;
}
