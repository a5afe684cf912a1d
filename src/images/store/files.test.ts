import { execFileSync } from 'node:child_process';
import { mkdir, mkdtempDisposable, open, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { skipUnless } from '../../../test/support/skip.ts';
import { syncTree } from './files.ts';

const onLinux = skipUnless(process.platform === 'linux', 'requires Linux');

test('syncs each file and directory of a tree and its parent, and opens nothing else', onLinux, async () => {
  await using parent = await mkdtempDisposable(join(tmpdir(), 'ruche-sync-'));
  const tree = join(parent.path, 'tree');
  await mkdir(join(tree, 'a'), { recursive: true });
  await writeFile(Buffer.from(`${tree}/a/caf\xe9`, 'latin1'), '');
  await symlink(parent.path, join(tree, 'link'));
  execFileSync('mkfifo', [join(tree, 'pipe')]);
  await using handle = await open(tree);
  const sync = vi.spyOn(Object.getPrototypeOf(handle), 'sync');
  onTestFinished(() => sync.mockRestore());
  await syncTree(tree, new AbortController().signal);
  expect(sync).toHaveBeenCalledTimes(4);
});
