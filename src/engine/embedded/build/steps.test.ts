// The flags of COPY that Docker 26 lacks. The expected results follow the text of the Dockerfile reference.
import { chmod, mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parseDockerfile } from '../../../images/index.ts';
import { readTar, type TarHeader } from '../../../images/tar/index.ts';
import { writeCopyLayer } from '../archive/helper/copy-layer.ts';
import { FileTree } from '../archive/helper/file-tree.ts';
import { parseCopy } from './steps.ts';

let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-copy-'));
  await mkdir(join(directory, 'image'));
  for (const name of [
    'one.txt',
    'one.md',
    'one.js',
    'app/a.txt',
    'app/lib/b.txt',
    'app/lib/c.js',
    'app/src/d.js',
    'web/a.txt',
  ]) {
    const path = join(directory, 'context', name);
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, name, { mode: 0o600 });
  }
  await chmod(join(directory, 'context/web'), 0o710);
  await symlink(directory, join(directory, 'context/outside'));
});
afterAll(() => rm(directory, { recursive: true }));

async function copy(args: string): Promise<TarHeader[]> {
  const instruction = parseDockerfile(`COPY ${args} /`)[0] ?? expect.unreachable();
  const {
    sources,
    destination,
    excludes = [],
    mode,
  } = parseCopy(instruction, { ...instruction, config: {}, variables: new Map() });
  const from = { name: 'the context', root: join(directory, 'context') };
  const operation = {
    kind: 'copy',
    from,
    sources: sources.filter((each) => 'path' in each),
    destination,
    excludes,
    mode,
  } as const;
  const chunks: Buffer[] = [];
  await writeCopyLayer(new FileTree(join(directory, 'image')), operation, (bytes) => chunks.push(bytes));
  return Array.fromAsync(readTar(Readable.from(chunks)), ({ header }) => header);
}

test.each([
  ['--exclude=*.txt one*', 'one.js one.md'],
  ['--exclude=*.txt --exclude=*.md one*', 'one.js'],
  ['--exclude=*.txt --exclude=src app', 'lib/ lib/b.txt lib/c.js'],
  ['--exclude=**/*.js app', 'a.txt lib/ lib/b.txt src/'],
  ['--exclude=* --exclude=!*/c.js app', 'lib/ lib/c.js'],
  ['--parents ./app/a.txt web/a.txt', 'app/ app/a.txt web/ web/a.txt'],
  ['--parents=false web/a.txt', 'a.txt'],
  ['--parents app/src/', 'app/ app/src/ app/src/d.js'],
  ['--parents ./app/./lib/*.txt', 'lib/ lib/b.txt'],
  ['--parents app/**/*.txt', 'app/ app/a.txt app/lib/ app/lib/b.txt'],
  ['--parents */a.txt missing/*', 'app/ app/a.txt web/ web/a.txt'],
  ['--parents --exclude=app/lib **/*.js', 'app/ app/src/ app/src/d.js one.js'],
  ['--parents outside/* ../image*', ''],
])('COPY %s adds %j', async (args, names) => {
  expect((await copy(args)).map(({ name }) => name).join(' ')).toBe(names);
});

test('keeps the modes of the parents, and applies a symbolic mode to each file', async () => {
  expect((await copy('--parents --chmod=o+rX web/a.txt')).map(({ mode }) => mode)).toEqual([0o715, 0o604]);
});

test.each(['app/missing', 'outside/./image'])(
  '--parents requires the source %s, which has no wildcards',
  async (source) => {
    await expect(copy(`--parents ${source}`)).rejects.toThrow('file not found in the context');
  },
);
