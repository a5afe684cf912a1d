import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { defaultPlan } from '../plan/index.ts';
import { parseArguments } from './arguments.ts';
import { soak } from './soak.ts';

test('a soak goes on behind the last seed that it played, and not with another plan', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-soak-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const file = join(directory, 'progress.json');
  const play = async (seeds: string, turmoilMs = 1_000) => {
    const said: string[] = [];
    const plan = { ...defaultPlan, turmoilMs, faults: [], workload: { everyMs: 1_000, services: 0 } };
    const shell = { plan, signal: new AbortController().signal, write: (text: string) => void said.push(text) };
    return [await soak(parseArguments(['--soak', '--seeds', seeds, '--threads', '1']), file, shell), said.join('')];
  };
  expect(await play('2')).toEqual([0, expect.stringContaining('seed 2 of 2: 2 runs')]);
  expect(await play('3')).toEqual([0, expect.stringContaining('going on with seed 3')]);
  expect(await play('4', 2_000)).toEqual([2, expect.stringContaining('is of another soak')]);
  expect(JSON.parse(await readFile(file, 'utf8'))).toMatchObject({ next: 4, runs: 3 });
});
