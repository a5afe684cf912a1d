import { assert } from '../../../src/base/index.ts';

interface Operation {
  readonly kind: 'read' | 'write';
  /** Who asked whom, for people. */
  readonly by: string;
  /** What a write found: it takes effect on that value alone, as an update with a version does. */
  readonly from: string;
  /** What a write leaves, or a read saw. */
  value: string;
  /** Unknown: a write may take effect at any later time, or never. */
  outcome: 'done' | 'refused' | 'unknown';
}

interface Moment {
  readonly what: 'call' | 'answer';
  readonly operation: Operation;
}

/** One way in which all that was answered so far can have come about: what the object is now, and what may still take effect. */
interface Way {
  readonly value: string;
  readonly pending: ReadonlySet<Operation>;
}

/** Is told what the answer was. Without an answer nobody knows whether the write takes effect. */
export interface Write {
  done(): void;
  /** It has no effect and never will. */
  refused(): void;
}

export interface Read {
  saw(value: string): void;
}

/**
 * What clients asked of objects and were told, in the order in which that happened. It is linearizable when each operation can have taken
 * effect at one moment between its call and its answer, whoever was asked. Objects are judged one by one: when each is linearizable,
 * all are (Herlihy and Wing, 1990).
 */
export class History {
  readonly #initial: string;
  readonly #moments = new Map<string, Moment[]>();

  /** `initial`: what every object is before its first write. */
  constructor(initial: string) {
    this.#initial = initial;
  }

  /** A write is sent that brings an object from one value to another. */
  write(object: string, by: string, { from, to }: { readonly from: string; readonly to: string }): Write {
    const operation: Operation = { kind: 'write', by, from, value: to, outcome: 'unknown' };
    this.#note(object, { what: 'call', operation });
    const answer = (outcome: 'done' | 'refused') => {
      assert(operation.outcome === 'unknown', 'a write has one answer', { object, by });
      operation.outcome = outcome;
      this.#note(object, { what: 'answer', operation });
    };
    return { done: () => answer('done'), refused: () => answer('refused') };
  }

  /** A read is sent. */
  read(object: string, by: string): Read {
    const operation: Operation = { kind: 'read', by, from: '', value: '', outcome: 'unknown' };
    this.#note(object, { what: 'call', operation });
    return {
      saw: (value) => {
        assert(operation.outcome === 'unknown', 'a read has one answer', { object, by });
        operation.value = value;
        operation.outcome = 'done';
        this.#note(object, { what: 'answer', operation });
      },
    };
  }

  #note(object: string, moment: Moment): void {
    const moments = this.#moments.get(object);
    if (moments === undefined) this.#moments.set(object, [moment]);
    else moments.push(moment);
  }

  /** For each object that is not linearizable a sentence with the first answer that does not fit. */
  violations(): readonly string[] {
    return [...this.#moments].flatMap(([object, moments]) => {
      const found = violationOf(moments, this.#initial);
      return found === undefined ? [] : [`${object}: ${found}`];
    });
  }
}

/** Follows all ways at once; an operation takes effect only when an answer asks for it (Lowe, Testing for linearizability, 2017). */
function violationOf(moments: readonly Moment[], initial: string): string | undefined {
  let ways: readonly Way[] = [{ value: initial, pending: new Set() }];
  for (const { what, operation } of moments) {
    const saysNothing = operation.kind === 'read' ? operation.outcome === 'unknown' : operation.outcome === 'refused';
    if (saysNothing) continue;
    if (what === 'call') {
      ways = ways.map(({ value, pending }) => settled(value, new Set(pending).add(operation)));
      continue;
    }
    const left = distinct(ways.flatMap((way) => waysThrough(operation, way)));
    if (left.length === 0) return sentence(operation, ways);
    ways = left;
  }
  return undefined;
}

/** Reads change nothing: each takes effect as soon as it can. Takes `pending` over. */
function settled(value: string, pending: Set<Operation>): Way {
  for (const each of pending) if (each.kind === 'read' && each.value === value) pending.delete(each);
  return { value, pending };
}

/** How it can go on from here so that `operation` has taken effect, with the fewest others before it. */
function waysThrough(operation: Operation, way: Way): readonly Way[] {
  if (!way.pending.has(operation)) return [way];
  return [...way.pending]
    .filter(({ kind, from }) => kind === 'write' && from === way.value)
    .flatMap((write) => {
      const pending = new Set(way.pending);
      pending.delete(write);
      return waysThrough(operation, settled(write.value, pending));
    });
}

/** Operations that took effect in another order may have led to the same. */
function distinct(ways: readonly Way[]): readonly Way[] {
  const found: Way[] = [];
  for (const way of ways) {
    const isThere = found.some(
      ({ value, pending }) => value === way.value && pending.symmetricDifference(way.pending).size === 0,
    );
    if (!isThere) found.push(way);
  }
  return found;
}

function sentence({ kind, by, from, value }: Operation, ways: readonly Way[]): string {
  const possible = [...new Set(ways.map((way) => way.value))].join(' or ');
  const told = kind === 'read' ? `saw ${value}` : `was told that ${from} became ${value}`;
  return `${by} ${told}, after others were told of ${possible}`;
}
