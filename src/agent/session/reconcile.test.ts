import { describe, expect, test } from 'vitest';
import { complete, fence, increment, task, template } from '../../../test/support/agent/world.ts';
import type { TaskId } from '../../model/index.ts';
import { DirtyTracker } from '../state/dirty-tracker.ts';
import { AssignmentCache } from './assignment-cache.ts';
import { compareFences } from './reconcile.ts';

const emptyCache = () => new AssignmentCache(new DirtyTracker(), () => false);

function cacheWith(index: number, ids: readonly string[]): AssignmentCache {
  const cache = emptyCache();
  cache.apply(
    complete(
      index,
      ids.map((id) => task(id)),
    ),
  );
  return cache;
}

describe('fences', () => {
  test('orders by epoch, then term, then index', () => {
    const ordered = [fence(9), fence(1, { term: 2 }), fence(2, { term: 2 }), fence(0, { epoch: 2, term: 0 })];
    for (const [at, later] of ordered.entries())
      for (const earlier of ordered.slice(0, at)) expect(compareFences(earlier, later)).toBeLessThan(0);
    expect(compareFences(fence(3), fence(3))).toBe(0);
  });
});

describe('assignments', () => {
  test('replaces all tasks with a complete set and returns the removed ones', () => {
    const cache = cacheWith(1, ['a', 'b']);
    expect(cache.apply(complete(2, [task('b'), task('c')]))).toMatchObject({ kind: 'apply', removed: ['a'] });
    expect([...cache.tasks.keys()]).toEqual(['b', 'c']);
  });

  test('applies an incremental update only on top of its predecessor', () => {
    const change = { tasks: [task('c')], removedTasks: ['a' as TaskId] };
    const cache = cacheWith(1, ['a', 'b']);
    cache.apply(increment(1, 2, change));
    expect([...cache.tasks.keys()]).toEqual(['b', 'c']);
    expect(cacheWith(1, ['a']).apply(increment(3, 4, change))).toEqual({ kind: 'needComplete' });
    expect(emptyCache().apply(increment(0, 1, change))).toEqual({ kind: 'needComplete' });
  });

  test('skips duplicate updates and rejects stale assignments of either kind', () => {
    const cache = cacheWith(5, ['a']);
    expect(cache.apply(increment(4, 5, {}))).toEqual({ kind: 'duplicate' });
    expect(cache.apply(increment(3, 4, {}))).toEqual({ kind: 'stale' });
    expect(cache.apply(complete(4, []))).toEqual({ kind: 'stale' });
    expect(cache.apply({ ...complete(99, []), fence: fence(99, { epoch: 0 }) })).toEqual({ kind: 'stale' });
    expect([...cache.tasks.keys()]).toEqual(['a']);
  });

  test('applies a chunked update chunk by chunk and advances the fence with the last one', () => {
    const cache = cacheWith(1, ['a']);
    expect(cache.apply(increment(1, 1, { tasks: [task('b')] }))).toMatchObject({ kind: 'apply', isLast: false });
    expect(cache.fence).toEqual(fence(1));
    expect(cache.apply(increment(1, 2, { tasks: [task('c')] }))).toMatchObject({ kind: 'apply', isLast: true });
    expect([...cache.tasks.keys()]).toEqual(['a', 'b', 'c']);
    expect(cache.fence).toEqual(fence(2));
    // Like any other update, a chunk must apply to the agent's current fence.
    expect(cacheWith(1, ['a']).apply(increment(2, 2, {}))).toEqual({ kind: 'needComplete' });
  });

  test('requests a complete set when an update refers to an unknown template', () => {
    const change = { tasks: [{ ...task('x'), SpecVersion: 7 }] };
    expect(cacheWith(1, ['a']).apply(increment(1, 2, change))).toEqual({ kind: 'needComplete' });
    const withTemplate = { ...change, templates: [{ ...template(), SpecVersion: 7 }] };
    expect(cacheWith(1, ['a']).apply(increment(1, 2, withTemplate)).kind).toBe('apply');
    const withRemovedTemplate = { tasks: [task('x')], removedTemplates: ['service1.1'] };
    expect(cacheWith(1, ['a']).apply(increment(1, 2, withRemovedTemplate))).toEqual({ kind: 'needComplete' });
  });

  test('keeps unused templates until the session ends', () => {
    const cache = cacheWith(1, ['a']);
    cache.apply(increment(1, 2, { removedTasks: ['a' as TaskId] }));
    expect(cache.templates.size).toBe(1);
    cache.dropUnusedTemplates();
    expect(cache.templates.size).toBe(0);
  });
});

describe('a chunked complete set', () => {
  const chunk = (index: number, number: number, isLast: boolean, ids: readonly string[]) => ({
    ...complete(
      index,
      ids.map((id) => task(id)),
    ),
    chunk: { number, isLast },
  });

  test('is applied chunk by chunk, and the last chunk removes omitted tasks and advances the fence', () => {
    const cache = cacheWith(1, ['a', 'b', 'c']);
    expect(cache.apply(chunk(2, 1, false, ['a', 'd']))).toEqual({ kind: 'apply', removed: [], isLast: false });
    expect([...cache.tasks.keys()]).toEqual(['a', 'b', 'c', 'd']);
    expect(cache.fence).toEqual(fence(1));
    expect(cache.apply(chunk(2, 2, false, ['e'])).kind).toBe('apply');
    expect(cache.apply(chunk(2, 3, true, ['b']))).toEqual({ kind: 'apply', removed: ['c'], isLast: true });
    expect([...cache.tasks.keys()]).toEqual(['a', 'b', 'd', 'e']);
    expect([cache.fence, cache.partialSet]).toEqual([fence(2), undefined]);
  });

  test('rejects a chunk that is out of order or belongs to another set', () => {
    const cache = cacheWith(1, ['a']);
    expect(cache.apply(chunk(2, 2, true, []))).toEqual({ kind: 'needComplete' });
    cache.apply(chunk(2, 1, false, ['b']));
    expect(cache.apply(chunk(2, 3, true, []))).toEqual({ kind: 'needComplete' });
    expect(cache.apply(chunk(3, 2, true, []))).toEqual({ kind: 'needComplete' });
    expect([...cache.tasks.keys()]).toEqual(['a', 'b']);
  });

  test('discards the chunks of an earlier set when a new set starts', () => {
    const cache = cacheWith(1, ['a']);
    cache.apply(chunk(2, 1, false, ['a', 'b']));
    cache.apply(chunk(3, 1, false, ['c']));
    expect(cache.apply(chunk(3, 2, true, ['d']))).toMatchObject({ removed: ['a', 'b'] });
    expect([...cache.tasks.keys()]).toEqual(['c', 'd']);
  });

  test('stops no tasks when its fence is stale', () => {
    expect(cacheWith(5, ['a']).apply(chunk(4, 1, false, []))).toEqual({ kind: 'stale' });
  });
});
