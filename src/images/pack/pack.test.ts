import { chmod, copyFile, mkdir, mkdtemp, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { readMembers } from '../../../test/support/images/archive.ts';
import { parseImageConfig } from '../documents/image-config.ts';
import { type ArchiveBlob, type ArchiveImage, writeArchive } from '../operations/archive-writer.ts';
import { type PackedFiles, packImages } from './pack.ts';
import { parseLibraries } from './programs.ts';

let directory: string;
let folder: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-pack-'));
  folder = join(directory, 'site');
  await mkdir(join(folder, 'pages'), { recursive: true });
  await writeFile(join(folder, 'serve'), 'x', { mode: 0o700 });
  await writeFile(join(folder, 'pages/index.html'), 'hello', { mode: 0o600 });
  // Directories keep their modes, which would otherwise depend on the umask.
  await chmod(join(folder, 'pages'), 0o700);
  await symlink('pages/index.html', join(folder, 'start'));
});
afterEach(() => rm(directory, { recursive: true }));

async function pack(from: Partial<PackedFiles> = {}, ...changes: string[]): Promise<ArchiveImage> {
  const files = { folder, destination: '/', programs: [], searchPath: '', ...from };
  const [image] = await packImages(files, [{ names: ['site:v1', 'me/site'], changes }]);
  if (image === undefined) throw new Error('packImages returned no image');
  return image;
}

/** Describes each entry of a layer by its name, mode, link target and first bytes. */
async function listing(layer: ArchiveBlob | undefined): Promise<string[]> {
  const members = layer === undefined ? [] : await readMembers(layer.read());
  return members.map(({ header, body }) =>
    [header.name, header.mode.toString(8), header.linkName, body.slice(0, 10)].join(' ').trim(),
  );
}

describe('packing a folder', () => {
  test('makes the files world-readable', async () => {
    const [, layer] = (await pack()).layers;
    expect(await listing(layer)).toEqual([
      'pages/ 755',
      'pages/index.html 644  hello',
      'serve 755  x',
      'start 777 pages/index.html',
    ]);
  });

  test('puts the files at the destination and creates its parent directories', async () => {
    const [, layer] = (await pack({ folder: join(folder, 'pages'), destination: '/srv/www/' })).layers;
    expect(await listing(layer)).toEqual(['srv/ 755', 'srv/www/ 755', 'srv/www/index.html 644  hello']);
  });

  test.each([
    ['1777', '1777'],
    ['2775', '2775'],
    ['777', '777'],
    ['2700', '2755'],
  ])('packs a directory of mode %s as %s', async (mode, packed) => {
    await chmod(join(folder, 'pages'), Number.parseInt(mode, 8));
    expect(await listing((await pack()).layers[1])).toContain(`pages/ ${packed}`);
    const { layers } = await pack({ folder: join(folder, 'pages'), destination: '/srv' });
    expect(await listing(layers[1])).toContain(`srv/ ${packed}`);
  });

  test.each(['/', '/tmp', '/tmp/site'])('leaves /tmp writable if a folder with tmp goes to %s', async (destination) => {
    await mkdir(join(folder, 'tmp'), { mode: 0o755 });
    const entries = await listing((await pack({ destination })).layers[1]);
    expect(entries.filter((entry) => entry.startsWith('tmp/ '))).toEqual(['tmp/ 1777']);
  });

  test('produces the same image for the same files', async () => {
    const before = await pack();
    await chmod(join(folder, 'serve'), 0o755);
    expect((await pack()).config.digest).toBe(before.config.digest);
    await utimes(join(folder, 'serve'), 1, 1);
    expect((await pack()).config.digest).not.toBe(before.config.digest);
  });

  test('fails if a file changes during packing', async () => {
    const image = await pack();
    await writeFile(join(folder, 'pages/index.html'), 'HELLO');
    await expect(readMembers(writeArchive([image]))).rejects.toThrow('changed while it was being packed');
    await writeFile(join(folder, 'pages/index.html'), 'longer than before');
    await expect(readMembers(writeArchive([image]))).rejects.toThrow('changed while it was being packed');
  });

  test('rejects a path that is missing or not a directory', async () => {
    await expect(pack({ folder: join(folder, 'none') })).rejects.toThrow('it does not exist');
    await expect(pack({ folder: join(folder, 'serve') })).rejects.toThrow('it is not a directory');
  });
});

test('applies the names and Dockerfile instructions to the image', async () => {
  const { names, config } = await pack({}, 'ENTRYPOINT ["/serve"]', 'EXPOSE 80', 'USER nobody');
  expect(names.map(({ path, tag }) => `${path}:${tag}`)).toEqual(['library/site:v1', 'me/site:latest']);
  const [bytes] = await Array.fromAsync(config.read());
  const { run } = parseImageConfig(bytes ?? Buffer.alloc(0));
  expect(run).toEqual({ Entrypoint: ['/serve'], ExposedPorts: { '80/tcp': {} }, User: 'nobody' });
  await expect(pack({}, 'RUN make')).rejects.toThrow('run is not a valid change command');
});

describe('host executables', () => {
  test('are packed with their dynamic loader and libraries', async () => {
    const [layer] = (await pack({ programs: ['sh'], searchPath: '/bin' })).layers;
    const found = (await listing(layer)).join('\n');
    expect(found).toMatch(/^bin\/sh 755 {2}\x7fELF/m);
    expect(found).toMatch(/^lib\S*\/libc\.so\.6 /m);
    expect(found).toMatch(/^lib\S*\/ld-linux\S+ /m);
  });

  test('are found in paths with spaces and non-ASCII characters', async () => {
    const binDirectory = join(directory, 'Für alle');
    await mkdir(join(binDirectory, 'sh'), { recursive: true });
    await copyFile('/bin/sh', join(binDirectory, 'söh'));
    const [layer] = (await pack({ programs: ['sh', 'söh'], searchPath: `${binDirectory}:/bin` })).layers;
    const found = (await listing(layer)).map((line) => Buffer.from(line, 'latin1').toString().split(' ')[0]);
    expect(found).toEqual(expect.arrayContaining(['bin/sh', 'bin/söh']));
  });

  test('are rejected if they are missing or are scripts', async () => {
    await expect(pack({ programs: ['serve'], searchPath: folder })).rejects.toThrow('serve is a script');
    await expect(pack({ programs: ['none'], searchPath: folder })).rejects.toThrow('program none was not found');
  });

  test('have their libraries placed next to libc under their sonames', () => {
    const output = `
	linux-vdso.so.1 (0x00007f7cb17ee000)
	libown.so.2 => /opt/app/lib/libown.so.2.1 (0x00007f7cb1400000)
	libc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x00007f7cb121e000)
	libgone.so.1 => not found
	/lib64/ld-linux-x86-64.so.2 (0x00007f7cb17f0000)`;
    expect(parseLibraries(output)).toEqual({
      libraries: [
        { path: '/opt/app/lib/libown.so.2.1', destination: '/lib/x86_64-linux-gnu/libown.so.2' },
        { path: '/lib/x86_64-linux-gnu/libc.so.6', destination: '/lib/x86_64-linux-gnu/libc.so.6' },
        { path: '/lib64/ld-linux-x86-64.so.2', destination: '/lib64/ld-linux-x86-64.so.2' },
      ],
      missing: ['libgone.so.1'],
    });
  });
});
