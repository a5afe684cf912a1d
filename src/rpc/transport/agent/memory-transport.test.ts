import { describe, expect, test } from 'vitest';
import type { AgentMessage } from '../../protocol/messages.ts';
import { MAX_QUEUED_MESSAGES, memoryPair } from './memory-transport.ts';

/** A scheduler that the test runs manually. */
function manualScheduler() {
  const waiting: (() => void)[] = [];
  return {
    schedule: (deliver: () => void) => {
      waiting.push(deliver);
    },
    run: () => {
      for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) next();
    },
  };
}

const heartbeat = (sessionId: string): AgentMessage => ({ kind: 'heartbeat', sessionId });

describe('an in-memory connection', () => {
  test('delivers messages asynchronously and in order, including those sent before the listener was set', () => {
    const { schedule, run } = manualScheduler();
    const { agent, manager } = memoryPair(schedule);
    const received: AgentMessage[] = [];
    agent.send(heartbeat('1'));
    manager.onMessage((message) => received.push(message));
    agent.send(heartbeat('2'));
    expect(received).toEqual([]);
    run();
    expect(received).toEqual([heartbeat('1'), heartbeat('2')]);
  });

  test('close delivers earlier messages, notifies both sides once and drops later messages', () => {
    const { schedule, run } = manualScheduler();
    const { agent, manager } = memoryPair(schedule);
    const log: string[] = [];
    manager.onMessage((message) => log.push(message.kind));
    manager.onClose((reason) => log.push(`manager: ${reason}`));
    agent.onClose((reason) => log.push(`agent: ${reason}`));
    agent.send(heartbeat('1'));
    agent.close('done');
    agent.close('again');
    agent.send(heartbeat('2'));
    run();
    expect(log.sort()).toEqual(['agent: done', 'heartbeat', 'manager: done']);
  });

  test('disconnects a slow receiver', () => {
    const { schedule, run } = manualScheduler();
    const { agent, manager } = memoryPair(schedule);
    let reason = '';
    agent.onClose((closeReason) => {
      reason = closeReason;
    });
    manager.onMessage(() => undefined);
    for (let sent = 0; sent <= MAX_QUEUED_MESSAGES; sent++) agent.send(heartbeat(String(sent)));
    run();
    expect(reason).toContain('is too slow');
  });
});
