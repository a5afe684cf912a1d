// @slow

import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { pack } from 'tar-stream';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { succeed, waitFor } from '../../../test/support/command.ts';
import { buildArchive, inChunks, member } from '../../../test/support/images/archive.ts';
import { skipUnless } from '../../../test/support/skip.ts';
import type { StepInput } from '../../control/index.ts';
import type { ContainerInspect } from '../../engine/index.ts';
import { type ContainerId, type NodeId, STACK_LABEL, VOLUME_CLAIM_LABEL } from '../../model/index.ts';
import { Store } from '../../store/index.ts';
import type { Restic } from '../backups/restic.ts';
import type { ManagerPort } from '../manager-port.ts';
import { operationRunner } from '../operation-runner.ts';
import { resultOf } from '../streams.ts';
import {
  isSnapshotRequest,
  isStandbyRequest,
  isUpgradeRequest,
  PAUSE_LEASE_MS,
  type SyncPass,
  type VolumeRequest,
} from '../transport/operations.ts';
import { VolumeTransport } from '../transport/transport.ts';
import type { HostEngines } from './directories.ts';
import { SPACE_CHECK_MS } from './space.ts';
import { VolumeHost } from './volume-host.ts';

const volume = { Name: 'shop_data', Labels: {} };
const staging = { operationId: 'op', volume };
const never = new AbortController().signal;

/** Opens a host over real directories. Its engine has the volume `shop_data`, and one container that mounts it. */
async function open() {
  const root = await mkdtemp(join(tmpdir(), 'ruche-volumes-'));
  onTestFinished(() => rm(root, { recursive: true }));
  const pathOf = (name: string) => join(root, name, '_data');
  const State = { Running: false, Paused: false, Status: 'exited', StartedAt: 'first' };
  const Id = 'c' as ContainerId;
  const unused = () => expect.unreachable();
  const engines: HostEngines = {
    engine: {
      findVolume: async (name) => (existsSync(join(root, name)) ? { driver: 'local', options: {} } : undefined),
      removeContainer: unused,
      stopContainer: async () => void Object.assign(State, { Running: false }),
      inspectContainer: async () => ({ Id, Name: '/db', State: { ...State } }) as ContainerInspect,
    },
    volumes: {
      ...{ list: unused, usage: unused, exec: unused, findContainer: unused, listContainers: unused, readPath: unused },
      resumeCommand: () => undefined,
      mountPoint: async (name) => pathOf(name),
      create: async (name) => void (await mkdir(pathOf(name), { recursive: true })),
      remove: (name) => rm(join(root, name), { recursive: true, force: true }),
      containersOf: async () => [{ Id, Mounts: [{ Name: volume.Name, RW: true }] }],
      pause: async () => void Object.assign(State, { Paused: true }),
      unpause: async () => void Object.assign(State, { Paused: false }),
    },
  };
  await engines.volumes.create(volume.Name, {});
  await writeFile(join(pathOf(volume.Name), 'old'), 'old');
  const clock = new ManualClock();
  const log = { debug: unused, info: unused, warn: unused, error: unused };
  // The result must not depend on the free space of the machine, so there is no threshold unless a test sets one.
  const thresholds = { diskPressurePercent: 100, diskPressureBytes: 0 };
  const reopen = () => VolumeHost.open(engines, root, { clock, thresholds }, { random: new SeededRandom(1), log });
  const host = await reopen();
  const run = (request: VolumeRequest, input: AsyncIterable<Uint8Array> = Readable.from([])) =>
    resultOf(host.run(request, input, never));
  const stage = async (archive: () => AsyncIterable<Uint8Array>) => {
    await run({ operation: 'stage', sizeBytes: 1, ...staging }, archive());
    const receipt = String(await run({ operation: 'verify', ...staging }, archive()));
    return () => run({ operation: 'swap', operationId: 'op', volumes: [{ volume, receipt }] });
  };
  return { root, pathOf, State, clock, thresholds, engines, host, reopen, run, stage };
}

