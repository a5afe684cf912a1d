import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { succeed } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { type Bed, type EngineKind, makeBed } from '../../support/engines.ts';

describe('docker cp on the embedded engine', () => testCopy('embedded'));
describe('docker cp on the docker engine', requiresDockerd, () => testCopy('docker'));

function testCopy(kind: EngineKind): void {
  let bed: Bed;
  let daemon: Daemon;
  let directory: string;
  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-copy-'));
    await mkdir(at('tree/sub'), { recursive: true });
    await writeFile(at('tree/a'), 'one', { mode: 0o640 });
    await writeFile(at('tree/sub/b'), 'x'.repeat(300_000));
    bed = await makeBed(kind);
    ({ daemon } = bed);
  });
  afterEach(() => daemon.clean());
  afterAll(async () => {
    await bed?.dispose();
    await rm(directory, { recursive: true });
  });

  const at = (name: string) => join(directory, name);
  const ok = (...args: string[]) => daemon.dockerOk(args);
  const fails = async (...args: string[]) => (await daemon.docker(args)).stderr;
  const sleeps = (name: string, ...flags: string[]) =>
    ok('run', '-d', '--name', name, ...flags, 'busybox', 'sleep', '999');
  const inside = (name: string, script: string) => ok('exec', name, 'sh', '-c', script);
  const names = async (path: string) =>
    (await succeed('sh', ['-c', `docker -H unix://${daemon.socket} cp ${path} - | tar -t`])).split('\n').sort();

  test('a file that is mounted is not replaced, by whatever way it is named', async () => {
    await sleeps('mounts', '-v', `${at('tree/a')}:/conf/a:ro`);
    await inside('mounts', 'ln -s conf /link');
    for (const path of ['/conf/a', '/link/a', '/etc/hosts'])
      expect(await fails('cp', at('tree/sub/b'), `mounts:${path}`)).toContain('device or resource busy');
    expect(await inside('mounts', 'cat /conf/a')).toBe('one');
  });

  test('files and directories go into a running container and come out again as they were', async () => {
    await sleeps('runs', '-v', '/data');
    await ok('cp', at('tree'), 'runs:/copied');
    expect(await inside('runs', 'cat /copied/a; wc -c </copied/sub/b; stat -c %a /copied/a')).toBe('one300000\n640');
    await ok('cp', at('tree/a'), 'runs:/data/');
    expect(await inside('runs', 'cat /data/a')).toBe('one');
    await inside('runs', 'ln -s /copied /link; ln /copied/a /copied/second; ln -s ../copied /copied/sub/up');
    await ok('cp', 'runs:/copied', at('back'));
    expect(await readFile(at('back/second'), 'utf8')).toBe('one');
    expect(await readdir(at('back/sub'))).toEqual(['b', 'up']);
    expect(await names('runs:/link')).toEqual(['link']);
    expect(await names('runs:/link/')).toEqual(
      ['a', 'second', 'sub/', 'sub/b', 'sub/up']
        .map((name) => `link/${name}`)
        .concat('link/')
        .sort(),
    );
    expect(await names('runs:/copied/sub/.')).toEqual(['./', './b', './up']);
    expect(await names('runs:/data')).toEqual(['data/', 'data/a']);
    const all = await names('runs:/');
    expect(all).toEqual(expect.arrayContaining(['/bin/busybox', '/copied/a', '/proc/', '/sys/']));
    expect(all.filter((name) => /^\/(proc|sys)\/./.test(name))).toEqual([]);
  });

  test('a container that never ran, and one that has ended, have their files and volumes too', async () => {
    await ok('create', '--name', 'idle', '-v', 'kept:/deep/down', 'busybox', 'cat', '/deep/down/a', '/etc/b');
    await ok('cp', at('tree/a'), 'idle:/deep/down/');
    await ok('cp', at('tree/a'), 'idle:/etc/b');
    expect(await ok('start', '-a', 'idle')).toBe('oneone');
    expect(await names('idle:/deep')).toEqual(['deep/', 'deep/down/', 'deep/down/a']);
    await ok('cp', 'idle:/etc/hosts', at('hosts'));
    expect(await readFile(at('hosts'), 'utf8')).toContain('localhost');
    await ok('rm', 'idle');
    expect(await ok('run', '--rm', '-v', 'kept:/there', 'busybox', 'ls', '/there')).toBe('a');
  });

  // A Docker Engine has its own answer to this, by its version.
  if (kind === 'embedded')
    test('a container whose mounted directory is gone gives its other files', async () => {
      await mkdir(at('lost'));
      await ok('create', '--name', 'left', '-v', `${at('lost')}:/lost`, 'busybox');
      await rm(at('lost'), { recursive: true });
      expect(await names('left:/bin/busybox')).toEqual(['busybox']);
    });

  test('docker export gives the files of the container without its volumes, whether it runs or not', async () => {
    await sleeps('given', '-v', '/data');
    await inside('given', 'echo x >/own; echo x >/data/not');
    const exported = async () =>
      (await succeed('sh', ['-c', `docker -H unix://${daemon.socket} export given | tar -t`])).split('\n');
    const files = await exported();
    expect(files).toEqual(expect.arrayContaining(['bin/busybox', 'own', 'data/', 'proc/']));
    expect(files).not.toContain('data/not');
    await ok('stop', '-t', '0', 'given');
    expect(await exported()).toEqual(files);
  });

  test("links of the container lead to its own files and never to the machine's", async () => {
    await sleeps('links');
    await inside('links', `mkdir -p /own ${directory}; ln -s ${directory} /own/out; ln -s /own/out /own/further`);
    await ok('cp', at('tree/a'), 'links:/own/further/stays');
    expect(await inside('links', `cat ${directory}/stays`)).toBe('one');
    expect(await readdir(directory)).not.toContain('stays');
    expect(await fails('cp', 'links:/own/out/tree', at('taken'))).toContain('Could not find the file');
  });

  test('what can not be copied is refused with the reason', async () => {
    await sleeps('fixed', '--read-only', '-v', 'fixed:/data:ro', '-v', '/free');
    expect(await fails('cp', at('tree/a'), 'fixed:/')).toContain('container rootfs is marked read-only');
    expect(await fails('cp', at('tree/a'), 'fixed:/data')).toContain('mounted volume is marked read-only');
    await ok('cp', at('tree/a'), 'fixed:/free');
    expect(await fails('cp', 'fixed:/nothing', at('n'))).toContain(
      'Could not find the file /nothing in container fixed',
    );
    expect(await fails('cp', at('tree'), 'fixed:/free/a')).toContain('cannot copy directory');
    await inside('fixed', 'mkdir /free/tree /free/tree/a');
    expect(await fails('cp', at('tree'), 'fixed:/free')).toContain('cannot overwrite directory');
  });
}
