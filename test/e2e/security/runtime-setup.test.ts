// runc sets up a container with paths that an image, a volume or `docker cp` can redirect.
import { mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { succeed } from '../../support/command.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';

let fixture: DaemonFixture;
let directory: string;
beforeAll(async () => {
  fixture = await createDaemonFixture('embedded');
  directory = await mkdtemp(join(tmpdir(), 'ruche-runtime-setup-'));
});
afterAll(async () => {
  await fixture?.dispose();
  await rm(directory, { recursive: true, force: true });
});

const docker = (...args: string[]) => fixture.daemon.dockerOk(args);

/** Creates a host directory with a marker, and returns a function that checks that it is unchanged. */
async function hostDirectory(name: string): Promise<{ path: string; expectUnchanged: () => Promise<void> }> {
  const path = join(directory, name);
  await mkdir(path);
  await writeFile(join(path, 'ptmx'), 'marker');
  const expectUnchanged = async () => {
    expect(await readdir(path)).toEqual(['ptmx']);
    expect(await readFile(join(path, 'ptmx'), 'utf8')).toBe('marker');
  };
  return { path, expectUnchanged };
}

/** Imports a copy of busybox with more symlinks, given as a map from their paths to their targets. */
async function importWithLinks(image: string, links: Readonly<Record<string, string>>): Promise<void> {
  const root = join(directory, image);
  await mkdir(root);
  await docker('export', '-o', `${root}.tar`, await docker('create', 'busybox', 'true'));
  await succeed('tar', ['-C', root, '-xf', `${root}.tar`]);
  for (const [path, target] of Object.entries(links)) {
    await rm(join(root, path), { recursive: true, force: true });
    await mkdir(join(root, path, '..'), { recursive: true });
    await symlink(target, join(root, path));
  }
  await succeed('tar', ['-C', root, '-cf', `${root}.tar`, '.']);
  await docker('import', `${root}.tar`, image);
}

test('an image whose /dev is a symlink does not change the host', async () => {
  const host = await hostDirectory('host-of-image');
  await importWithLinks('dev-link', { dev: host.path });
  expect(await docker('run', '--rm', 'dev-link', 'readlink', '/dev/stdout')).toBe('/proc/self/fd/1');
  await host.expectUnchanged();
});

test.each(['proc', 'sys'])('an image whose /%s is a symlink does not start', async (name) => {
  await importWithLinks(`${name}-link`, { [name]: '/tmp' });
  await expect(docker('run', '--rm', `${name}-link`, 'true')).rejects.toThrow('ordinary directory');
});

test('a copy cannot replace /dev of a stopped container with a symlink', async () => {
  const id = await docker('create', 'busybox', 'true');
  await symlink(directory, join(directory, 'dev'));
  await expect(docker('cp', join(directory, 'dev'), `${id}:/`)).rejects.toThrow(/mount/);
});

test.each(['/dev', '/alias'])('a volume at %s cannot redirect the masks of /proc', async (target) => {
  const image = `masks-${target.slice(1)}`;
  await importWithLinks(image, { alias: '/dev' });
  await docker('run', '--rm', '-v', `${image}:/v`, image, 'ln', '-s', '/proc/sys/kernel/domainname', '/v/null');
  await expect(docker('run', '--rm', '-v', `${image}:${target}:nocopy`, image, 'true')).rejects.toThrow(
    'the container runtime uses',
  );
});

test('an image cannot move the terminals out from under a volume at /dev', async () => {
  await importWithLinks('pts-link', { 'dev/pts': '/terminals' });
  await docker('run', '--rm', '-v', 'devices:/v', 'pts-link', 'mknod', '/v/null', 'c', '1', '3');
  const mounts = await docker(
    'run',
    '--rm',
    '--privileged',
    '-v',
    'devices:/dev:nocopy',
    'pts-link',
    'cat',
    '/proc/mounts',
  );
  expect(mounts).toContain(' /dev ');
  expect(mounts).not.toContain('/terminals');
});

test("a container with a volume can still mount the host's /dev and /proc", async () => {
  const mounts = ['-v', 'data:/data', '-v', '/dev:/dev', '-v', '/proc:/host/proc:ro'];
  expect(await docker('run', '--rm', ...mounts, 'busybox', 'ls', '/dev/null')).toBe('/dev/null');
});

test('rejects an image whose /etc/passwd is a FIFO, on which runc would wait forever', async () => {
  const root = join(directory, 'fifo');
  await mkdir(join(root, 'etc'), { recursive: true });
  await succeed('mkfifo', [join(root, 'etc/passwd')]);
  await succeed('tar', ['-C', root, '-cf', `${root}.tar`, '.']);
  await docker('import', `${root}.tar`, 'fifo');
  await expect(docker('create', 'fifo', 'true')).rejects.toThrow('/etc/passwd is not a regular file');
});