test.each([
  ['stops a standalone writer', {}, 2, false],
  ['leaves a task to the managers', { 'com.docker.swarm.task.id': 't'.repeat(25) }, 2, true],
  ['stops nothing if the request is late', {}, 1, true],
])('a node that learns of newer data %s', async (_rule, Labels, Generation, keepsRunning) => {
  const { State, engines, run } = await open();
  const expected = { ID: 'record', Name: volume.Name, Generation: 1, State: 'unmarked', IsRequired: true } as const;
  await run({ operation: 'check', volumes: [expected] });
  State.Running = true;
  engines.engine.inspectContainer = async () => ({ Id: 'c', State, Config: { Labels } }) as ContainerInspect;
  await run({ operation: 'supersede', volumes: [{ ...expected, Generation }] });
  expect(State.Running).toBe(keepsRunning);

  // Its restart policy starts the container again after a reboot.
  State.Running = true;
  await run({ operation: 'check', volumes: [{ ...expected, Generation, State: 'new' }] });
  expect(State.Running).toBe(keepsRunning);
});

const archiveOf =
  (
    ...entries: ReadonlyArray<{
      name: string;
      type?: 'symlink' | 'link';
      linkname?: string;
      text?: string;
      pax?: object;
    }>
  ) =>
  () => {
    const archive = pack();
    for (const { text = '', ...header } of entries) archive.entry({ ...header, mtime: new Date(1_000_000) }, text);
    archive.finalize();
    return archive as AsyncIterable<Uint8Array>;
  };
const newData = archiveOf({ name: 'new', text: 'new' });

