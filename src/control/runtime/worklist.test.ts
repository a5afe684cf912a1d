import { expect, test } from 'vitest';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import type { Transaction } from '../../store/index.ts';
import { Deadlines } from './deadlines.ts';
import { MAX_OBJECTS_PER_PASS, type QuarantineReport } from './loop.ts';
import { earliest, MAX_CHANGES_PER_PASS, QUARANTINE_MS, settled, Worklist } from './worklist.ts';

const random = new SeededRandom(1);
const remove = (id: string): Transaction => ({ preconditions: [], changes: [{ kind: 'remove', table: 'task', id }] });

test('returns deadlines in order and keeps only the latest one per key', () => {
  const deadlines = new Deadlines<string>();
  for (const [at, key] of ['e', 'c', 'a', 'd', 'b'].entries()) deadlines.set(key, 10 - at);
  deadlines.set('c', 1);
  deadlines.delete('d');
  expect(deadlines.next()).toBe(1);
  expect(deadlines.takeDue(8)).toEqual(['c', 'b', 'a']);
  expect(deadlines.takeDue(100)).toEqual(['e']);
  expect(deadlines.next()).toBeUndefined();
});

test('sorts deadlines that are added in any order', () => {
  const deadlines = new Deadlines<number>();
  const times = Array.from({ length: 500 }, () => random.below(1000));
  for (const [key, at] of times.entries()) deadlines.set(key, at);
  const out = deadlines.takeDue(1000).map((key) => times[key]);
  expect(out).toEqual(times.toSorted((a, b) => a - b));
});

test('keeps the heap small when deadlines are moved repeatedly', () => {
  const deadlines = new Deadlines<number>();
  for (let move = 0; move < 10_000; move++) deadlines.set(move % 7, 1_000_000 + move);
  expect(deadlines.heapSize).toBeLessThan(100);
  expect(deadlines.takeDue(2_000_000)).toEqual([4, 5, 6, 0, 1, 2, 3]);
});

test('limits the keys per pass and keeps the rest marked', () => {
  const list = new Worklist<string>('test');
  const seen = new Set<string>();
  for (let number = 0; number < MAX_OBJECTS_PER_PASS + 3; number++) list.mark(`key${number}`);
  const runPass = () =>
    list.decide({ now: 0, random }, [], (key) => {
      seen.add(key);
      return settled;
    });
  runPass();
  expect([seen.size, list.nextDeadline()]).toEqual([MAX_OBJECTS_PER_PASS, Number.NEGATIVE_INFINITY]);
  runPass();
  expect([seen.size, list.nextDeadline()]).toEqual([MAX_OBJECTS_PER_PASS + 3, undefined]);
});

test('charges scanned objects to a budget that the loops of a pass share', () => {
  const [one, other] = [new Worklist<string>('one'), new Worklist<string>('other')];
  const work = { objectsLeft: 10 };
  for (const list of [one, other]) for (const key of ['a', 'b', 'c']) list.mark(key);
  const seen: string[] = [];
  const scan = (key: string) => {
    seen.push(key);
    return { transactions: [], scanned: 5 };
  };
  one.decide({ now: 0, random, work }, [], scan);
  other.decide({ now: 0, random, work }, [], scan);
  expect(seen).toEqual(['a', 'b']);
});

test('decides a key once, and again when it is due', () => {
  const list = new Worklist<string>('test');
  const seen: string[] = [];
  list.mark('a');
  list.mark('a');
  list.decide({ now: 0, random }, [], (key) => {
    seen.push(key);
    return { transactions: [], recheckAt: 50 };
  });
  expect(list.nextDeadline()).toBe(50);
  list.decide({ now: 50, random }, [], (key) => {
    seen.push(key);
    return settled;
  });
  expect(seen).toEqual(['a', 'a']);
  expect(list.nextDeadline()).toBeUndefined();
});

test('limits the changes per pass and defers the rest', () => {
  const list = new Worklist<string>('test');
  for (let key = 0; key < MAX_CHANGES_PER_PASS + 10; key++) list.mark(`${key}`);
  const first: Transaction[] = [];
  list.decide({ now: 0, random }, first, (key) => ({ transactions: [remove(key)] }));
  expect(first).toHaveLength(MAX_CHANGES_PER_PASS);
  const second: Transaction[] = [];
  list.decide({ now: 0, random }, second, (key) => ({ transactions: [remove(key)] }));
  expect(second).toHaveLength(10);
});

test('quarantines and reports a key whose decision throws, without blocking others', () => {
  const list = new Worklist<string>('test');
  const reports: QuarantineReport[] = [];
  const context = (now: number) => ({ now, random, onQuarantined: (report: QuarantineReport) => reports.push(report) });
  const out: Transaction[] = [];
  const decide = (key: string) => {
    if (key === 'bad') throw new Error('broken');
    return { transactions: [remove(key)] };
  };
  list.mark('bad');
  list.mark('good');
  list.decide(context(0), out, decide);
  expect(out).toEqual([remove('good')]);
  expect(reports).toMatchObject([{ loop: 'test', key: 'bad', until: QUARANTINE_MS }]);
  list.mark('bad');
  list.decide(context(1), out, decide);
  expect(reports).toHaveLength(1);
  list.decide(context(QUARANTINE_MS), out, () => settled);
  expect(list.nextDeadline()).toBeUndefined();
});

test('earliest returns the first defined deadline', () => {
  expect(earliest(undefined, 3, 1)).toBe(1);
  expect(earliest(undefined)).toBeUndefined();
});
