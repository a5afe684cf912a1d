import { linkSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { runCommand } from '../../../os/index.ts';
import { treeSizes, UNKNOWN_SIZE } from './tree-size.ts';

let directory: string;
const launcher = { run: (file: string, args: readonly string[]) => runCommand(file, args) };
const neverAborted = new AbortController().signal;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'ruche-sizes-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

test('counts each file once, ignores directories and symlink targets, and reports 0 for a missing tree', async () => {
  mkdirSync(join(directory, 'a b/deep'), { recursive: true });
  writeFileSync(join(directory, 'a b/deep/one'), 'x'.repeat(1000));
  linkSync(join(directory, 'a b/deep/one'), join(directory, 'a b/two'));
  writeFileSync(join(directory, 'a b/new\nline'), 'yy');
  writeFileSync(join(directory, 'elsewhere'), 'z'.repeat(500));
  symlinkSync('../elsewhere', join(directory, 'a b/link'));
  const trees = [join(directory, 'a b'), join(directory, 'nothing'), join(directory, 'a b/deep')];
  expect(await treeSizes(launcher, trees, neverAborted)).toEqual([1000 + 2 + '../elsewhere'.length, 0, 1000]);
});

test('preserves the order of trees across batches', async () => {
  const trees = Array.from({ length: 40 }, (_, index) => join(directory, String(index)));
  for (const [index, tree] of trees.entries()) {
    mkdirSync(tree);
    writeFileSync(join(tree, 'file'), 'x'.repeat(index));
  }
  expect(await treeSizes(launcher, trees, neverAborted)).toEqual(trees.map((_, index) => index));
});

test('reports an unknown size when measuring fails', async () => {
  const failing = { run: () => Promise.reject(new Error('timed out')) };
  expect(await treeSizes(failing, ['/a', '/b'], neverAborted)).toEqual([UNKNOWN_SIZE, UNKNOWN_SIZE]);
});
