import { expect, test } from 'vitest';
import { Readers } from './readers.ts';

test('resolves waiters when no readers remain and rejects an aborted waiter', async () => {
  const readers = new Readers();
  await readers.waitUntilEmpty(new AbortController().signal);
  const [one, other] = [readers.register(), readers.register()];
  const controller = new AbortController();
  const aborted = readers.waitUntilEmpty(controller.signal);
  let isEmpty = false;
  const waiting = readers.waitUntilEmpty(new AbortController().signal).then(() => {
    isEmpty = true;
  });
  one.recordRead();
  one.close();
  one.close();
  await Promise.resolve();
  expect([isEmpty, readers.isEmpty, readers.chunksRead]).toEqual([false, false, 1]);
  controller.abort(new Error('enough'));
  await expect(aborted).rejects.toThrow('enough');
  other.close();
  await waiting;
  expect([isEmpty, readers.isEmpty]).toEqual([true, true]);
});
