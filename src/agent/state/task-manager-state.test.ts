import { expect, test } from 'vitest';
import { complete, task, template } from '../../../test/support/agent/world.ts';
import type { NodeId } from '../../model/index.ts';
import { AssignmentCache } from '../session/assignment-cache.ts';
import { DirtyTracker, snapshotChanges } from './dirty-tracker.ts';
import { StateBuilder } from './state.ts';
import { TaskManagerState } from './task-manager-state.ts';

// Found by the simulator, seed 506.
test('persists a template that arrives before its tasks, even if a snapshot is written in between', () => {
  const marks = new DirtyTracker();
  const assignments = new AssignmentCache(marks, () => false);
  const state = new TaskManagerState({
    nodeId: 'node1' as NodeId,
    bootId: () => 'boot',
    assignments,
    getEntry: () => undefined,
    isPending: () => false,
    leaseEndOf: () => undefined,
  });
  const later = { ...template(), SpecVersion: 7 };
  const first = complete(1, [task('a')]);
  assignments.apply({ ...first, templates: [...first.templates, later], chunk: { number: 1, isLast: false } });
  const file = new StateBuilder();
  for (const change of snapshotChanges(state.snapshot())) file.apply(change);
  marks.clear();
  const rest = { ...complete(1, [{ ...task('b'), SpecVersion: 7 }]), templates: [] };
  assignments.apply({ ...rest, chunk: { number: 2, isLast: true } });
  for (const change of marks.changes(state)) file.apply(change);
  expect(file.record()?.tasks.map(({ assigned }) => assigned.ID)).toEqual(['a', 'b']);
  expect(file.record()?.templates.map(({ SpecVersion }) => SpecVersion)).toEqual([1, 7]);
});
