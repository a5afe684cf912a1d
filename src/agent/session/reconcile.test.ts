import { describe, expect, test } from 'vitest';
import { complete, fence, increment, task, template } from '../../../test/support/agent/world.ts';
import type { TaskId } from '../../model/index.ts';
import { StateMarks } from '../state/dirty-tracker.ts';
import { HeldAssignments } from './assignment-cache.ts';
import { compareFences } from './reconcile.ts';

const nothing = () => new HeldAssignments(new StateMarks());

function held(index: number, ids: readonly string[]): HeldAssignments {
  const all = nothing();
  all.take(
    complete(
      index,
      ids.map((id) => task(id)),
    ),
  );
  return all;
}

describe('fences', () => {
  test('epoch comes before term, term before index', () => {
    const ordered = [fence(9), fence(1, { term: 2 }), fence(2, { term: 2 }), fence(0, { epoch: 2, term: 0 })];
    for (const [at, later] of ordered.entries())
      for (const earlier of ordered.slice(0, at)) expect(compareFences(earlier, later)).toBeLessThan(0);
    expect(compareFences(fence(3), fence(3))).toBe(0);
  });
});

describe('assignments', () => {
  test('a complete set replaces all and names what is gone', () => {
    const all = held(1, ['a', 'b']);
    expect(all.take(complete(2, [task('b'), task('c')]))).toMatchObject({ kind: 'apply', removed: ['a'] });
    expect([...all.tasks.keys()]).toEqual(['b', 'c']);
  });

  test('an increment changes what it names and builds on its predecessor alone', () => {
    const change = { tasks: [task('c')], removedTasks: ['a' as TaskId] };
    const all = held(1, ['a', 'b']);
    all.take(increment(1, 2, change));
    expect([...all.tasks.keys()]).toEqual(['b', 'c']);
    expect(held(1, ['a']).take(increment(3, 4, change))).toEqual({ kind: 'needComplete' });
    expect(nothing().take(increment(0, 1, change))).toEqual({ kind: 'needComplete' });
  });

  test('what was obeyed is not obeyed again; what is older is refused, of either kind', () => {
    const all = held(5, ['a']);
    expect(all.take(increment(4, 5, {}))).toEqual({ kind: 'duplicate' });
    expect(all.take(increment(3, 4, {}))).toEqual({ kind: 'stale' });
    expect(all.take(complete(4, []))).toEqual({ kind: 'stale' });
    expect(all.take({ ...complete(99, []), fence: fence(99, { epoch: 0 }) })).toEqual({ kind: 'stale' });
    expect([...all.tasks.keys()]).toEqual(['a']);
  });

  test('a change that comes in parts is obeyed part by part; the last one raises the fence', () => {
    const all = held(1, ['a']);
    expect(all.take(increment(1, 1, { tasks: [task('b')] }))).toMatchObject({ kind: 'apply', isLast: false });
    expect(all.fence).toEqual(fence(1));
    expect(all.take(increment(1, 2, { tasks: [task('c')] }))).toMatchObject({ kind: 'apply', isLast: true });
    expect([...all.tasks.keys()]).toEqual(['a', 'b', 'c']);
    expect(all.fence).toEqual(fence(2));
    // A part on a place that the agent is not at fits as little as any other increment.
    expect(held(1, ['a']).take(increment(2, 2, {}))).toEqual({ kind: 'needComplete' });
  });

  test('an increment that names an unknown template can not be obeyed', () => {
    const change = { tasks: [{ ...task('x'), SpecVersion: 7 }] };
    expect(held(1, ['a']).take(increment(1, 2, change))).toEqual({ kind: 'needComplete' });
    const whole = { ...change, templates: [{ ...template(), SpecVersion: 7 }] };
    expect(held(1, ['a']).take(increment(1, 2, whole)).kind).toBe('apply');
    const withdrawn = { tasks: [task('x')], removedTemplates: ['service1.1'] };
    expect(held(1, ['a']).take(increment(1, 2, withdrawn))).toEqual({ kind: 'needComplete' });
  });

  test('templates stay within a session, idle ones end with it', () => {
    const all = held(1, ['a']);
    all.take(increment(1, 2, { removedTasks: ['a' as TaskId] }));
    expect(all.templates.size).toBe(1);
    all.dropIdleTemplates();
    expect(all.templates.size).toBe(0);
  });
});

describe('a complete set in parts', () => {
  const part = (index: number, number: number, isLast: boolean, ids: readonly string[]) => ({
    ...complete(
      index,
      ids.map((id) => task(id)),
    ),
    part: { number, isLast },
  });

  test('is held as it comes; what no part names goes with the last, which raises the fence', () => {
    const all = held(1, ['a', 'b', 'c']);
    expect(all.take(part(2, 1, false, ['a', 'd']))).toEqual({ kind: 'apply', removed: [], isLast: false });
    expect([...all.tasks.keys()]).toEqual(['a', 'b', 'c', 'd']);
    expect(all.fence).toEqual(fence(1));
    expect(all.take(part(2, 2, false, ['e'])).kind).toBe('apply');
    expect(all.take(part(2, 3, true, ['b']))).toEqual({ kind: 'apply', removed: ['c'], isLast: true });
    expect([...all.tasks.keys()]).toEqual(['a', 'b', 'd', 'e']);
    expect([all.fence, all.arriving]).toEqual([fence(2), undefined]);
  });

  test('a part without those before it, of another set, or twice is not taken for the next one', () => {
    const all = held(1, ['a']);
    expect(all.take(part(2, 2, true, []))).toEqual({ kind: 'needComplete' });
    all.take(part(2, 1, false, ['b']));
    expect(all.take(part(2, 3, true, []))).toEqual({ kind: 'needComplete' });
    expect(all.take(part(3, 2, true, []))).toEqual({ kind: 'needComplete' });
    expect([...all.tasks.keys()]).toEqual(['a', 'b']);
  });

  test('one that begins anew forgets the parts of the one before', () => {
    const all = held(1, ['a']);
    all.take(part(2, 1, false, ['a', 'b']));
    all.take(part(3, 1, false, ['c']));
    expect(all.take(part(3, 2, true, ['d']))).toMatchObject({ removed: ['a', 'b'] });
    expect([...all.tasks.keys()]).toEqual(['c', 'd']);
  });

  test('of an older place stops nothing', () => {
    expect(held(5, ['a']).take(part(4, 1, false, []))).toEqual({ kind: 'stale' });
  });
});
