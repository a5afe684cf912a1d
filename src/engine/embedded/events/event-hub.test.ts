import { expect, test } from 'vitest';
import { recordForTest } from '../../../../test/support/engine/embedded/containers.ts';
import { EventHub } from './event-hub.ts';

const record = recordForTest({ name: 'web' });

test('logs a listener that throws without affecting other listeners or the emitter', async () => {
  const logged: unknown[] = [];
  const hub = new EventHub({ now: () => 5, after: () => () => undefined }, { error: (fields) => logged.push(fields) });
  const received: string[] = [];
  const failure = new Error('client disconnected');
  hub.subscribe(() => {
    throw failure;
  });
  hub.subscribe(({ Action }) => received.push(Action));
  const controller = new AbortController();
  const events = hub.watch(controller.signal);
  expect(await events.next()).toEqual({ done: false, value: 'listening' });
  hub.emit(record, 'start');
  expect(received).toEqual(['start']);
  expect(await events.next()).toMatchObject({ value: { kind: 'started', id: record.id } });
  expect(logged).toEqual([{ container: record.id, action: 'start', cause: failure }]);
  controller.abort();
});
