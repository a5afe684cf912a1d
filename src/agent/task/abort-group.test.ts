import { expect, test } from 'vitest';
import { AbortGroup } from './abort-group.ts';

/** Stays pending until `signal` aborts. */
const waitForAbort = (signal: AbortSignal) =>
  new Promise<never>((_resolve, reject) => {
    if (signal.aborted) reject(signal.reason);
    signal.addEventListener('abort', () => reject(signal.reason));
  });

test('stopping aborts running and later operations, but not finished ones', async () => {
  const group = new AbortGroup();
  let finishedSignal: AbortSignal | undefined;
  await group.run(async (signal) => {
    finishedSignal = signal;
  });
  const operations = [group.run(waitForAbort), group.run(waitForAbort)].map((work) =>
    expect(work).rejects.toThrow('enough'),
  );
  expect(group.isStopped).toBe(false);
  group.stop(new Error('enough'));
  group.stop(new Error('again'));
  await Promise.all(operations);
  await expect(group.run(waitForAbort)).rejects.toThrow('enough');
  expect([group.isStopped, finishedSignal?.aborted]).toEqual([true, false]);
});
