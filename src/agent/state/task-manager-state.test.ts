import { expect, test } from 'vitest';
import { complete, task, template } from '../../../test/support/agent/world.ts';
import type { NodeId } from '../../model/index.ts';
import { HeldAssignments } from '../session/assignment-cache.ts';
import { StateMarks, wholeChanges } from './dirty-tracker.ts';
import { StateBuilder } from './state.ts';
import { WorkerState } from './task-manager-state.ts';

// Found by the simulator, seed 506.
test('a template that came before its tasks is in the file when they are, though all was written in between', () => {
  const marks = new StateMarks();
  const held = new HeldAssignments(marks);
  const state = new WorkerState({
    nodeId: 'node1' as NodeId,
    bootId: () => 'boot',
    held,
    entryOf: () => undefined,
    isPending: () => false,
  });
  const later = { ...template(), SpecVersion: 7 };
  const first = complete(1, [task('a')]);
  held.take({ ...first, templates: [...first.templates, later], part: { number: 1, isLast: false } });
  const file = new StateBuilder();
  for (const change of wholeChanges(state.whole())) file.apply(change);
  marks.clear();
  const rest = { ...complete(1, [{ ...task('b'), SpecVersion: 7 }]), templates: [] };
  held.take({ ...rest, part: { number: 2, isLast: true } });
  for (const change of marks.changes(state)) file.apply(change);
  expect(file.record()?.tasks.map(({ assigned }) => assigned.ID)).toEqual(['a', 'b']);
  expect(file.record()?.templates.map(({ SpecVersion }) => SpecVersion)).toEqual([1, 7]);
});
