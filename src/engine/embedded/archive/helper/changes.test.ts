import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { writeChangeList } from './changes.ts';
import { FileTree } from './file-tree.ts';

/** Creates the trees from lists of paths, and returns the changes in the notation of `docker diff`. */
async function diff(trees: Record<'image' | 'writable' | 'container', readonly string[]>): Promise<string[]> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-changes-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  for (const [tree, paths] of Object.entries(trees)) {
    await mkdir(join(directory, tree));
    for (const path of paths) {
      const fullPath = join(directory, tree, path);
      await mkdir(path.endsWith('/') ? fullPath : dirname(fullPath), { recursive: true });
      if (!path.endsWith('/')) await writeFile(fullPath, '');
    }
  }
  const roots = { image: join(directory, 'image'), writable: join(directory, 'writable') };
  const chunks: Buffer[] = [];
  await writeChangeList(new FileTree(join(directory, 'container')), roots, (bytes) => chunks.push(bytes));
  const changes: Array<{ Path: string; Kind: number }> = JSON.parse(Buffer.concat(chunks).toString());
  return changes.map(({ Path, Kind }) => `${'CAD'[Kind]} ${Path}`);
}

// With `redirect_dir`, overlayfs renames a directory of the image without copying its files to the writable layer.
test('finds the files of a directory that was renamed over another one', async () => {
  const changes = await diff({
    image: ['app/main', 'app/old', 'next/main', 'next/lib/new'],
    writable: ['app/'],
    container: ['app/main', 'app/lib/new'],
  });
  expect(changes).toEqual(['C /app', 'A /app/lib', 'A /app/lib/new', 'C /app/main', 'D /app/old', 'D /next']);
});

test('leaves out the mount points of the runtime, but not other files beside them', async () => {
  const mountPoints = ['dev/', 'proc/', 'sys/', 'etc/hosts', 'etc/hostname', 'etc/resolv.conf'];
  expect(await diff({ image: [], writable: mountPoints, container: mountPoints })).toEqual([]);
  const files = [...mountPoints, 'etc/own'];
  expect(await diff({ image: [], writable: files, container: files })).toEqual(['C /etc', 'A /etc/own']);
});
