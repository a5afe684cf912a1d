import { readFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { systemClock } from '../os/index.ts';
import { type AgentMessage, memoryPair } from '../rpc/index.ts';
import { fairSchedule, systemRandom } from './system.ts';

test('never returns the same random bytes twice or modifies them afterward', () => {
  const drawn = Array.from({ length: 1000 }, () => systemRandom.bytes(17));
  const copies = drawn.map((bytes) => Buffer.from(bytes).toString('hex'));
  expect(new Set(copies).size).toBe(1000);
  for (let i = 0; i < 1000; i++) systemRandom.bytes(1 + (i % 64));
  expect(drawn.map((bytes) => Buffer.from(bytes).toString('hex'))).toEqual(copies);
});

test("returns the requested number of bytes regardless of the pool's state", () => {
  for (const length of [0, 1, 17, 127, 128, 129, 2048, 5000]) expect(systemRandom.bytes(length)).toHaveLength(length);
});

test('never fires a timer before the clock reaches its deadline', async () => {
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
  // Node.js timers fire a millisecond early about once in 80 times.
  for (let round = 0; round < 1_000; round += 1) await wakeAfter(1 + (round % 3));
  expect(early).toBe(0);
});

const heartbeat: AgentMessage = { kind: 'heartbeat', sessionId: 's1' };

test('a busy pair of peers does not starve timers or file I/O', async () => {
  const { agent, manager } = memoryPair(fairSchedule);
  let exchanged = 0;
  manager.onMessage(() => manager.send({ kind: 'heartbeatAck', heartbeatPeriodMs: 1 }));
  agent.onMessage(() => {
    exchanged += 1;
    agent.send(heartbeat);
  });
  agent.send(heartbeat);
  await new Promise((resolve) => setTimeout(resolve, 1));
  await readFile(import.meta.filename);
  // The exchange must still be running. How many messages it has sent so far depends on the machine's load.
  const before = exchanged;
  await expect.poll(() => exchanged).toBeGreaterThan(before + 10);
  agent.close('enough');
});
