/** The steps of volume operations on volumes in the pool, with the real engine and without a cluster. */
import { existsSync } from 'node:fs';
import { readdir, readFile, rename, rm, rmdir, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { StepInput } from '../../../src/control/index.ts';
import type { EmbeddedEngine } from '../../../src/engine/embedded/index.ts';
import { keptVolumeName, type NodeId, type VolumeReference } from '../../../src/model/index.ts';
import { Store } from '../../../src/store/index.ts';
import {
  embeddedVolumeEngine,
  isSnapshotRequest,
  ProjectVolumes,
  removePooledData,
  resultOf,
  SnapshotHost,
  VolumeHost,
  VolumePool,
  VolumeTransport,
} from '../../../src/volumes/index.ts';
import { type MoveRunnerOptions, moveRunner } from '../../../src/volumes/move-runner.ts';
import { isPooled } from '../../../src/volumes/pool/pooled-data.ts';
import type { VolumeRequest } from '../../../src/volumes/transport/operations.ts';
import { DESCRIBE_VOLUME, FILL_VOLUME } from '../../support/backups.ts';
import { succeed } from '../../support/command.ts';
import {
  systemClock as clock,
  createDirectories,
  type EngineDirectories,
  openEngine,
  removeDirectories,
  runShell,
  systemRandom,
} from '../../support/embedded.ts';
import { skipUnless } from '../../support/skip.ts';

const NODE = 'node' as NodeId;
const never = new AbortController().signal;
const ignore = () => undefined;
const log = { debug: ignore, info: ignore, warn: ignore, error: ignore };
const plain = (Name: string): VolumeReference => ({ Name, Labels: {} });
const pooled = (Name: string): VolumeReference => ({ ...plain(Name), IsPooled: true });
const expected = (Name: string) =>
  ({ ID: Name, Name, Generation: 1, State: 'new', IsRequired: true, IsPooled: true }) as const;

describe('a volume in the pool', skipUnless(existsSync('/usr/bin/btrfs'), 'btrfs-progs is not installed'), () => {
  let directories: EngineDirectories;
  let pool: VolumePool;
  let engine: EmbeddedEngine;
  let host: VolumeHost;
  let snapshots: SnapshotHost;
  const transport = new VolumeTransport({
    clock,
    selfId: () => NODE,
    runLocally: (request, input, signal) =>
      isSnapshotRequest(request)
        ? snapshots.run(request, input, signal)
        : host.run(request as VolumeRequest, input, signal),
    findNode: ignore,
    openTunnel: () => expect.unreachable(),
  });

  beforeAll(async () => {
    directories = createDirectories();
    const configuration = {
      stateDirectory: directories.root,
      volumePool: '',
      diskPressurePercent: 0,
      diskPressureBytes: 0,
    };
    pool = await VolumePool.open({ configuration, clock, random: systemRandom, log, headroomBytes: 128 * 1024 ** 2 });
    engine = await openEngine(directories, undefined, {
      removeLinkedData: (path) => removePooledData(pool, path),
    });
    const engines = { engine, volumes: embeddedVolumeEngine(engine), pool };
    const limits = { clock, thresholds: configuration, pool };
    host = await VolumeHost.open(engines, directories.root, limits, { random: systemRandom, log });
    const stateDirectory = join(directories.root, 'project-files');
    const projects = new ProjectVolumes({
      engines,
      limits,
      log,
      stateDirectory,
      openImage: () => expect.unreachable(),
    });
    snapshots = new SnapshotHost({ engines, host, projects, clock, random: systemRandom });
  });
  afterAll(async () => {
    await engine.close();
    await pool.close();
    await unmount();
    removeDirectories(directories);
  });

  const unmount = () => succeed('umount', [join(directories.root, 'pool')]);
  const pathOf = (name: string) => engine.volumes.dataPath(name);
  const noteOf = (name: string) => readFile(join(pathOf(name), 'note'), 'utf8');
  const subvolumes = () => readdir(join(directories.root, 'pool/ruche/volumes'));
  const runWith = (Source: string, command: string) =>
    runShell(engine, command, { HostConfig: { Mounts: [{ Type: 'volume', Source, Target: '/data' }] } });
  const swap = (operationId: string, volume: VolumeReference, receipt = '') =>
    transport.swap(NODE, { operationId, volumes: [{ volume, receipt }] }, never);

  async function create({ Name, IsPooled }: VolumeReference, note?: string): Promise<void> {
    if (IsPooled) await host.checkForTask(expected(Name), never);
    await embeddedVolumeEngine(engine).create(Name, {});
    if (note !== undefined) await writeFile(join(pathOf(Name), 'note'), note);
  }

  async function trashedId(name: string): Promise<string> {
    const copies = await transport.listSnapshots(NODE, never);
    return copies.find(({ volume, reason }) => volume === name && reason === 'removed')?.id ?? expect.unreachable();
  }

  async function convert(ID: string, Volume: VolumeReference): Promise<void> {
    const manager = () => ({ view: () => new Store(), update: async () => undefined });
    const runner = moveRunner({ clock, transport, manager: manager as unknown as MoveRunnerOptions['manager'] });
    const Target = { NodeID: NODE, Hostname: NODE };
    const Spec = {
      Source: { Kind: 'conversion' },
      Target,
      Volumes: [{ Volume }],
      HeldSlots: [],
      MovedSlots: [],
    } as const;
    const input: StepInput = { ID, Spec, TotalBytes: 0, Receipts: [], KeptVolumes: [], ContainerID: '' };
    await runner.copy(input, never);
    const finished = await runner.finish(input, never);
    expect(await swap(ID, Volume, finished?.Receipts?.[0])).toEqual({ keptVolumes: [keptVolumeName(Volume.Name, ID)] });
  }

  test('is filled from the image, hides the top of its subvolume, and frees that when it is purged', async () => {
    await host.checkForTask(expected('fresh'), never);
    const { stdout } = await runWith('fresh', 'cat /data/seed; stat -f -c %t /data; stat -c %i /data');
    const [seed, fileSystemType, inode] = stdout.split('\n');
    expect([seed, fileSystemType]).toEqual(['from the image', '9123683e']);
    expect(Number(inode)).toBeGreaterThan(256);
    expect(await transport.list(NODE, true, never)).toMatchObject([{ Name: 'fresh', SizeBytes: 20 }]);
    expect(await transport.check(NODE, [expected('fresh')], never)).toEqual([{ isPooled: true }]);
    await transport.forget(NODE, plain('fresh'), true, never);
    expect([await transport.list(NODE, false, never), (await subvolumes()).length]).toEqual([[], 1]);
    expect(await transport.purgeCopies(NODE, [await trashedId('fresh')], never)).toEqual([]);
    expect(await subvolumes()).toEqual([]);
  });

  test('is converted from a plain volume and back, with every attribute', async () => {
    const shell = (script: string) => succeed('sh', ['-ec', script, 'sh', pathOf('files'), '/nowhere']);
    // btrfs does not count the links to a directory.
    const describeFiles = async () => (await shell(DESCRIBE_VOLUME)).replaceAll(/( d \d+ \S+) \d+/g, '$1');
    await create(plain('files'));
    await shell(FILL_VOLUME);
    const before = await describeFiles();
    await convert('in', pooled('files'));
    expect([await isPooled(pathOf('files')), await describeFiles()]).toEqual([true, before]);
    await convert('out', plain('files'));
    expect([await isPooled(pathOf('files')), await describeFiles()]).toEqual([false, before]);
  });

  test('is restored from its archive, unless the space is missing', async () => {
    const staging = { operationId: 'op', volume: pooled('saved') };
    await create(staging.volume, 'first');
    const archive = await Array.fromAsync(transport.read(NODE, staging.volume, never));
    await writeFile(join(pathOf('saved'), 'note'), 'second');
    await expect(transport.stage(NODE, staging, 2 ** 50, Readable.from(archive), never)).rejects.toThrow(
      'cannot spare',
    );
    await transport.stage(NODE, staging, 1, Readable.from(archive), never);
    await swap('op', staging.volume, await transport.verify(NODE, staging, Readable.from(archive), never));
    expect([await noteOf('saved'), await noteOf(keptVolumeName('saved', 'op'))]).toEqual(['first', 'second']);
    expect(await isPooled(pathOf('saved'))).toBe(true);
  });

  test.each([1, 2, 3])('completes a swap that ended after step %i, and can revert it', async (count) => {
    const name = `crash${count}`;
    const [volume, kept] = [pooled(name), keptVolumeName(name, 'op')];
    await create(volume, 'old');
    const before = await subvolumes();
    const receipt = await transport.stageEmpty(NODE, { operationId: 'op', volume }, 0, never);
    await create(plain(kept));
    const steps = [
      () => rmdir(pathOf(kept)),
      () => rename(pathOf(name), pathOf(kept)),
      () => rename(pathOf(`${name}-staged-op`), pathOf(name)),
    ];
    for (const step of steps.slice(0, count)) await step();
    expect(await swap('op', volume, receipt)).toEqual({ keptVolumes: [kept] });
    expect(await readdir(pathOf(name))).toEqual([]);
    await transport.revert(NODE, { operationId: 'op', volumes: [volume], keptVolumes: [kept] }, never);
    expect([await noteOf(name), await subvolumes()]).toEqual(['old', before]);
  });

  function take(...names: string[]) {
    const volumes = names.map((name) => ({ volume: plain(name), recordId: name, hasUntracked: false }));
    return snapshots.take({ volumes, retentionMs: 3_600_000 }, 'automatic', never);
  }
  const takeOne = async (name: string) => (await take(name))[0] ?? expect.unreachable();
  const historyOf = (name: string) => pool.snapshots.list().filter(({ volume }) => volume === name);

  test('has snapshots of the same instant as the other volumes of its writer, whose commands still succeed', async () => {
    const names = ['left', 'right'];
    for (const name of names) await create(pooled(name), '');
    const Mounts = names.map((Source) => ({ Type: 'volume' as const, Source, Target: `/${Source}` }));
    const script = 'until [ -e /left/stop ]; do echo >> /left/note; echo >> /right/note; done';
    const writing = runShell(engine, script, { HostConfig: { Mounts } });
    await expect.poll(() => noteOf('right')).not.toBe('');
    const volumes = embeddedVolumeEngine(engine);
    const [writer = expect.unreachable()] = await volumes.containersOf('left');
    try {
      for (let round = 0; round < 8; round++) {
        const [left = 0, right = 0] = await Array.fromAsync(
          await take(...names),
          async (snapshot) => (await stat(join(pool.snapshots.pathOf(snapshot), 'data/note'))).size,
        );
        expect(right).toBeGreaterThan(0);
        expect([0, 1]).toContain(left - right);
      }
      const startCommand = async () => ({ exitCode: resultOf(volumes.exec(writer.Id, { Cmd: ['true'] }, never)) });
      expect(await (await host.whilePaused(names, startCommand, never)).exitCode).toBe(0);
    } finally {
      await writeFile(join(pathOf('left'), 'stop'), '');
      await writing;
    }
  });

  test('keeps its last snapshot while it is unchanged, and notices an overwrite that is not synced', async () => {
    await create(pooled('idle'), 'a'.repeat(65_536));
    const first = await takeOne('idle');
    await noteOf('idle');
    const renewed = await takeOne('idle');
    expect(renewed.id).toBe(first.id);
    expect(renewed.expiresAt).toBeGreaterThan(first.expiresAt);
    await writeFile(join(pathOf('idle'), 'note'), 'b', { flag: 'r+' });
    expect((await takeOne('idle')).id).not.toBe(first.id);
  });

  test('is replaced by a clone of its snapshot, although that has the same inodes', async () => {
    const volume = pooled('cloned');
    await create(volume, 'first');
    const { id } = await takeOne('cloned');
    await writeFile(join(pathOf('cloned'), 'note'), 'second');
    await swap('op', volume, await transport.cloneSnapshot(NODE, id, { operationId: 'op', volume }, never));
    expect([await noteOf('cloned'), await noteOf(keptVolumeName('cloned', 'op'))]).toEqual(['first', 'second']);
  });

  test('keeps its history when the engine removes it', async () => {
    await create(pooled('former'), 'first');
    await takeOne('former');
    await engine.volumes.remove('former', { force: false });
    expect(historyOf('former')).toHaveLength(1);
  });

  test.each([pooled('was-pooled'), plain('was-plain')])(
    'is restored from the trash, which has the volume $Name',
    async (removed) => {
      await create(removed, 'removed');
      await transport.forget(NODE, removed, true, never);
      const volume = pooled(removed.Name);
      const id = await trashedId(volume.Name);
      await swap('op', volume, await transport.cloneSnapshot(NODE, id, { operationId: 'op', volume }, never));
      expect([await isPooled(pathOf(volume.Name)), await noteOf(volume.Name)]).toEqual([true, 'removed']);
    },
  );

  test('is deleted with its history if it belongs to a preview', async () => {
    await create(pooled('preview'), 'first');
    await host.marks.check({ ...expected('preview'), State: 'unmarked' }, never);
    await takeOne('preview');
    await transport.deletePreviewVolume(NODE, plain('preview'), never);
    expect((await transport.listSnapshots(NODE, never)).filter(({ volume }) => volume === 'preview')).toEqual([]);
  });

  test('keeps its history when a failed restore removes it because it was empty', async () => {
    await create(pooled('emptied'), 'first');
    await takeOne('emptied');
    const request: VolumeRequest = {
      operation: 'revert',
      operationId: 'op',
      volumes: [pooled('emptied')],
      keptVolumes: [],
    };
    await resultOf(host.run(request, Readable.from([]), never));
    expect([existsSync(pathOf('emptied')), historyOf('emptied').length]).toEqual([false, 1]);
  });

  test('keeps a snapshot for as long as a manager holds it', async () => {
    await create(pooled('held'), 'first');
    const snapshot = await takeOne('held');
    await host.copies.trashSnapshot(snapshot.id);
    const prune = () => host.copies.purge([snapshot.id]).then(() => historyOf('held').length);
    const hold = await transport.holdSnapshots(NODE, [snapshot.id], never);
    expect(await prune()).toBe(1);
    hold[Symbol.dispose]();
    await expect.poll(prune).toBe(0);
  });

  test('lets a container use a device node in it, as a plain volume does', async () => {
    await create(pooled('chroot'));
    const { stdout } = await runWith('chroot', 'mknod /data/zero c 1 5; head -c 4 /data/zero | wc -c');
    expect(stdout.trim()).toBe('4');
  });

  test('lets a container make reflinks, but subvolumes only with CAP_SYS_ADMIN', async () => {
    await create(pooled('ioctls'), 'text');
    const Mounts = [
      { Type: 'volume', Source: 'ioctls', Target: '/data' } as const,
      { Type: 'bind', Source: '/usr', Target: '/host/usr', ReadOnly: true } as const,
    ];
    // The image has only BusyBox, so the host's programs run with the host's loader.
    const script = `libraries=$(echo /host/usr/lib/*-linux-gnu)
      run() { $libraries/ld-linux*.so.? --library-path $libraries /host/usr/bin/"$@" 2>&1; }
      run cp --reflink=always /data/note /data/clone && echo cloned; run btrfs subvolume create /data/nested`;
    const { stdout } = await runShell(engine, script, { HostConfig: { Mounts } });
    expect(stdout).toMatch(/^cloned\n.*Inappropriate ioctl/s);
    expect((await runShell(engine, script, { HostConfig: { Mounts, CapAdd: ['SYS_ADMIN'] } })).code).toBe(0);
  });

  test('is a problem of the pool while its snapshots fail', async () => {
    const problem = () => pool.maintain().then(() => pool.problem);
    const nested = join(pathOf('nesting'), 'nested');
    await create(pooled('nesting'));
    await takeOne('nesting');
    await succeed('btrfs', ['subvolume', 'create', nested]);
    await expect(take('nesting')).rejects.toThrow('has created a btrfs subvolume');
    expect(await problem()).toMatch(/^the snapshot of volume nesting has failed: .* at "nested" in nesting; replace/);
    await rmdir(nested);
    const { id } = await takeOne('nesting');
    expect(await problem()).toBeUndefined();

    await succeed('btrfs', ['subvolume', 'create', nested]);
    await expect(take('nesting')).rejects.toThrow('has created a btrfs subvolume');
    const volume = pooled('nesting');
    await swap('op', volume, await transport.cloneSnapshot(NODE, id, { operationId: 'op', volume }, never));
    expect(await problem()).toBeUndefined();
  });

  test('is never taken for an empty volume while the pool is not mounted', async () => {
    await create(pooled('away'), 'kept');
    // It would mount the file again.
    await pool.close();
    await unmount();
    await expect(host.checkForTask(expected('away'), never)).rejects.toMatchObject({ code: 'volume-pool-unavailable' });
    await expect(transport.measure(NODE, plain('away'), never)).rejects.toThrow('not mounted');
    await expect(runWith('away', 'true')).rejects.toThrow();
    await pool.maintain();
    expect((await runWith('away', 'cat /data/note')).stdout).toBe('kept');
  });

  test('is missing after the loss of the pool, and can be restored or reset on its node', async () => {
    await create(plain('backup'), 'saved');
    for (const name of ['restored', 'reset']) await create(pooled(name), 'lost');
    await pool.close();
    await unmount();
    await rm(join(directories.root, 'pool.img'));
    const marked = { ...expected('restored'), State: 'unmarked' } as const;
    expect(await transport.check(NODE, [marked], never)).toMatchObject([{ problem: 'missing' }]);
    expect(await host.checkForTask(marked, never)).toEqual({ problem: 'missing' });
    await expect(transport.measure(NODE, plain('restored'), never)).rejects.toThrow('missing or not mounted');

    const archive = host.run({ operation: 'read', volume: plain('backup') }, Readable.from([]), never);
    const staging = { operationId: 'op', volume: pooled('restored') };
    const receipt = await transport.stageImport(NODE, staging, 100, archive, never);
    expect(await swap('op', staging.volume, receipt)).toEqual({ keptVolumes: [] });
    expect([await isPooled(pathOf('restored')), await noteOf('restored')]).toEqual([true, 'saved']);

    expect(await transport.check(NODE, [expected('reset')], never)).toMatchObject([{ problem: 'missing' }]);
    await transport.forget(NODE, plain('reset'), false, never);
    expect([await isPooled(pathOf('reset')), await readdir(pathOf('reset'))]).toEqual([true, []]);
  });
});
