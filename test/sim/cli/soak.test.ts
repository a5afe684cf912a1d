import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { defaultPlan } from '../plan/index.ts';
import { parseArguments } from './arguments.ts';
import { soak } from './soak.ts';

test('resumes after the last completed seed and rejects a different plan', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-soak-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const file = join(directory, 'progress.json');
  const runSoak = async (seeds: string, faultPhaseMs = 1_000) => {
    const output: string[] = [];
    const plan = { ...defaultPlan, faultPhaseMs, faults: [], workload: { everyMs: 1_000, services: 0 } };
    const context = { plan, signal: new AbortController().signal, write: (text: string) => void output.push(text) };
    return [await soak(parseArguments(['--soak', '--seeds', seeds, '--threads', '1']), file, context), output.join('')];
  };
  expect(await runSoak('2')).toEqual([0, expect.stringContaining('seed 2 of 2: 2 runs')]);
  expect(await runSoak('3')).toEqual([0, expect.stringContaining('resuming at seed 3')]);
  expect(await runSoak('4', 2_000)).toEqual([2, expect.stringContaining('belongs to a different soak run')]);
  expect(JSON.parse(await readFile(file, 'utf8'))).toMatchObject({ next: 4, runs: 3 });
});
