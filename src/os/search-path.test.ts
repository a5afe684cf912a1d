import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { findExecutable } from './search-path.ts';

test('skips the paths that cannot be run, and follows links', () => {
  const root = mkdtempSync(join(tmpdir(), 'ruche-search-path-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const path = (name: string) => join(root, name);
  writeFileSync(path('download'), '', { mode: 0o644 });
  writeFileSync(path('program'), '', { mode: 0o755 });
  mkdirSync(path('directory'));
  symlinkSync('program', path('link'));

  const unusable = ['absent', 'download', 'download/below', 'directory'].map(path);
  expect(findExecutable(unusable)).toBeUndefined();
  expect(findExecutable([...unusable, path('link'), path('program')])).toBe(path('link'));
});
