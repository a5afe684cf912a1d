import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { findExecutable, findOnPath } from './search-path.ts';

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

test('searches the listed directories, but not the working directory', () => {
  const root = mkdtempSync(join(tmpdir(), 'ruche-search-path-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const program = join(root, 'docker');
  writeFileSync(program, '', { mode: 0o755 });
  mkdirSync(join(root, 'project/docker'), { recursive: true });

  expect(findOnPath('docker', `${root}/project:${root}`)).toBe(program);
  expect(findOnPath('docker', `${root}/project`)).toBeUndefined();
  expect(findOnPath(relative('.', program), ':')).toBeUndefined();
  expect(findOnPath(relative('.', program), undefined)).toBeUndefined();
});
