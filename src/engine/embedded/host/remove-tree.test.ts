import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { removeTree } from '../../../os/index.ts';
import { tryRemoveSmallTree } from './remove-tree.ts';

let directory: string;
let tree: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'ruche-remove-'));
  tree = join(directory, 'tree');
  mkdirSync(join(tree, 'sub'), { recursive: true });
  mkdirSync(join(directory, 'outside/kept'), { recursive: true });
  symlinkSync('../../outside', join(tree, 'sub/link'));
  writeFileSync(Buffer.from(`${tree}/sub/\xff`, 'latin1'), '');
});
afterEach(() => removeTree(directory));

test('removes a small tree at once without following its symlinks', () => {
  expect(tryRemoveSmallTree(tree)).toBe(true);
  expect(existsSync(tree)).toBe(false);
  expect(readdirSync(join(directory, 'outside'))).toEqual(['kept']);
});

test('removes a tree that is deeper than PATH_MAX', async () => {
  for (let depth = 0; depth < 300; depth++) {
    mkdirSync(join(directory, 'next'));
    renameSync(tree, join(directory, 'next', 'x'.repeat(100)));
    renameSync(join(directory, 'next'), tree);
  }
  expect(tryRemoveSmallTree(tree)).toBe(false);
  await removeTree(tree);
  expect(readdirSync(directory)).toEqual(['outside']);
});
