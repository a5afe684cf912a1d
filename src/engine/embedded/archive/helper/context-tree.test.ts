// @slow

import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import * as fc from 'fast-check';
import { afterAll, expect, test } from 'vitest';
import {
  BARE_HEADER,
  END_OF_ARCHIVE,
  encodeHeader,
  padding,
  readTar,
  type TarHeader,
} from '../../../../images/tar/index.ts';
import { ContextTree } from './context-tree.ts';
import { writeCopyLayer } from './copy-layer.ts';
import { FileTree } from './file-tree.ts';
import type { CopySource } from './protocol.ts';
import { unpack } from './unpack.ts';

const scratch = await mkdtemp(join(tmpdir(), 'ruche-context-tree-'));
afterAll(() => rm(scratch, { recursive: true }));
const newDirectory = () => mkdtemp(join(scratch, 'tree-'));

type Member = Partial<TarHeader> & { readonly content?: string };
const MODIFIED_AT = '1700000000';

function archiveOf(members: readonly Member[]): Readable {
  const parts = members.flatMap(({ content = '', ...header }) => [
    encodeHeader({ ...BARE_HEADER, modifiedAt: MODIFIED_AT, ...header, sizeBytes: content.length }),
    Buffer.from(content, 'latin1'),
    padding(content.length),
  ]);
  return Readable.from([Buffer.concat([...parts, END_OF_ARCHIVE])]);
}

/** Copies from a context, and describes the layer. */
async function copy(members: readonly Member[], source: CopySource, isContext: boolean) {
  const root = await newDirectory();
  if (isContext) {
    using tree = await ContextTree.create(root, archiveOf(members));
    await tree.save();
  } else {
    const owner = { uid: process.getuid?.() ?? 0, gid: process.getgid?.() ?? 0 };
    await unpack(new FileTree(root), '/', archiveOf(members), { noOverwriteDirNonDir: true, owner });
  }
  const image = join(scratch, 'image');
  await mkdir(image, { recursive: true });
  const from = { name: 'the context', root, isContext };
  const operation = { kind: 'copy', from, sources: [source], destination: '/app/', excludes: [] } as const;
  const chunks: Buffer[] = [];
  await writeCopyLayer(new FileTree(image), { ...operation, owner: { uid: 1, gid: 1 } }, (bytes) => chunks.push(bytes));
  return await Array.fromAsync(readTar(Readable.from(chunks)), async ({ header, body }) => ({
    ...header,
    // A directory without an entry has the current time.
    modifiedAt: header.modifiedAt === MODIFIED_AT,
    content: Buffer.concat(await Array.fromAsync(body())).toString('latin1'),
  }));
}

const everything: CopySource = { kind: 'pattern', path: '', mayUnpack: false };

test('a copy from a context equals a copy from its unpacked files', async () => {
  const pathOf = (...names: string[]) =>
    fc.array(fc.constantFrom(...names), { minLength: 1, maxLength: 3 }).map((parts) => parts.join('/'));
  const name = pathOf('a', 'b', 'c', 'd', '\xe9');
  const mode = fc.constantFrom(0o700, 0o755, 0o775);
  const member = fc.oneof(
    fc.record({ name, mode, content: fc.string() }),
    fc.record({ name, mode, kind: fc.constant('directory' as const) }),
    fc.record({ name, kind: fc.constant('symlink' as const), linkName: pathOf('a', 'b', '..', '/a') }),
  );
  const source = pathOf('a', 'b', '*').map((path): CopySource => ({ ...everything, path }));
  let copied = 0;
  const property = fc.asyncProperty(
    fc.array(member, { maxLength: 6 }),
    fc.oneof(fc.constant(everything), source),
    async (members, from) => {
      const outcome = (isContext: boolean) => copy(members, from, isContext).catch(({ code }) => ({ code }));
      const expected = await outcome(false);
      if (Array.isArray(expected)) copied++;
      expect(await outcome(true)).toEqual(expected);
    },
  );
  await fc.assert(property, { seed: 166, numRuns: 200 });
  expect(copied).toBeGreaterThan(50);
});

test('keeps hard links, large files and the archives that ADD unpacks', async () => {
  const inner = Buffer.concat(await archiveOf([{ name: 'inside', content: 'text' }]).toArray());
  const members: Member[] = [
    { name: 'large', content: '0123456789'.repeat(60_000) },
    { name: 'link', kind: 'hardLink', linkName: 'large' },
    { name: 'inner.tar', content: inner.toString('latin1') },
  ];
  for (const source of [everything, { kind: 'pattern', path: 'inner.tar', mayUnpack: true } as const])
    expect(await copy(members, source, true)).toEqual(await copy(members, source, false));
});

test.each<[Member, string]>([
  [{ name: '../outside' }, 'the build context'],
  [{ name: 'link', kind: 'hardLink', linkName: 'missing' }, 'hard link target missing does not exist'],
])('rejects %j', async (member, message) => {
  await expect(copy([member], everything, true)).rejects.toThrow(message);
});
