import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, test } from 'vitest';
import { startCostMeter } from './cost-meter.ts';
import { skipUnless } from './skip.ts';

const COUNTER = join(import.meta.dirname, 'cpu-counter.pl');
const requiresCounters = skipUnless(
  spawnSync('perl', [COUNTER, String(process.pid)]).status === 0,
  "requires Perl and the kernel's performance counters",
);

const WORK = `perl -e '$| = 1; 1 while (times)[0] < 0.3; print "done\\n"; <STDIN>'`;

test.for([
  ['a daemon that has left its parent', `exec 3<&0; echo; read start; (setsid ${WORK} <&3 &); read end`],
  ['a command that an older child has started', `(echo; read start; ${WORK}; true); true`],
] as const)('counts %s', requiresCounters, async ([, script]) => {
  const shell = spawn('sh', ['-c', script]);
  await once(shell.stdout, 'data');
  const counter = spawn('perl', [COUNTER, String(shell.pid)]);
  const lines = createInterface(counter.stdout)[Symbol.asyncIterator]();
  await lines.next();
  shell.stdin.write('\n');
  await once(shell.stdout, 'data');
  counter.stdin.end();
  const nanoseconds = Number((await lines.next()).value);
  shell.stdin.end();
  expect(nanoseconds).toBeGreaterThan(0.25e9);
});

test('reports a problem instead of a cost if it cannot count', async () => {
  const stop = await startCostMeter(-1);
  expect(await stop()).toEqual({ problem: expect.any(String) });
});
