import { expect, test } from 'vitest';
import { ManualClock } from '../../base/index.ts';
import { newestState } from './newest-state.ts';

const turn = () => new Promise((resolve) => setImmediate(resolve));

/** Questions to a leader, which the test answers, and how many have their answer. */
function asking() {
  const clock = new ManualClock();
  const questions: PromiseWithResolvers<void>[] = [];
  const learn = newestState(() => {
    const question = Promise.withResolvers<void>();
    questions.push(question);
    return question.promise;
  }, clock);
  const state = { answered: 0 };
  const ask = () => void learn().then(() => state.answered++);
  return { clock, questions, ask, state };
}

test('who asks while a question is under way shares the next: what was written since is not in the answer to the first', async () => {
  const { questions, ask, state } = asking();
  for (let at = 0; at < 5; at++) ask();
  expect(questions).toHaveLength(1);
  questions[0]?.resolve();
  await turn();
  expect([questions.length, state.answered]).toEqual([2, 1]);
  questions[1]?.resolve();
  await turn();
  expect([questions.length, state.answered]).toEqual([2, 5]);
});

test('without a leader nobody waits for long', async () => {
  const { clock, questions, ask, state } = asking();
  ask();
  questions[0]?.reject(new Error('no leader'));
  await turn();
  expect(state.answered).toBe(1);
  ask();
  clock.advance(2_000);
  await turn();
  expect(state.answered).toBe(2);
});
