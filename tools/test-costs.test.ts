import { execFileSync, spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { skipUnless } from '../test/support/skip.ts';
import { COSTS_FILE, compactCosts, describeCost, readCosts, recordMeasurement } from './test-costs.ts';

const requiresGit = skipUnless(spawnSync('git', ['--version']).status === 0, 'Git is not installed');
const line = (name: string, cost: number, day: number) => `${name} ${cost} 2020-01-0${day}T00:00:00Z abc123\n`;

let checkout: string;
let path: string;
const costsByTest = () => Object.fromEntries(Array.from(readCosts(path), ([name, { cost }]) => [name, cost]));

beforeEach(() => {
  checkout = mkdtempSync(join(tmpdir(), 'ruche-costs-'));
  path = join(checkout, COSTS_FILE);
  mkdirSync(join(checkout, 'test'));
  writeFileSync(path, line('a', 10, 1) + line('b', 20, 1));
  return () => rmSync(checkout, { recursive: true });
});

test('a new pass replaces the earlier one, unless its cost is unknown', () => {
  recordMeasurement('a', { cost: 11.2 }, 'def456', path);
  recordMeasurement('b', { problem: 'some of its tests were skipped' }, 'def456', path);
  expect(costsByTest()).toEqual({ a: 12, b: 20 });
  expect(readCosts(path).get('a')?.commit).toBe('def456');
});

test('compaction sorts the record, and drops older lines and deleted tests', () => {
  writeFileSync(path, line('b', 22, 2) + line('deleted', 5, 1) + line('b', 20, 1) + line('a', 10, 1));
  compactCosts(['a', 'b', 'new'], path);
  expect(readFileSync(path, 'utf8').replace(/^#.*\n/, '')).toBe(line('a', 10, 1) + line('b', 22, 2));
});

test('a total says how much of it is assumed', () => {
  expect(describeCost(['a', 'b'], readCosts(path))).toBe('30 CPU seconds');
  expect(describeCost(['a', 'new'], readCosts(path))).toBe('70 CPU seconds (1 of 2 not measured, assumed 60 each)');
});

test('rejects a malformed line', () => {
  writeFileSync(path, '<<<<<<< HEAD\n');
  expect(() => readCosts(path)).toThrow('malformed line, which you can delete: <<<<<<< HEAD');
});

test('a rebase keeps the newest passes of two branches that changed the same lines', requiresGit, () => {
  const shell = (script: string) =>
    execFileSync('sh', ['-ec', script], { cwd: checkout, env: { PATH: process.env.PATH }, stdio: 'pipe' });
  copyFileSync('.gitattributes', join(checkout, '.gitattributes'));
  shell('git init -b main; git config user.name test; git config user.email test@example.org');
  shell('git add .; git commit -m start; git branch topic');
  writeFileSync(path, line('a', 13, 3) + line('b', 22, 2));
  shell('git commit -am main; git switch topic');
  writeFileSync(path, line('a', 12, 2) + line('b', 23, 3) + line('c', 30, 2));
  shell('git commit -am topic; git rebase main');
  expect(costsByTest()).toEqual({ a: 13, b: 23, c: 30 });
});
