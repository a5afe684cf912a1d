import { SeededRandom } from '../../support/base/seeded-random.ts';
import { type ApiStep, type Filters, type ObjectKind, reference, type Step } from './steps.ts';

/** Adds steps to a scenario. */
export type Action = (scenario: Scenario) => void;

/** Actions with their relative frequencies. */
export type Actions = ReadonlyArray<readonly [weight: number, action: Action]>;

type Extras = Omit<ApiStep, 'kind' | 'method' | 'path'>;

/**
 * Builds the steps of one seed. It records which names were used, but it does not model the server: a name can belong
 * to an object that was removed or never created. The reference server decides what the correct response is.
 */
export class Scenario {
  readonly prefix: string;
  readonly steps: Step[] = [];
  readonly #seed: number;
  readonly #random: SeededRandom;
  readonly #names = new Map<string, string[]>();
  #counter = 0;

  constructor(seed: number) {
    this.prefix = `d${seed}-`;
    this.#seed = seed;
    this.#random = new SeededRandom(seed);
  }

  chance(percent: number): boolean {
    return this.#random.below(100) < percent;
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T;
  }

  /** Returns between `min` and `max` distinct choices. */
  some<T>(choices: readonly T[], min: number, max: number): T[] {
    const remaining = [...choices];
    const count = Math.min(min + this.#random.below(max - min + 1), remaining.length);
    return Array.from({ length: count }).flatMap(() => remaining.splice(this.#random.below(remaining.length), 1));
  }

  perform(actions: Actions): void {
    this.pick(actions.flatMap(([weight, action]) => Array<Action>(weight).fill(action)))(this);
  }

  /** Returns a number that this scenario has not used yet. */
  next(): number {
    return ++this.#counter;
  }

  /** Returns a new name and adds it to a group, such as `network`. No name is a prefix of another. */
  newName(group: string): string {
    const name = `${this.prefix}${group}${this.next()}x`;
    this.#names.set(group, [...this.names(group), name]);
    return name;
  }

  names(group: string): readonly string[] {
    return this.#names.get(group) ?? [];
  }

  /** Returns a name from a group, or occasionally a name that does not exist. */
  name(group: string): string {
    const names = this.names(group);
    return names.length === 0 || this.chance(5) ? `${this.prefix}missing` : this.pick(names);
  }

  /** Refers to an object by name, by ID or by ID prefix. */
  refer(kind: ObjectKind, name = this.name(kind)): string {
    return this.pick([name, name, reference('id', kind, name), reference('short-id', kind, name)]);
  }

  /** Returns labels for a new object. The label `seed` limits a prune or a list to the objects of this seed. */
  labels(): Record<string, string> {
    return { seed: this.prefix, ...this.pick([{}, { tier: 'web' }, { tier: 'db', backup: '' }, { tier: 'a=b' }]) };
  }

  labelFilter(): Filters {
    return { label: this.some(['tier', 'tier=web', 'tier=db', 'tier=', 'backup', 'backup=', 'tier=a=b'], 1, 1) };
  }

  /** Returns one of four ports that seeds running at the same time do not share. */
  port(): number {
    return 10_000 + (this.#seed % 4000) * 4 + this.#random.below(4);
  }

  /** Returns the first three bytes of a /24 subnet that seeds running at the same time do not share. */
  newSubnet(): string {
    return `100.${64 + (this.#seed % 64)}.${this.next()}`;
  }

  get(path: string, query: ApiStep['query'] = {}): void {
    this.steps.push({ kind: 'api', method: 'GET', path, query });
  }

  post(path: string, extras: Extras = {}): void {
    this.steps.push({ kind: 'api', method: 'POST', path, ...extras });
  }

  delete(path: string, query: ApiStep['query'] = {}): void {
    this.steps.push({ kind: 'api', method: 'DELETE', path, query });
  }

  /** Lists objects with one or two of the given filters. */
  list(path: string, filters: readonly Filters[], query: ApiStep['query'] = {}): void {
    this.get(path, { ...query, filters: Object.assign({}, ...this.some(filters, 1, 2)) });
  }

  cli(...args: string[]): void {
    this.steps.push({ kind: 'cli', args, isRead: false });
  }

  cliRead(...args: string[]): void {
    this.steps.push({ kind: 'cli', args, isRead: true });
  }
}

type Document = Readonly<Record<string, unknown>>;

export const isDocument = (value: unknown): value is Document =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** Merges objects recursively. Any other value, including `null`, replaces the earlier one. */
export function merge(...documents: readonly unknown[]): unknown {
  return documents.reduce(mergeTwo);
}

function mergeTwo(base: unknown, patch: unknown): unknown {
  if (!isDocument(base) || !isDocument(patch)) return patch;
  const members = Object.entries(patch).map(([key, value]) => [key, mergeTwo(base[key], value)]);
  return { ...base, ...Object.fromEntries(members) };
}
