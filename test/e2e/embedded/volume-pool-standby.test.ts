/** The streams between two real pools, without daemons. The tests build on each other. */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { resultOf } from '../../../src/volumes/index.ts';
import { hasChangedSince, runTool } from '../../../src/volumes/pool/btrfs.ts';
import { DESCRIBE_VOLUME, FILL_VOLUME, requiresBtrfs } from '../../support/backups.ts';
import { encodeCommand, encodeStream, type StreamCommand } from '../../support/btrfs-stream.ts';
import { createPoolNode, type PoolNode, volume } from '../../support/pool-node.ts';

const MIB = 1024 ** 2;
const never = new AbortController().signal;
const END: StreamCommand = ['end', {}];
const shell = (script: string, directory: string) => runTool('sh', ['-ec', script, 'sh', directory, '/etc']);

async function uuidOf(subvolume: string): Promise<Buffer> {
  const [, uuid = ''] = /^\s+UUID:\s+(\S+)/m.exec(await runTool('btrfs', ['subvolume', 'show', subvolume])) ?? [];
  return Buffer.from(uuid.replaceAll('-', ''), 'hex');
}

describe("the streams of a standby's pool", requiresBtrfs, () => {
  const cleanup = new AsyncDisposableStack();
  let a: PoolNode;
  let b: typeof a;
  let live: string;
  const describeCopy = (node: typeof a, id: string) => shell(DESCRIBE_VOLUME, join(node.pathOf(id), 'data'));

  beforeAll(async () => {
    a = await createPoolNode(cleanup);
    b = await createPoolNode(cleanup);
    live = await a.pool.createSubvolume();
    await mkdir(join(live, 'data'));
    await shell(FILL_VOLUME, join(live, 'data'));
  });
  afterAll(() => cleanup.disposeAsync());

  test('a full stream keeps everything, and an incremental one costs what has changed', async () => {
    await a.take('s1', live);
    await b.receive('s1', await a.send('s1'));
    expect(await describeCopy(b, 's1')).toBe(await describeCopy(a, 's1'));
    await b.commit('s1', 0);
    await a.pool.flush();
    expect(await hasChangedSince(live, a.pathOf('s1'))).toBe(false);

    await shell('cd "$1"; echo changed >> dir/file; cp --reflink random copy', join(live, 'data'));
    await a.pool.flush();
    expect(await hasChangedSince(live, a.pathOf('s1'))).toBe(true);
    await a.take('s2', live);
    const stream = await a.send('s2', 's1');
    expect(stream.length).toBeLessThan(100_000);
    for (const missingBytes of [10, 100])
      await expect(b.receive('s2', stream.subarray(0, -missingBytes), 's1')).rejects.toThrow(
        'receiving the snapshot failed',
      );
    await b.receive('s2', stream, 's1');
    expect(await describeCopy(b, 's2')).toBe(await describeCopy(a, 's2'));
    await b.commit('s2', 1);
    await b.pool.maintain();
    expect([b.pool.snapshots.list().map(({ id }) => id), await b.incoming()]).toEqual([['s2'], []]);
  });

  test('a clone of the copy is sent back without a full stream', async () => {
    const promoted = await b.pool.createSubvolume(b.pathOf('s2'));
    await writeFile(join(promoted, 'data/note'), 'promoted');
    await b.take('s3', promoted);
    const stream = await b.send('s3', 's2');
    expect(stream.length).toBeLessThan(10_000);
    await a.receive('s3', stream, 's2');
    expect(await describeCopy(a, 's3')).toBe(await describeCopy(b, 's3'));
  });

  test('a range that is cloned from the parent is sent back intact, or its stream is rejected and a full one works', async () => {
    const promoted = await b.pool.createSubvolume(b.pathOf('s2'));
    await shell('cd "$1"; cp --reflink random clone', join(promoted, 'data'));
    await b.take('s4', promoted);
    const stream = await b.send('s4', 's2');
    expect(stream.length).toBeLessThan(10_000);
    // btrfs-progs 6.2 finds the source of a clone only among received subvolumes, and this node has the original.
    await a.receive('s4', stream, 's2').catch(async (error: unknown) => {
      expect(String(error)).toContain('did not find source subvol');
      await a.receive('s4', await b.send('s4'));
    });
    expect(await describeCopy(a, 's4')).toBe(await describeCopy(b, 's4'));
  });

  test('a flush keeps failing after a failed commit, which makes a changed volume look unchanged', async () => {
    await using own = new AsyncDisposableStack();
    const { pool, stateDirectory, take } = await createPoolNode(own);
    const subvolume = await pool.createSubvolume();
    await take('s1', subvolume);
    await writeFile(join(subvolume, 'order'), 'acknowledged');
    // The loop device reports an I/O error for each write to an immutable file.
    await runTool('chattr', ['+i', join(stateDirectory, 'pool.img')]);
    await expect(pool.flush()).rejects.toThrow();
    await expect(pool.flush()).rejects.toThrow('cannot be written to');
  });

  describe('a crafted stream', () => {
    const start = (id: string): StreamCommand[] => [
      ['subvol', { path: id, uuid: randomBytes(16), ctransid: 1 }],
      ['mkdir', { path: 'data', ino: 257 }],
    ];
    const create = (path: string): StreamCommand => ['mkfile', { path, ino: 258 }];
    const overwrite = (path: string): StreamCommand => ['write', { path, offset: 0, data: 'attack' }];
    const symlink = (path: string, pathLink: string): StreamCommand => ['symlink', { path, ino: 259, pathLink }];
    const receive = (...commands: StreamCommand[]) => b.receive('sx', encodeStream([...commands, END]), 's2');
    let neighbor: string;

    beforeAll(async () => {
      neighbor = await b.pool.createSubvolume();
      await writeFile(join(neighbor, 'secret'), 'marker'.padEnd(8192));
      await b.take('sother', neighbor, { ...volume, name: 'other', recordId: 'other' });
    });

    test('is accepted if it is harmless', async () => {
      await b.receive('sgood', encodeStream([...start('sgood'), create('data/file'), overwrite('data/file'), END]));
      expect(await readFile(join(b.pathOf('sgood'), 'data/file'), 'utf8')).toBe('attack');
    });

    test('reaches no device', async () => {
      const image = join(b.root, 'device');
      await writeFile(image, 'marker'.padEnd(MIB));
      const device = (await runTool('losetup', ['--find', '--show', image])).trim();
      try {
        const node: StreamCommand = [
          'mknod',
          { path: 'disk', ino: 260, mode: 0o60600, rdev: (await stat(device)).rdev },
        ];
        await expect(receive(...start('sx'), node, overwrite('disk'))).rejects.toThrow(/disk: Permission denied/);
        await expect(receive(...start('sx'), overwrite(`../../..${device}`))).rejects.toThrow('No such file');
        expect(await readFile(device, 'latin1')).toMatch(/^marker/);
      } finally {
        await runTool('losetup', ['--detach', device]);
      }
    });

    test('reaches no live volume, no file of the host and no memory', async () => {
      const secret = join(neighbor, 'secret');
      const inPool = secret.slice(secret.lastIndexOf('/ruche/'));
      for (const commands of [
        [overwrite(`../../../..${inPool.replace('/ruche', '')}`)],
        [overwrite(`../..${inPool}`)],
        [symlink('link', secret), overwrite('link')],
        [symlink('link', `/proc/1/root${secret}`), overwrite('link')],
        [['link', { path: 'data/stolen', pathLink: `../..${inPool}` }] as const],
      ])
        await expect(receive(...start('sx'), ...commands)).rejects.toThrow('No such file');
      for (const path of ['../../planted', '../../../planted'])
        await expect(receive(...start('sx'), create(path))).rejects.toThrow('Read-only file system');
      expect(await readFile(secret, 'utf8')).toMatch(/^marker/);
    });

    test("copies no other service's snapshot or volume", async () => {
      const receivedUuid = randomBytes(16);
      const request = {
        volume: { ...volume, name: 'other', recordId: 'other' },
        id: 'scopy',
        takenAt: 1,
        sizeBytes: 0,
      };
      const header: StreamCommand = ['subvol', { path: 'scopy', uuid: receivedUuid, ctransid: 1 }];
      const stream = encodeStream([header, ...start('scopy').slice(1), create('secret'), overwrite('secret'), END]);
      await resultOf(b.host.run({ operation: 'standby-receive', ...request }, Readable.from(stream), never));

      for (const cloneUuid of [receivedUuid, await uuidOf(b.pathOf('sother')), await uuidOf(neighbor)]) {
        const snapshot: StreamCommand = [
          'snapshot',
          { path: 'sx', uuid: randomBytes(16), ctransid: 1, cloneUuid, cloneCtransid: 1 },
        ];
        // This is the program's message for a parent that it has looked up, but whose path does not exist.
        await expect(receive(snapshot)).rejects.toThrow('try to remount this btrfs filesystem');
      }
      const source = { cloneUuid: receivedUuid, cloneCtransid: 1, clonePath: 'secret', cloneOffset: 0, cloneLength: 6 };
      const clone: StreamCommand = ['clone', { path: 'data/file', offset: 0, ...source }];
      await expect(receive(...start('sx'), create('data/file'), clone)).rejects.toThrow(
        /cannot open ruche.*No such file/,
      );
      await expect(b.receive('sx', encodeStream([END]), 'sother')).rejects.toThrow('sother no longer exists');
      await expect(b.receive('sother', encodeStream([...start('sother'), END]))).rejects.toThrow('cannot be the name');
    });

    test('cannot change the complete copy', async () => {
      const parent = '../../ruche/snapshots/data/s2';
      const attacks: StreamCommand[] = [
        overwrite(`${parent}/data/random`),
        ['unlink', { path: `${parent}/data/random` }],
        ['rename', { path: parent, pathTo: `${parent}x` }],
      ];
      for (const attack of attacks)
        await expect(receive(...start('sx'), attack)).rejects.toThrow('Read-only file system');
      expect(await describeCopy(b, 's2')).toBe(await describeCopy(a, 's2'));
    });

    test('plants no link that the daemon or a container would follow', async () => {
      const [subvolume = END] = start('sx');
      await expect(receive(subvolume, symlink('data', '/'))).rejects.toThrow('does not contain a volume');
      await expect(receive(...start('sx'), symlink('project-files', '/etc/shadow'))).rejects.toThrow(
        'does not contain a volume',
      );
      await expect(receive(...start('sy'), symlink('../sx', neighbor))).rejects.toThrow(
        'exactly the announced snapshot',
      );
    });

    test('cannot fill the pool', async () => {
      await expect(b.receive('sx', encodeStream([END]), undefined, 1024 * MIB)).rejects.toThrow('cannot spare');
      // Each command writes to the same place, so only the limit on the stream's size can end it.
      const chunk = encodeCommand(['write', { path: 'data/file', offset: 0, data: Buffer.alloc(48_000) }]);
      async function* endless() {
        yield encodeStream([...start('sx'), create('data/file')]);
        for (;;) yield chunk;
      }
      await expect(b.receive('sx', endless())).rejects.toThrow(/can spare|cannot spare/);
    });

    test('leaves nothing behind', async () => {
      await b.pool.maintain();
      expect([b.pool.problem, await b.incoming()]).toEqual([undefined, []]);
      expect(existsSync(join(neighbor, 'secret'))).toBe(true);
      expect(
        b.pool.snapshots
          .list()
          .map(({ id }) => id)
          .sort(),
      ).toEqual(['s2', 's3', 's4', 'scopy', 'sgood', 'sother']);
    });
  });
});
