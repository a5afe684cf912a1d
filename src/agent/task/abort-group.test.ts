import { expect, test } from 'vitest';
import { StopGroup } from './abort-group.ts';

/** Ends as its signal does. */
const endless = (signal: AbortSignal) =>
  new Promise<never>((_resolve, reject) => {
    if (signal.aborted) reject(signal.reason);
    signal.addEventListener('abort', () => reject(signal.reason));
  });

test('a stop ends all works under way and those that come later; what has ended is not touched', async () => {
  const group = new StopGroup();
  let ended: AbortSignal | undefined;
  await group.run(async (signal) => {
    ended = signal;
  });
  const works = [group.run(endless), group.run(endless)].map((work) => expect(work).rejects.toThrow('enough'));
  expect(group.isStopped).toBe(false);
  group.stop(new Error('enough'));
  group.stop(new Error('again'));
  await Promise.all(works);
  await expect(group.run(endless)).rejects.toThrow('enough');
  expect([group.isStopped, ended?.aborted]).toEqual([true, false]);
});