describe('a volume host', skipUnless(process.getuid?.() === 0, 'the jail requires root'), () => {
  test('finishes a swap that a crash has interrupted, and accepts a repeated one', async () => {
    const { pathOf, engines, stage, State } = await open();
    const swap = await stage(newData);
    await engines.volumes.create('ruche-trash-op-shop_data', {});
    await rename(pathOf('shop_data'), pathOf('ruche-trash-op-shop_data'));
    // A refusal would promise that nothing has changed.
    State.Running = true;
    await expect(swap()).rejects.toThrow('still uses');
    State.Running = false;
    for (const _attempt of [1, 2]) {
      expect(await swap()).toEqual({ keptVolumes: ['ruche-trash-op-shop_data'] });
      expect([await readdir(pathOf('shop_data')), await readdir(pathOf('ruche-trash-op-shop_data'))]).toEqual([
        ['new'],
        ['old'],
      ]);
    }
  });

  test('reverts a swap after a crash, accepts a repeated request, and fails if the previous data was removed', async () => {
    const { pathOf, stage, run, host } = await open();
    await (await stage(newData))();
    const revert = () =>
      run({ operation: 'revert', operationId: 'op', volumes: [volume], keptVolumes: ['ruche-trash-op-shop_data'] });
    await run({ operation: 'discard', ...staging });
    await rm(pathOf('shop_data'), { recursive: true });
    await revert();
    await revert();
    expect(await host.copies.listTrashedVolumes(never)).toEqual([]);
    await run({ operation: 'discard', ...staging });
    await expect(revert()).rejects.toThrow('ruche-trash-op-shop_data does not exist');
    expect(await readdir(pathOf('shop_data'))).toEqual(['old']);
  });

  test('moves the data that a swap has replaced to the trash, which a prune spares', async () => {
    const { host, stage } = await open();
    const swap = await stage(newData);
    await swap();
    expect(await host.copies.listTrashedVolumes(never)).toMatchObject([{ volume: 'shop_data', reason: 'replaced' }]);
    expect(await host.marks.isProtected('ruche-trash-op-shop_data', never)).toBe(true);
  });

  test('refuses a swap if the staged volume was pruned and created again', async () => {
    const { pathOf, engines, stage } = await open();
    const swap = await stage(newData);
    await engines.volumes.remove('shop_data-staged-op');
    await engines.volumes.create('shop_data-staged-op', {});
    expect(await swap()).toEqual({ refusal: expect.stringContaining('was removed') });
    expect(await readdir(pathOf('shop_data'))).toEqual(['old']);
  });

  test('notices staged files that differ from the archive', async () => {
    const { pathOf, run } = await open();
    await run({ operation: 'stage', sizeBytes: 1, ...staging }, newData());
    const other = archiveOf({ name: 'new', text: 'NEW' });
    await expect(run({ operation: 'verify', ...staging }, other())).rejects.toThrow('Contents differ');
    expect(await readdir(pathOf('shop_data'))).toEqual(['old']);
  });

  test('gives no receipt for an import that is cut between two entries, or that writes through a link', async () => {
    const { root, run } = await open();
    const stageImport = (bytes: Buffer) => run({ operation: 'import', sizeBytes: 0, ...staging }, inChunks(bytes));
    const archive = buildArchive([member('a'), member('b')]);
    await expect(stageImport(archive.subarray(0, 1_024))).rejects.toThrow('unexpected EOF');
    await expect(stageImport(buildArchive([member(`out -> ${root}`), member('out/marker')]))).rejects.toThrow(
      'unpacking',
    );
    expect(existsSync(join(root, 'marker'))).toBe(false);
    expect(await stageImport(archive)).toMatch(/^\d+-\d+$/);
  });

  test('refuses an archive that does not fit', async () => {
    const { run } = await open();
    await expect(run({ operation: 'stage', sizeBytes: 2 ** 52, ...staging }, newData())).rejects.toThrow('are free');
  });

  test('refuses an archive that fits, but would cause disk pressure', async () => {
    const { run, thresholds } = await open();
    thresholds.diskPressureBytes = Number.MAX_SAFE_INTEGER;
    await expect(run({ operation: 'stage', sizeBytes: 1, ...staging }, newData())).rejects.toThrow('disk pressure');
  });

  test.each([
    { operation: 'stage', sizeBytes: 1, ...staging },
    { operation: 'receive', pass: 'live', sizeBytes: 1, ...staging },
  ] as const)('stops the operation $operation when the disk runs low, whatever size was announced', async (request) => {
    const { run, thresholds, clock } = await open();
    const started = Promise.withResolvers<void>();
    async function* endless(): AsyncGenerator<Uint8Array> {
      started.resolve();
      yield await new Promise<Uint8Array>(() => undefined);
    }
    const errors: string[] = [];
    run(request, endless()).catch((error: Error) => errors.push(error.message));
    await started.promise;
    thresholds.diskPressureBytes = Number.MAX_SAFE_INTEGER;
    await waitFor('the operation fails', async () => {
      clock.advance(SPACE_CHECK_MS);
      return errors.length > 0;
    });
    expect(errors).toEqual([expect.stringContaining('almost out of space')]);
  });

  test('keeps a hostile archive from reaching the host', async () => {
    const { root, stage } = await open();
    const marker = join(root, 'marker');
    await writeFile(marker, 'untouched');
    const attacks = [
      archiveOf({ name: marker, text: 'changed' }),
      archiveOf({ name: '../../marker', text: 'changed' }),
      archiveOf({ name: 'link', type: 'symlink', linkname: root }, { name: 'link/marker', text: 'changed' }),
      archiveOf({ name: 'hard', type: 'link', linkname: marker }, { name: 'hard', text: 'changed' }),
    ];
    for (const attack of attacks) await expect(stage(attack)).rejects.toThrow('unpacking the archive failed');
    expect(await readFile(marker, 'utf8')).toBe('untouched');
  });

  test('rejects or reports a path that could not be restored, and restores the longest one that can', async () => {
    const { pathOf, host, stage } = await open();
    const read = () => host.run({ operation: 'read', volume }, Readable.from([]), never);
    // Node.js can neither create nor delete such a path.
    const inVolume = (script: string) => succeed('bash', ['-ec', `cd "$1"; ${script}`, 'bash', pathOf(volume.Name)]);
    const descend = `for _ in $(seq 20); do mkdir -p ${'é'.repeat(100)}; cd é*; done`;
    onTestFinished(async () => void (await inVolume('rm -r ../../*/_data/é*')));
    await inVolume(`${descend}; touch ${'x'.repeat(73)}`);
    await stage(read);
    await inVolume(`${descend}; touch ${'x'.repeat(74)}`);
    await expect(resultOf(read())).rejects.toThrow('is too long to be restored');

    const readRest = () => host.run({ operation: 'read', volume, omitsLongPaths: true }, Readable.from([]), never);
    expect(await resultOf(readRest())).toMatch(/^\.\/é+$/);
    const archive = Buffer.concat(await Array.fromAsync(readRest()));
    expect([73, 74].map((length) => archive.includes('x'.repeat(length)))).toEqual([true, false]);
    await inVolume('rm -r ../../*-staged-*/_data/é*');
    await stage(readRest);
  });

  test('restores files that have a security attribute which the jail cannot set', async () => {
    const { stage, pathOf } = await open();
    const pax = { 'SCHILY.xattr.security.ima': 'x' };
    await (await stage(archiveOf({ name: 'new', pax })))();
    expect(await readdir(pathOf(volume.Name))).toEqual(['new']);
  });

  test("refuses an operator's claim on a volume that belongs to no stack", async () => {
    const { run } = await open();
    const claimed = { Name: 'shop_data', Labels: { [STACK_LABEL]: 'shop', [VOLUME_CLAIM_LABEL]: 'true' } };
    await expect(run({ operation: 'read', volume: claimed })).rejects.toThrow('belongs to no stack');
    const request = { operation: 'stage', sizeBytes: 1, operationId: 'op', volume: claimed } as const;
    await expect(run(request, newData())).rejects.toThrow('belongs to no stack');
  });

  test.each([
    ['is resumed', { Running: true, Paused: true }, { Paused: false }],
    ['starts and exits', {}, { StartedAt: 'second' }],
  ])('fails a copy during which a writer %s', async (_what, before, during) => {
    const { host, State } = await open();
    Object.assign(State, before);
    const copy = host.run({ operation: 'read', volume }, Readable.from([]), never);
    await copy.next();
    Object.assign(State, during);
    await expect(resultOf(copy)).rejects.toThrow('ran while volume shop_data was copied');
  });

  async function pause() {
    const context = await open();
    context.State.Running = true;
    const silence = new Readable({ read: () => undefined });
    const lease = context.host.run({ operation: 'pause', volumes: [volume] }, silence, never);
    await lease.next();
    expect(context.State.Paused).toBe(true);
    return { ...context, lease };
  }

  test('resumes a container when the manager falls silent', async () => {
    const { State, clock, lease } = await pause();
    const ended = expect(resultOf(lease)).rejects.toThrow('no data was transferred');
    await new Promise(setImmediate);
    clock.advance(PAUSE_LEASE_MS);
    await ended;
    expect(State.Paused).toBe(false);
  });

  test('resumes a container that an earlier daemon has paused', async () => {
    const { State, root, reopen } = await pause();
    await reopen();
    await vi.waitFor(
      () => expect([State.Paused, existsSync(join(root, 'paused-for-backup'))]).toEqual([false, false]),
      20_000,
    );
  });
});

