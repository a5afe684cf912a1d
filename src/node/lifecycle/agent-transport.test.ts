import { expect, test } from 'vitest';
import { memoryTransport } from '../../rpc/index.ts';
import { AgentWay, AskPace } from './agent-transport.ts';

const { signal } = new AbortController();

test('an agent goes to the manager of its node, every other time to another one, and back to its own for a new beginning', async () => {
  const went: string[] = [];
  let [isManager, hasOthers] = [false, true];
  const own = { acceptAgent: () => went.push('own') };
  const way = new AgentWay({
    manager: () => (isManager ? own : undefined),
    ownAddress: '192.0.2.1',
    schedule: queueMicrotask,
    remote: memoryTransport(() => went.push('other')),
    hasOthers: () => hasOthers,
  });
  await way.connect(signal);
  isManager = true;
  for (let attempt = 0; attempt < 3; attempt++) await way.connect(signal);
  way.reopen('a new certificate');
  await way.connect(signal);
  expect(went.splice(0)).toEqual(['other', 'own', 'other', 'own', 'own']);
  way.goElsewhere('another one has news');
  await way.connect(signal);
  expect(went.splice(0)).toEqual(['other']);
  hasOthers = false;
  for (let attempt = 0; attempt < 2; attempt++) await way.connect(signal);
  expect(went).toEqual(['own', 'own']);
});

// A former manager stayed with another former one, and did not hear of the survivor.
test('one that is sent elsewhere while it connects does not stay where it arrives', async () => {
  const events: string[] = [];
  let target = 'former';
  const way = new AgentWay({
    manager: () => undefined,
    ownAddress: '192.0.2.1',
    schedule: queueMicrotask,
    remote: {
      connect: (until) => {
        const name = target;
        return memoryTransport((connection) => connection.onClose(() => events.push(`left ${name}`))).connect(until);
      },
    },
    hasOthers: () => true,
  });
  const connecting = way.connect(signal);
  target = 'survivor';
  way.goElsewhere('another one has news');
  (await connecting).close('done');
  await expect.poll(() => events).toEqual(['left former', 'left survivor']);
});

test('a node that is refused all the time asks ever more rarely, and after a quiet time soon again', () => {
  const pace = new AskPace();
  const askedAt = (from: number, seconds: number) =>
    Array.from({ length: seconds }, (_, second) => second).filter((second) => pace.take((from + second) * 1_000));
  expect(askedAt(0, 100)).toEqual([0, 2, 6, 14, 30, 60, 90]);
  expect(askedAt(200, 10)).toEqual([0, 2, 6]);
});
