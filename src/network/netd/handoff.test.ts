import type { ChildProcess } from 'node:child_process';
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { NetdService } from './handoff.ts';
import { handOff } from './handoff.ts';

test('tells the successor to continue only after all services have closed', async () => {
  const { promise, resolve } = Promise.withResolvers<string>();
  const noop = () => undefined;
  const ports: NetdService = {
    sockets: () => [],
    adopt: noop,
    listen: async () => undefined,
    close: () => promise,
    resume: noop,
  };
  const sent: unknown[] = [];
  const send = (message: unknown, _socket: unknown, _options: unknown, done: (error: null) => void) => {
    sent.push(message);
    done(null);
  };
  // `handOff` uses only `send`.
  const handoff = handOff({ ports }, { send } as unknown as ChildProcess);
  await setImmediate();
  expect(sent).toEqual([]);
  resolve('unfinished');
  await handoff;
  expect(sent).toEqual([{ kind: 'pending', pending: { ports: 'unfinished' } }]);
});
