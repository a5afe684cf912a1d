// @slow

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

test('counts live objects, and not garbage', async () => {
  const script = `
    const { heapUsagePercent } = require(${JSON.stringify(join(import.meta.dirname, 'heap-usage.ts'))});
    const { setTimeout: sleep } = require('node:timers/promises');
    async function collectUntil(isExpected) {
      while (!isExpected(heapUsagePercent(100))) {
        gc();
        await sleep(10);
      }
      return heapUsagePercent(100);
    }
    (async () => {
      // Each array takes 1 MiB.
      globalThis.kept = Array.from({ length: 90 }, () => new Array(128 * 1024).fill(0.5));
      const full = await collectUntil((percent) => percent > 0);
      globalThis.kept = undefined;
      console.log(JSON.stringify({ full, empty: await collectUntil((percent) => percent < full - 10) }));
    })();`;
  const flags = ['--expose-gc', '--max-old-space-size=128', '--max-semi-space-size=1'];
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, '--eval', script], { timeout: 30_000 });
  const { full, empty } = JSON.parse(stdout);
  expect(full).toBeGreaterThanOrEqual(70);
  expect(full).toBeLessThan(90);
  expect(empty).toBeLessThan(20);
});

test('notices that an idle thread has released its objects', { timeout: 90_000 }, async () => {
  const script = `
    const { heapUsagePercent } = require(${JSON.stringify(join(import.meta.dirname, 'heap-usage.ts'))});
    const { setTimeout: sleep } = require('node:timers/promises');
    (async () => {
      globalThis.kept = Array.from({ length: 90 }, () => new Array(128 * 1024).fill(0.5));
      while (heapUsagePercent(100) < 70) {
        gc();
        await sleep(10);
      }
      globalThis.kept = undefined;
      while (heapUsagePercent(70, 0) >= 70) await sleep(100);
      console.log(heapUsagePercent(70));
    })();`;
  // V8's memory reducer would sometimes collect on its own.
  const flags = ['--expose-gc', '--no-memory-reducer', '--max-old-space-size=128', '--max-semi-space-size=1'];
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, '--eval', script], { timeout: 80_000 });
  expect(Number(stdout)).toBeLessThan(20);
});
