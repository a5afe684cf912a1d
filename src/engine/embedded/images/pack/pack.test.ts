import { chmod, copyFile, mkdir, mkdtemp, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { membersOf } from '../../../../../test/support/engine/embedded/images/archive.ts';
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
  await symlink('pages/index.html', join(folder, 'start'));
});
afterEach(() => rm(directory, { recursive: true }));

async function pack(from: Partial<PackedFiles> = {}, ...changes: string[]): Promise<ArchiveImage> {
  const files = { folder, place: '/', programs: [], searchPath: '', ...from };
  const [image] = await packImages(files, [{ names: ['site:v1', 'me/site'], changes }]);
  if (image === undefined) throw new Error('there is no image');
  return image;
}

/** `name mode` of each member, what a link leads to, and the text of a small file. */
async function listing(layer: ArchiveBlob | undefined): Promise<string[]> {
  const members = layer === undefined ? [] : await membersOf(layer.read());
  return members.map(({ header, body }) =>
    [header.name, header.mode.toString(8), header.linkName, body.slice(0, 10)].join(' ').trim(),
  );
}

describe('a folder becomes a layer', () => {
  test('in which everybody may read what its owner could', async () => {
    const [, layer] = (await pack()).layers;
    expect(await listing(layer)).toEqual([
      'pages/ 755',
      'pages/index.html 644  hello',
      'serve 755  x',
      'start 777 pages/index.html',
    ]);
  });

  test('at the place that it is given, with the directories above', async () => {
    const [, layer] = (await pack({ folder: join(folder, 'pages'), place: '/srv/www/' })).layers;
    expect(await listing(layer)).toEqual(['srv/ 755', 'srv/www/ 755', 'srv/www/index.html 644  hello']);
  });

  test('which is the same for the same files, as the image is', async () => {
    const before = await pack();
    await chmod(join(folder, 'serve'), 0o755);
    expect((await pack()).config.digest).toBe(before.config.digest);
    await utimes(join(folder, 'serve'), 1, 1);
    expect((await pack()).config.digest).not.toBe(before.config.digest);
  });

  test('unless it changes meanwhile', async () => {
    const image = await pack();
    await writeFile(join(folder, 'pages/index.html'), 'HELLO');
    await expect(membersOf(writeArchive([image]))).rejects.toThrow('changed while it was packed');
    await writeFile(join(folder, 'pages/index.html'), 'longer than before');
    await expect(membersOf(writeArchive([image]))).rejects.toThrow('changed while it was packed');
  });

  test('but for what is no folder', async () => {
    await expect(pack({ folder: join(folder, 'none') })).rejects.toThrow('it is not there');
    await expect(pack({ folder: join(folder, 'serve') })).rejects.toThrow('it is a file');
  });
});

test('an image has its names, and is run as instructions say', async () => {
  const { names, config } = await pack({}, 'ENTRYPOINT ["/serve"]', 'EXPOSE 80', 'USER nobody');
  expect(names.map(({ path, tag }) => `${path}:${tag}`)).toEqual(['library/site:v1', 'me/site:latest']);
  const [bytes] = await Array.fromAsync(config.read());
  const { run } = parseImageConfig(bytes ?? Buffer.alloc(0));
  expect(run).toEqual({ Entrypoint: ['/serve'], ExposedPorts: { '80/tcp': {} }, User: 'nobody' });
  await expect(pack({}, 'RUN make')).rejects.toThrow('run is not a valid change command');
});

describe('programs of this machine', () => {
  test('come with the loader and the libraries that they need', async () => {
    const [layer] = (await pack({ programs: ['sh'], searchPath: '/bin' })).layers;
    const found = (await listing(layer)).join('\n');
    expect(found).toMatch(/^bin\/sh 755 {2}\x7fELF/m);
    expect(found).toMatch(/^lib\S*\/libc\.so\.6 /m);
    expect(found).toMatch(/^lib\S*\/ld-linux\S+ /m);
  });

  test('are found wherever they are', async () => {
    const place = join(directory, 'Für alle');
    await mkdir(join(place, 'sh'), { recursive: true });
    await copyFile('/bin/sh', join(place, 'söh'));
    const [layer] = (await pack({ programs: ['sh', 'söh'], searchPath: `${place}:/bin` })).layers;
    const found = (await listing(layer)).map((line) => Buffer.from(line, 'latin1').toString().split(' ')[0]);
    expect(found).toEqual(expect.arrayContaining(['bin/sh', 'bin/söh']));
  });

  test('are refused when they are not there, or scripts', async () => {
    await expect(pack({ programs: ['serve'], searchPath: folder })).rejects.toThrow('serve is a script');
    await expect(pack({ programs: ['none'], searchPath: folder })).rejects.toThrow('there is no program none');
  });

  test('have their libraries beside libc, by the names that they know', () => {
    const output = `
	linux-vdso.so.1 (0x00007f7cb17ee000)
	libown.so.2 => /opt/app/lib/libown.so.2.1 (0x00007f7cb1400000)
	libc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x00007f7cb121e000)
	libgone.so.1 => not found
	/lib64/ld-linux-x86-64.so.2 (0x00007f7cb17f0000)`;
    expect(parseLibraries(output)).toEqual({
      libraries: [
        { path: '/opt/app/lib/libown.so.2.1', place: '/lib/x86_64-linux-gnu/libown.so.2' },
        { path: '/lib/x86_64-linux-gnu/libc.so.6', place: '/lib/x86_64-linux-gnu/libc.so.6' },
        { path: '/lib64/ld-linux-x86-64.so.2', place: '/lib64/ld-linux-x86-64.so.2' },
      ],
      missing: ['libgone.so.1'],
    });
  });
});
