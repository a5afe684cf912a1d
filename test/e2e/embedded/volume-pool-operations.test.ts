/** The steps of volume operations on volumes in the pool, with the real engine and without a cluster. */
import { existsSync } from 'node:fs';
import { readdir, readFile, rename, rmdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { StepInput } from '../../../src/control/index.ts';
import type { EmbeddedEngine } from '../../../src/engine/embedded/index.ts';
import type { NodeId, VolumeReference } from '../../../src/model/index.ts';
import { Store } from '../../../src/store/index.ts';
import {
  embeddedVolumeEngine,
  removePooledData,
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
  const transport = new VolumeTransport({
    clock,
    selfId: () => NODE,
    runLocally: (request, input, signal) => host.run(request as VolumeRequest, input, signal),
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
    engine = await openEngine(directories, undefined, { removeLinkedData: (path) => removePooledData(pool, path) });
    const engines = { engine, volumes: embeddedVolumeEngine(engine), pool };
    host = await VolumeHost.open(engines, directories.root, { clock, thresholds: configuration, pool }, log);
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
    expect(await swap(ID, Volume, finished?.Receipts?.[0])).toEqual({ keptVolumes: [`${Volume.Name}-before-${ID}`] });
  }

  test('is filled from the image, hides the top of its subvolume, and frees that when it is removed', async () => {
    await host.checkForTask(expected('fresh'), never);
    const { stdout } = await runWith('fresh', 'cat /data/seed; stat -f -c %t /data; stat -c %i /data');
    const [seed, fileSystemType, inode] = stdout.split('\n');
    expect([seed, fileSystemType]).toEqual(['from the image', '9123683e']);
    expect(Number(inode)).toBeGreaterThan(256);
    expect(await transport.list(NODE, true, never)).toMatchObject([{ Name: 'fresh', SizeBytes: 20 }]);
    expect(await transport.check(NODE, [expected('fresh')], never)).toEqual([{ isPooled: true }]);
    await transport.forget(NODE, plain('fresh'), true, never);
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
    expect([await noteOf('saved'), await noteOf('saved-before-op')]).toEqual(['first', 'second']);
    expect(await isPooled(pathOf('saved'))).toBe(true);
  });

  test.each([1, 2, 3])('completes a swap that ended after step %i, and can revert it', async (count) => {
    const name = `crash${count}`;
    const [volume, kept] = [pooled(name), `${name}-before-op`];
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
});