const canMove = process.getuid?.() === 0 && existsSync('/usr/bin/rsync');

describe('the I/O of a move', { ...skipUnless(canMove, 'requires root and rsync'), timeout: 120_000 }, () => {
  /** Connects two hosts. Both count as the local node, and the operation decides which one runs it. */
  async function connect() {
    const [source, target] = [await open(), await open()];
    const end = { NodeID: 'node' as NodeId, Hostname: 'node' };
    const passes: SyncPass[] = [];
    const transport = new VolumeTransport({
      clock: source.clock,
      selfId: () => end.NodeID,
      runLocally(request, input, signal) {
        if (request.operation === 'prepare' || request.operation === 'fetch' || request.operation === 'compare-files')
          return expect.unreachable();
        if (
          isSnapshotRequest(request) ||
          isStandbyRequest(request) ||
          isUpgradeRequest(request) ||
          request.operation === 'set-passwords' ||
          request.operation === 'dump-stopped'
        )
          return expect.unreachable();
        if (request.operation === 'ulimits') return expect.unreachable();
        if (request.operation === 'send') passes.push(request.pass);
        const { host } = ['measure', 'send', 'digest'].includes(request.operation) ? source : target;
        return host.run(request, input, signal);
      },
      findNode: () => undefined,
      openTunnel: () => expect.unreachable(),
    });
    // The clock stands still, so no progress is stored.
    const io = operationRunner({
      clock: source.clock,
      manager: () => ({ view: () => new Store() }) as unknown as ManagerPort,
      transport,
      restic: {} as Restic,
      random: new SeededRandom(1),
    });
    const move = {
      ID: 'op',
      Spec: { Source: { Kind: 'node', ...end }, Target: end, Volumes: [{ Volume: volume }], HeldSlots: [] },
      TotalBytes: 0,
    } as unknown as StepInput;
    const inVolume = (host: typeof source, script: string) =>
      succeed('sh', ['-ec', `cd "$1"; ${script}`, 'sh', host.pathOf(volume.Name)]);
    return { source, target, transport, passes, io, move, inVolume };
  }

  test('reads the version of a database from its files', async () => {
    const { target, transport, move, inVolume } = await connect();
    await inVolume(
      target,
      'mkdir -p 17/docker; echo 17 > 17/docker/PG_VERSION; chmod 700 17/docker; chown 999 17/docker',
    );
    const find = (subpath: string) =>
      transport.findDatabases(move.Spec.Target.NodeID, { volume, subpath, paths: [] }, never);
    expect(await find('')).toEqual([{ path: '17/docker', server: { name: 'PostgreSQL', version: '17' } }]);
    expect(await find('missing')).toEqual([]);
  });

  test.each([
    { script: 'true', isChanged: false, isWritten: false },
    { script: 'chown -R 999 .; chmod -R g+w .', isChanged: true, isWritten: false },
    { script: 'echo more >> dir/file', isChanged: true, isWritten: true },
    { script: 'rm dir/file', isChanged: true, isWritten: true },
    { script: 'touch -d 2001-02-03 dir/new; mv dir/new dir/file', isChanged: true, isWritten: true },
  ])('tells changed files from written ones after `$script`', async ({ script, isChanged, isWritten }) => {
    const { target, transport, move, inVolume } = await connect();
    // The file system's clock is coarser than the process's, so the time comes from a file too.
    await inVolume(target, 'mkdir dir; echo one > dir/file; sleep 0.02; touch ../since; sleep 0.02');
    const { mtimeMs } = await stat(join(target.pathOf(volume.Name), '../since'));
    await inVolume(target, script);
    const request = [move.Spec.Target.NodeID, volume, mtimeMs, never] as const;
    expect(await transport.hasChangedSince(...request)).toBe(isChanged);
    expect(await transport.hasWritesSince(...request)).toBe(isWritten);
  });

  test('copies the changes that a comparison of sizes and times would miss', async () => {
    const { source, target, io, move, inVolume } = await connect();
    await inVolume(
      source,
      'echo one > same; touch -d 2001-02-03 same; echo 1 > a; ln a b; ln a c; ln a d; mkdir dir; touch dir/x gone; echo data > zeroed',
    );
    source.State.Running = true;
    await io.copy(move, never);
    await inVolume(
      source,
      `echo two > same; touch -d 2001-02-03 same; rm b gone; echo 2 > b; cp -p c e; mv e c; rm -r dir; ln -s / dir
      truncate -s 0 zeroed; truncate -s 1M zeroed; mknod device c 1 3; chown 7:8 .`,
    );
    await expect(io.finish(move, never)).rejects.toThrow('container c still uses volume shop_data');
    source.State.Running = false;
    expect(await io.swap({ ...move, ...(await io.finish(move, never)) }, never)).toEqual({
      KeptVolumes: ['ruche-trash-op-shop_data'],
    });
    const describeFiles = "find . -printf '%p %y %m %U:%G %n %T@ %l\\n' | sort; find . -type f | sort | xargs cksum";
    expect(await inVolume(target, describeFiles)).toBe(await inVolume(source, describeFiles));
  });

  test.each([
    ['nothing', 'true', ['final', 'compare']],
    [
      'only the content of a file',
      'echo two > "$name"; touch -d 2001-02-03 "$name"',
      ['final', 'compare', 'repair', 'verify'],
    ],
  ])('compares the contents if %s has changed', async (_what, change, expected) => {
    const { source, target, passes, io, move, inVolume } = await connect();
    const name = `name=$(printf 'a\\n>f\\377')`;
    await inVolume(source, `${name}; echo one > "$name"; touch -d 2001-02-03 "$name"; ln old hard; ln -s / link`);
    await io.copy(move, never);
    await inVolume(source, `${name}; ${change}`);
    await io.swap({ ...move, ...(await io.finish(move, never)) }, never);
    expect(passes.filter((pass) => pass !== 'live')).toEqual(expected);
    expect(await inVolume(target, 'cat a*')).toBe(await inVolume(source, 'cat a*'));
  });

  test('does not send the holes of a sparse file', async () => {
    const { source, transport, move, inVolume } = await connect();
    await inVolume(source, 'truncate -s 32M sparse');
    const { NodeID } = move.Spec.Target;
    let sentBytes = 0;
    const count = (bytes: number) => {
      sentBytes += bytes;
    };
    await transport.sync({ from: NodeID, to: NodeID }, { ...staging, pass: 'live' }, count, never);
    expect(sentBytes).toBeLessThan(2 ** 20);
  });

  const requiresAttr = skipUnless(existsSync('/usr/bin/setfattr'), "requires Debian's attr package");
  test("keeps the attributes of rsync's own option --fake-super", requiresAttr, async () => {
    const { source, target, io, move, inVolume } = await connect();
    await inVolume(source, "setfattr -n user.rsync.%stat -v '100600 0,0 7:8' old");
    await io.copy(move, never);
    await io.swap({ ...move, ...(await io.finish(move, never)) }, never);
    expect(await inVolume(target, 'getfattr --only-values -n user.rsync.%stat old')).toBe('100600 0,0 7:8');
  });

  test('fails if the staged volume was removed, or if the source does not exist', async () => {
    const { source, io, move } = await connect();
    await expect(io.finish(move, never)).rejects.toThrow('volume shop_data-staged-op does not exist');
    await source.engines.volumes.remove(volume.Name);
    await expect(io.copy(move, never)).rejects.toThrow('volume shop_data does not exist');
  });

  test('fails if the sender does not speak the protocol', async () => {
    const { run } = await open();
    const noise = Readable.from([Buffer.alloc(1_000, 'noise')]);
    await expect(run({ operation: 'receive', pass: 'live', ...staging }, noise)).rejects.toThrow(
      'writing the copy failed',
    );
  });
});

