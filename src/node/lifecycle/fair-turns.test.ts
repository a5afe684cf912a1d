import { readFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { type AgentMessage, memoryPair } from '../../rpc/index.ts';
import { inFairTurns } from './fair-turns.ts';

const beat: AgentMessage = { kind: 'heartbeat', sessionId: 's1' };

test('two ends that never stop talking leave timers and files their turn', async () => {
  const { agent, manager } = memoryPair(inFairTurns);
  let exchanged = 0;
  manager.onMessage(() => manager.send({ kind: 'heartbeatAck', heartbeatPeriodMs: 1 }));
  agent.onMessage(() => {
    exchanged += 1;
    agent.send(beat);
  });
  agent.send(beat);
  await new Promise((resolve) => setTimeout(resolve, 1));
  await readFile(import.meta.filename);
  expect(exchanged).toBeGreaterThan(10);
  agent.close('enough');
});
