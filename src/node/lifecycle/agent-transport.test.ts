import { expect, test } from 'vitest';
import { memoryTransport } from '../../rpc/index.ts';
import { AgentTransport, localTransport, ReconnectBackoff } from './agent-transport.ts';

const { signal } = new AbortController();

test('alternates between the local and a remote manager, and returns to the local one on reopen', async () => {
  const connections: string[] = [];
  let [isManager, hasOthers] = [false, true];
  const localManager = { acceptAgent: () => connections.push('own') };
  const transport = new AgentTransport({
    local: () => (isManager ? localTransport(localManager, '192.0.2.1', queueMicrotask) : undefined),
    remote: memoryTransport(() => connections.push('other')),
    hasOthers: () => hasOthers,
  });
  await transport.connect(signal);
  isManager = true;
  for (let attempt = 0; attempt < 3; attempt++) await transport.connect(signal);
  transport.reopen('a new certificate');
  await transport.connect(signal);
  expect(connections.splice(0)).toEqual(['other', 'own', 'other', 'own', 'own']);
  transport.redirect('another manager has newer state');
  await transport.connect(signal);
  expect(connections.splice(0)).toEqual(['other']);
  hasOthers = false;
  for (let attempt = 0; attempt < 2; attempt++) await transport.connect(signal);
  expect(connections).toEqual(['own', 'own']);
});

// Regression test: a former manager stayed connected to another former manager and never learned of force-new-cluster.
test('closes a connection that was being established when the agent was redirected', async () => {
  const events: string[] = [];
  let target = 'former';
  const transport = new AgentTransport({
    local: () => undefined,
    remote: {
      connect: (connectSignal) => {
        const name = target;
        return memoryTransport((connection) => connection.onClose(() => events.push(`left ${name}`))).connect(
          connectSignal,
        );
      },
    },
    hasOthers: () => true,
  });
  const connecting = transport.connect(signal);
  target = 'recovered';
  transport.redirect('another manager has newer state');
  (await connecting).close('done');
  await expect.poll(() => events).toEqual(['left former', 'left recovered']);
});

test('backs off while the node keeps being rejected, and resets after a quiet period', () => {
  const backoff = new ReconnectBackoff();
  const attemptTimes = (from: number, seconds: number) =>
    Array.from({ length: seconds }, (_, second) => second).filter((second) =>
      backoff.tryAttempt((from + second) * 1_000),
    );
  expect(attemptTimes(0, 100)).toEqual([0, 2, 6, 14, 30, 60, 90]);
  expect(attemptTimes(200, 10)).toEqual([0, 2, 6]);
});
