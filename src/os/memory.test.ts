// @slow

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { expect, test, vi } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { execOutput } from './exec.ts';
import { ALLOCATOR_ENVIRONMENT, reclaimMemory } from './memory.ts';

const MIB = 1024 * 1024;

/** Returns a thread that has been idle since its first compaction, with 30 MiB of live objects. */
function idleThread() {
  const clock = new ManualClock();
  const state = { heapBytes: 50 * MIB, bufferBytes: 0, activeMs: 0 };
  const collectYoung = vi.fn(() => Object.assign(state, { bufferBytes: 0 }));
  const compact = vi.fn(() => Object.assign(state, { heapBytes: 30 * MIB }));
  const actions = { collectYoung, compact, deferFullCollections: vi.fn() };
  const stop = reclaimMemory(clock, { measure: () => state, activeMs: () => state.activeMs, ...actions });
  /** Lets time pass, and adds `growth` to the state every 10 ms. Returns the peak size of the buffers. */
  const run = (seconds: number, growth: Partial<typeof state> = {}) => {
    let peakBytes = 0;
    for (let step = 0; step < seconds * 100; step++) {
      state.heapBytes += growth.heapBytes ?? 0;
      state.bufferBytes += growth.bufferBytes ?? 0;
      state.activeMs += growth.activeMs ?? 0;
      peakBytes = Math.max(peakBytes, state.bufferBytes);
      clock.advance(10);
    }
    return peakBytes;
  };
  run(120);
  expect(compact).toHaveBeenCalledOnce();
  compact.mockClear();
  return { state, ...actions, stop, run };
}

test('leaves an idle thread alone', () => {
  const { run, collectYoung, compact } = idleThread();
  run(600);
  expect(collectYoung).not.toHaveBeenCalled();
  expect(compact).not.toHaveBeenCalled();
});

test('bounds the buffers of a stream, and compacts once after its end', () => {
  const { run, compact } = idleThread();
  run(1, { bufferBytes: 2 * MIB });
  expect(run(60, { bufferBytes: 2 * MIB })).toBeLessThanOrEqual(12 * MIB);
  expect(compact).not.toHaveBeenCalled();
  run(120);
  expect(compact).toHaveBeenCalledOnce();
});

test('compacts a heap that has grown only when the work has ended', () => {
  const { run, state, compact } = idleThread();
  state.heapBytes = 70 * MIB;
  run(60, { activeMs: 3 });
  expect(compact).not.toHaveBeenCalled();
  run(10);
  expect(compact).toHaveBeenCalledOnce();
});

test('does not block a thread with a large heap', () => {
  const { run, state, compact } = idleThread();
  state.heapBytes = 500 * MIB;
  run(120);
  expect(compact).not.toHaveBeenCalled();
});

test('does nothing after it is stopped', () => {
  const { run, stop, collectYoung } = idleThread();
  stop();
  run(10, { bufferBytes: MIB });
  expect(collectYoung).not.toHaveBeenCalled();
});

test('defers full collections only during a stream, and only for a small heap', () => {
  const { run, state, deferFullCollections } = idleThread();
  run(10, { bufferBytes: MIB });
  expect(deferFullCollections.mock.calls).toEqual([[true]]);
  run(10);
  state.heapBytes = 500 * MIB;
  run(10, { bufferBytes: MIB });
  expect(deferFullCollections.mock.calls).toEqual([[true], [false]]);
});

/** Runs a program that uses `threadMemory` in a process without the flags of the test runner, and returns its output. */
function runProgram(program: string): Promise<string> {
  const text = `import { threadMemory } from ${JSON.stringify(`${import.meta.dirname}/memory.ts`)};${program}`;
  return execOutput(process.execPath, ['--input-type=module', '--eval', text]);
}

test("restores V8's flags, so that cached code stays valid", async () => {
  const program = `
    import { cachedDataVersionTag } from 'node:v8';
    const tag = cachedDataVersionTag();
    const memory = threadMemory();
    memory.deferFullCollections(true);
    memory.deferFullCollections(false);
    console.log(cachedDataVersionTag() === tag ? 'restored' : 'changed');`;
  expect(await runProgram(program)).toContain('restored');
});

test('returns freed buffers to the system although others between them are in use', async () => {
  const program = `
    const memory = threadMemory();
    const buffers = Array.from({ length: 2048 }, () => Buffer.alloc(64 * 1024, 1));
    memory.compact();
    const before = process.memoryUsage.rss();
    for (const index of buffers.keys()) if (index % 16 !== 15) buffers[index] = null;
    memory.compact();
    console.log(String(before - process.memoryUsage.rss()));`;
  expect(Number(await runProgram(program))).toBeGreaterThan(64 * MIB);
});

test('gives labs the same allocator settings as the systemd unit', () => {
  const unit = readFileSync('packaging/ruche.service', 'utf8');
  for (const [name, value] of Object.entries(ALLOCATOR_ENVIRONMENT))
    expect(unit).toContain(`Environment=${name}=${value}\n`);
});

test('threads that start together all get the collector', async () => {
  const script = `
    const { threadMemory } = require(${JSON.stringify(join(import.meta.dirname, 'memory.ts'))});
    for (let round = 0; round < 100; round++) threadMemory();`;
  const exits = Array.from({ length: 4 }, () => once(new Worker(script, { eval: true }), 'exit'));
  expect((await Promise.all(exits)).flat()).toEqual([0, 0, 0, 0]);
});
