import { readFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { type AgentMessage, memoryPair } from '../rpc/index.ts';
import { inFairTurns, systemClock, systemRandom } from './system.ts';

test('no random byte is given out twice, and none is changed afterwards', () => {
  const drawn = Array.from({ length: 1000 }, () => systemRandom.bytes(17));
  const copies = drawn.map((bytes) => Buffer.from(bytes).toString('hex'));
  expect(new Set(copies).size).toBe(1000);
  for (let i = 0; i < 1000; i++) systemRandom.bytes(1 + (i % 64));
  expect(drawn.map((bytes) => Buffer.from(bytes).toString('hex'))).toEqual(copies);
});

test('gives as many bytes as are asked for, whatever the stock holds', () => {
  for (const length of [0, 1, 17, 127, 128, 129, 2048, 5000]) expect(systemRandom.bytes(length)).toHaveLength(length);
});

test('nobody is woken before the time that the clock itself shows', async () => {
  const clock = systemClock();
  let early = 0;
  const wakeAfter = (delayMs: number) =>
    new Promise<void>((resolve) => {
      const due = clock.now() + delayMs;
      clock.after(delayMs, () => {
        if (clock.now() < due) early += 1;
        resolve();
      });
    });
  // Node's own timers are early by a millisecond about once in eighty times.
  for (let turn = 0; turn < 1_000; turn += 1) await wakeAfter(1 + (turn % 3));
  expect(early).toBe(0);
});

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
