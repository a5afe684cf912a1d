import type { ChildProcess } from 'node:child_process';
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { Duty } from './handoff.ts';
import { passOn } from './handoff.ts';

test('a successor goes on only when all is free that can not be handed over', async () => {
  const { promise, resolve } = Promise.withResolvers<string>();
  const nothing = () => undefined;
  const ports: Duty = {
    held: () => [],
    adopt: nothing,
    hold: async () => undefined,
    close: () => promise,
    finish: nothing,
  };
  const sent: unknown[] = [];
  const send = (message: unknown, _socket: unknown, _options: unknown, done: (error: null) => void) => {
    sent.push(message);
    done(null);
  };
  // It is asked for nothing else.
  const passed = passOn({ ports }, { send } as unknown as ChildProcess);
  await setImmediate();
  expect(sent).toEqual([]);
  resolve('begun');
  await passed;
  expect(sent).toEqual([{ kind: 'rest', begun: { ports: 'begun' } }]);
});
