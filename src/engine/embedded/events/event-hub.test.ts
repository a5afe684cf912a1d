import { expect, test } from 'vitest';
import { recordForTest } from '../../../../test/support/engine/embedded/containers.ts';
import { EventHub } from './event-hub.ts';

const record = recordForTest({ name: 'web' });

test('a listener that throws is logged, and stops neither the others nor who tells', async () => {
  const logged: unknown[] = [];
  const hub = new EventHub({ now: () => 5, after: () => () => undefined }, { error: (facts) => logged.push(facts) });
  const heard: string[] = [];
  const failure = new Error('a client that is gone');
  hub.subscribe(() => {
    throw failure;
  });
  hub.subscribe(({ Action }) => heard.push(Action));
  const ending = new AbortController();
  const events = hub.watch(ending.signal);
  expect(await events.next()).toEqual({ done: false, value: 'listening' });
  hub.emit(record, 'start');
  expect(heard).toEqual(['start']);
  expect(await events.next()).toMatchObject({ value: { kind: 'started', id: record.id } });
  expect(logged).toEqual([{ container: record.id, action: 'start', cause: failure }]);
  ending.abort();
});
