import type { Network, Node } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { History, type Write } from '../history/history.ts';
import { DISK_LABEL } from './placement.ts';
import { REQUEST_LABEL, requestOf } from './service-spec.ts';

/** The value of a service that is not there. */
export const ABSENT = 'absent';

/** The request that made a network. */
export function networkValue(network: Network | undefined): string {
  return network?.Spec.Labels?.[REQUEST_LABEL] ?? ABSENT;
}

/** What requests may have made of a node. */
export function nodeValue(node: Node | undefined): string {
  return `${node?.Spec.Availability ?? 'active'} ${node?.Spec.Labels?.[DISK_LABEL] ?? 'no disk'}`;
}

/** What the state shows of a service or network, under its name in the ledger. */
function valueIn(view: View, key: string): string {
  const [kind, name = ''] = key.split(' ');
  if (kind === 'network') return networkValue(view.byName('network', name)[0]);
  const [service] = view.byName('service', name);
  return service === undefined ? ABSENT : requestOf(service.Spec);
}

/**
 * What clients were told: of each object the values that it may have now. One, where the last answer was clear; more while a request
 * is under way or after one whose outcome nobody knows.
 */
export class Ledger {
  /** By object, its values, each with the number of requests that may have led to it. */
  readonly #possible = new Map<string, Map<string, number>>();
  /** By object, what roll-outs that failed have put back since its last request went out. */
  readonly #putBack = new Map<string, Set<string>>();
  #history = new History(ABSENT);
  /** By object, the write that has no answer yet. */
  readonly #underWay = new Map<string, Write>();
  /** What roll-outs that fail would put back: nobody can say when they did, only that. */
  readonly #returns: { readonly key: string; readonly to: string; readonly write: Write; happened: boolean }[] = [];
  /** What contradicted itself in earlier epochs. */
  #earlier: readonly string[] = [];
  /** Another one after each thing that clients did or heard. */
  version = 0;
  /** Index of the last entry of which a client was told. A manager whose store is busy may not have come so far. */
  newest = 0;

  /** Clients know that the cluster goes on from an earlier state: this one is all that they count on. */
  beginAt(view: View): void {
    this.#earlier = this.contradictions();
    const keys = [...this.#possible.keys()].filter((key) => !key.startsWith('node '));
    for (const known of [this.#possible, this.#putBack, this.#underWay]) known.clear();
    this.#returns.length = 0;
    this.#history = new History(ABSENT);
    this.newest = 0;
    for (const key of keys) {
      // A roll-out that is under way there may fail.
      const previous = key.startsWith('service ')
        ? view.byName('service', key.split(' ')[1] ?? '')[0]?.PreviousSpec
        : undefined;
      const before = previous === undefined ? ABSENT : requestOf(previous);
      for (const [from, to] of [
        [ABSENT, before],
        [before, valueIn(view, key)],
      ] as const) {
        this.begin(key, to, from);
        this.acknowledge(key, to, view.index);
      }
    }
  }

  /** A request goes out that would bring the object from `before` to `after`. */
  begin(key: string, after: string, before = ABSENT): void {
    this.version++;
    // Nodes come, go and change by themselves, too.
    if (!key.startsWith('node '))
      this.#underWay.set(key, this.#history.write(key, 'a request', { from: before, to: after }));
    if (key.startsWith('service ') && before !== ABSENT && after !== ABSENT) {
      const write = this.#history.write(key, 'a roll-out that failed', { from: after, to: before });
      this.#returns.push({ key, to: before, write, happened: false });
    }
    this.#putBack.delete(key);
    const possible = this.#possible.get(key) ?? new Map([[ABSENT, 1]]);
    this.#possible.set(key, possible.set(after, (possible.get(after) ?? 0) + 1));
  }

  /** It was acknowledged: the object has this value and no other, unless the answer was so late that its roll-out had failed. */
  acknowledge(key: string, after: string, index: number): void {
    this.version++;
    this.#answered(key)?.done();
    this.newest = Math.max(this.newest, index);
    this.#possible.set(key, new Map([after, ...(this.#putBack.get(key) ?? [])].map((value) => [value, 1])));
  }

  /** It was refused: the object is as it was, or as another request of which nobody knows made it. */
  refuse(key: string, after: string, before: string): void {
    this.version++;
    this.#answered(key)?.refused();
    const possible = this.#possible.get(key);
    const requests = possible?.get(after) ?? 0;
    if (requests > 1) possible?.set(after, requests - 1);
    else if (after !== before && possible !== undefined && possible.size > 1) possible.delete(after);
  }

  /** A roll-out that failed has put the spec before it back: nobody was told, and nothing is lost. */
  rolledBack(key: string, to: string): void {
    this.version++;
    const possible = this.#possible.get(key);
    possible?.set(to, (possible.get(to) ?? 0) + 1);
    this.#putBack.set(key, (this.#putBack.get(key) ?? new Set()).add(to));
    for (const back of this.#returns) if (back.key === key && back.to === to) back.happened = true;
  }

  #answered(key: string): Write | undefined {
    const write = this.#underWay.get(key);
    this.#underWay.delete(key);
    return write;
  }

  /** A client begins to read all objects; the result takes what it is shown. */
  read(by: string): (view: View) => void {
    const reads = [...this.#possible.keys()]
      .filter((key) => !key.startsWith('node '))
      .map((key) => ({ key, read: this.#history.read(key, `a read on ${by}`) }));
    return (view) => {
      for (const { key, read } of reads) read.saw(valueIn(view, key));
    };
  }

  /** Called once, at the end: what can't have happened one after the other, each a sentence. */
  contradictions(): readonly string[] {
    for (const { write, happened } of this.#returns) if (!happened) write.refused();
    return [...this.#earlier, ...this.#history.violations()];
  }

  /** What is wrong with the state, as far as clients know it; each a sentence. */
  differences(view: View): readonly string[] {
    const found: string[] = [];
    for (const [key, possible] of this.#possible) {
      const [kind, name = ''] = key.split(' ');
      if (kind !== 'node') {
        const value = valueIn(view, key);
        if (!possible.has(value))
          found.push(`${key} is at request ${value}, clients were told ${[...possible.keys()].join(' or ')}`);
      } else {
        const [node] = view.byName('node', name);
        const value = nodeValue(node);
        if (node !== undefined && !possible.has(value) && !possible.has(ABSENT))
          found.push(`node ${name} is ${value}, clients were told ${[...possible.keys()].join(' or ')}`);
      }
    }
    return found;
  }
}
