import { describe, expect, test } from 'vitest';
import type { AgentMessage } from '../../protocol/messages.ts';
import { MAX_QUEUED_MESSAGES, memoryPair } from './memory-transport.ts';

/** A scheduler that the test turns by hand. */
function turns() {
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

const beat = (sessionId: string): AgentMessage => ({ kind: 'heartbeat', sessionId });

describe('a connection in memory', () => {
  test('delivers in order, in a later turn, also what came before the listener', () => {
    const { schedule, run } = turns();
    const { agent, manager } = memoryPair(schedule);
    const got: AgentMessage[] = [];
    agent.send(beat('1'));
    manager.onMessage((message) => got.push(message));
    agent.send(beat('2'));
    expect(got).toEqual([]);
    run();
    expect(got).toEqual([beat('1'), beat('2')]);
  });

  test('close lets earlier messages arrive, tells both sides once and drops what is sent later', () => {
    const { schedule, run } = turns();
    const { agent, manager } = memoryPair(schedule);
    const log: string[] = [];
    manager.onMessage((message) => log.push(message.kind));
    manager.onClose((reason) => log.push(`manager: ${reason}`));
    agent.onClose((reason) => log.push(`agent: ${reason}`));
    agent.send(beat('1'));
    agent.close('done');
    agent.close('again');
    agent.send(beat('2'));
    run();
    expect(log.sort()).toEqual(['agent: done', 'heartbeat', 'manager: done']);
  });

  test('a receiver that does not keep up is cut off', () => {
    const { schedule, run } = turns();
    const { agent, manager } = memoryPair(schedule);
    let reason = '';
    agent.onClose((why) => {
      reason = why;
    });
    manager.onMessage(() => undefined);
    for (let sent = 0; sent <= MAX_QUEUED_MESSAGES; sent++) agent.send(beat(String(sent)));
    run();
    expect(reason).toContain('does not keep up');
  });
});
