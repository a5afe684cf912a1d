import { expect, test } from 'vitest';
import { FairInbox, MOST_PER_TURN } from './fair-inbox.ts';

const turn = () => new Promise((resolve) => setImmediate(resolve));

test('thousands of messages that come together are taken some in a turn, in their order', async () => {
  const taken: number[] = [];
  const inbox = new FairInbox<number>((message) => taken.push(message));
  const all = Array.from({ length: 3 * MOST_PER_TURN }, (_, at) => at);
  for (const message of all) inbox.put(message);
  expect(taken).toEqual(all.slice(0, MOST_PER_TURN));
  await turn();
  expect(taken).toEqual(all.slice(0, 2 * MOST_PER_TURN));
  inbox.put(all.length);
  await turn();
  expect(taken).toEqual(all);
  await turn();
  expect(taken).toEqual([...all, all.length]);
});
