import { expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import type { NodeId } from '../../../model/index.ts';
import { SilentManagers } from './unresponsive-managers.ts';

const gone = 'gone' as NodeId;

/** Nobody ever answers. */
function world() {
  const clock = new ManualClock();
  const managers = new Set([gone]);
  const questions: AbortSignal[] = [];
  const silent = new SilentManagers({
    clock,
    isManager: (nodeId) => managers.has(nodeId),
    probe: (_, signal) => new Promise(() => questions.push(signal)),
  });
  const open = () => questions.filter(({ aborted }) => !aborted).length;
  return { clock, managers, questions, silent, open };
}

test('a manager that hangs has one open question at a time, however many stops gave it up', () => {
  const { clock, questions, silent, open } = world();
  silent.add(gone);
  silent.add(gone);
  clock.advance(10_000);
  expect([silent.has(gone), questions.length, open()]).toEqual([true, 6, 1]);
});

test('one that is no manager any more is forgotten', () => {
  const { clock, managers, questions, silent, open } = world();
  silent.add(gone);
  managers.clear();
  clock.advance(10_000);
  expect([silent.has(gone), questions.length, open()]).toEqual([false, 1, 0]);
});

test('a manager that stops asks nobody', () => {
  const { clock, questions, silent, open } = world();
  silent.add(gone);
  silent.clear();
  clock.advance(10_000);
  expect([silent.has(gone), questions.length, open()]).toEqual([false, 1, 0]);
});