test(
  'sets data aside once for a record that starts empty',
  skipUnless(process.getuid?.() === 0, 'requires root'),
  async () => {
    const { host, engines, pathOf } = await open();
    vi.spyOn(engines.volumes, 'containersOf').mockResolvedValue([]);
    const expectedVolume = {
      ID: 'next',
      Name: volume.Name,
      Generation: 1,
      State: 'new',
      IsRequired: true,
      StartsEmpty: true,
    } as const;
    expect(await host.checkForTask(expectedVolume, never)).toEqual({ generation: 1 });
    await writeFile(join(pathOf(volume.Name), 'copied'), '');
    expect(await host.checkForTask(expectedVolume, never)).toEqual({ generation: 1 });
    expect(await readdir(pathOf(volume.Name))).toEqual(['copied']);
    expect(await readdir(pathOf('ruche-trash-next-shop_data'))).toEqual(['old']);
  },
);

test('a task whose volume was network storage gets no local volume in its place', async () => {
  const { host, engines } = await open();
  const check = (Name: string) =>
    host.checkForTask({ ID: 'r', Name, Generation: 1, State: 'new', IsRequired: true, IsShared: true } as never, never);
  await expect(check('media')).rejects.toThrow('create it here too, or start its plugin');
  await expect(check(volume.Name)).rejects.toThrow('replace the local volume');

  Object.assign(engines.volumes, { findPlugin: async () => 'rclone' });
  expect(await check('media')).toEqual({ problem: 'missing' });
  await expect(check(volume.Name)).rejects.toThrow('replace the local volume');

  Object.assign(engines.engine, { findVolume: async () => ({ driver: 'local', options: { type: 'nfs' } }) });
  await expect(check(volume.Name)).resolves.toEqual({});
});

test.each(['dump', 'load'] as const)(
  'a %s runs in no container that merely has the ID as its name',
  async (operation) => {
    const { State, run } = await open();
    State.Running = true;
    const request = { operation, operationId: 'op', containerId: 'db', command: 'true', volumes: [volume] };
    await expect(run(request)).rejects.toThrow("the task's container is not running");
  },
);
