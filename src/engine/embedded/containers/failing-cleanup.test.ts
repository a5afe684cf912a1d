import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { recordForTest } from '../../../../test/support/engine/embedded/containers.ts';
import type { ContainerId } from '../../../model/index.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import { FileWorker } from '../host/file-worker.ts';
import { ExitDirectory } from '../runtime/exit-directory.ts';
import { Container } from './container.ts';
import { createContainer } from './create.ts';
import { noticeExit, sweep } from './exit.ts';
import { Journal } from './journal.ts';
import { pruneContainers } from './prune.ts';
import type { ContainerPhase } from './record.ts';
import { recover } from './recover.ts';
import { removeContainer } from './stop.ts';
import { ContainerTable } from './table.ts';

const soon = () => AbortSignal.timeout(20_000);
const idOf = (digit: string) => digit.repeat(64) as ContainerId;

const running: ContainerPhase = {
  kind: 'running',
  startedAt: '2026-01-01T00:00:00Z',
  bootId: 'this boot',
  pid: 2 ** 22 + 1,
  monitor: { pid: 2 ** 22 + 2, startTicks: '1' },
};

/** An engine's parts on a machine that fails once to clean away each container that `stuck` names. */
describe('a machine that resists', () => {
  let directory: string;
  let files: FileWorker;
  let journal: Journal;
  let context: EngineContext;
  const stuck = new Set<string>();
  const deleted: string[] = [];
  const errors: unknown[] = [];

  beforeEach(async () => {
    stuck.clear();
    deleted.length = 0;
    errors.length = 0;
    directory = await mkdtemp(join(tmpdir(), 'ruche-resists-'));
    for (const name of ['containers', 'exit', 'run/runc']) await mkdir(join(directory, name), { recursive: true });
    await writeFile(join(directory, 'run/boot-id'), 'this boot\n');
    files = new FileWorker();
    journal = new Journal(join(directory, 'containers'), files);
    const cleanAway = async (id: string) => {
      if (stuck.delete(id)) throw embeddedError('engine-tool-failed', { tool: 'runc delete', why: 'busy' });
    };
    const runc = {
      root: join(directory, 'run/runc'),
      endPrograms: async () => undefined,
      status: async () => undefined,
      delete: async (id: string) => {
        await cleanAway(id);
        await runc.forget(id);
        deleted.push(id);
      },
      forget: (id: string) => rm(join(directory, 'run/runc', id), { recursive: true, force: true }),
    };
    const nothing = () => undefined;
    const later = async () => undefined;
    // The parts that ending, removal and recovery ask.
    context = {
      clock: { now: () => Date.parse('2026-01-02T00:00:00Z'), after: () => nothing },
      log: { info: nothing, warn: nothing, error: (facts: unknown) => errors.push(facts) },
      host: { bootId: 'this boot', bootedAtMs: 0 },
      runDirectory: join(directory, 'run'),
      files,
      journal,
      containers: new ContainerTable(),
      volumes: { end: later, letGo: later, keep: later, recover: later },
      images: { hold: () => true, release: nothing },
      runc,
      cgroups: { removeContainer: cleanAway },
      exits: new ExitDirectory(join(directory, 'exit'), runc.root),
      events: { emit: nothing },
      selfRemovals: { consider: nothing },
    } as unknown as EngineContext;
  });
  afterEach(async () => {
    await files.close();
    await rm(directory, { recursive: true });
  });

  async function known(digit: string, state: ContainerPhase): Promise<Container> {
    const container = new Container(recordForTest({ id: idOf(digit), state }), journal);
    await mkdir(container.bundle);
    await journal.write(container.record);
    return container;
  }

  test('one container that can’t be cleaned after a crash keeps no other from being recovered', async () => {
    await known('a', running);
    await known('b', running);
    stuck.add(idOf('a'));
    await recover(context);
    expect(context.containers.get(idOf('a'))?.record.state.kind).toBe('running');
    expect(context.containers.get(idOf('b'))?.record.state).toMatchObject({ kind: 'exited', exitCode: 255 });
    expect(errors).toMatchObject([{ container: idOf('a') }]);
  });

  test('a directory that can’t be taken away keeps no daemon from starting', async () => {
    const [stays, goes] = ['e', 'f'].map((digit) => join(directory, 'containers', `${idOf(digit)}.removing`));
    for (const path of [stays, goes]) await mkdir(path ?? '');
    const perform = files.perform.bind(files);
    files.perform = async (steps) => {
      if (steps.some(({ path }) => path === stays))
        throw embeddedError('engine-files-failed', { path: '/', why: 'EBUSY' });
      await perform(steps);
    };
    await known('b', running);
    await recover(context);
    expect(context.containers.get(idOf('b'))?.record.state.kind).toBe('exited');
    expect((await readdir(join(directory, 'containers'))).sort()).toEqual([idOf('b'), `${idOf('e')}.removing`]);
    expect(errors).toMatchObject([{ container: idOf('e') }]);
  });

  test('one container that can’t be ended after its monitor was killed keeps no other from being seen to', async () => {
    const [resists, lost, ended] = [await known('a', running), await known('b', running), await known('d', running)];
    for (const container of [resists, lost, ended]) context.containers.add(container);
    await writeFile(context.exits.fileOf(idOf('d')), '3');
    stuck.add(idOf('a')).add(idOf('d'));
    await sweep(context);
    expect(resists.isRunning).toBe(true);
    expect(lost.record.state).toMatchObject({ kind: 'exited', exitCode: 255 });
    expect(ended.record.state).toMatchObject({ kind: 'exited', exitCode: 3 });
    expect(errors).toMatchObject([{ container: idOf('d') }, { container: idOf('a') }]);
  });

  test('what could not be cleaned away when a container ended is cleaned before it goes', async () => {
    const container = await known('a', running);
    context.containers.add(container);
    await writeFile(context.exits.fileOf(idOf('a')), '3');
    stuck.add(idOf('a'));
    await expect(noticeExit(context, idOf('a'))).rejects.toThrow('busy');
    expect(container.record.state).toMatchObject({ kind: 'exited', exitCode: 3 });
    await removeContainer(context, container, soon());
    expect(deleted).toEqual([idOf('a')]);
    expect(container.isGone).toBe(true);
  });

  test('a pruning takes away what it can', async () => {
    const over = {
      ...running,
      kind: 'exited',
      finishedAt: '2026-01-01T00:00:01Z',
      exitCode: 0,
      oomKilled: false,
    } as const;
    const [resists, goes] = [await known('a', over), await known('b', over)];
    for (const container of [resists, goes]) context.containers.add(container);
    resists.isUntidy = true;
    stuck.add(idOf('a'));
    expect(await pruneContainers(context, new Map(), soon())).toMatchObject({ ContainersDeleted: [idOf('b')] });
    expect(errors).toMatchObject([{ container: idOf('a') }]);
    expect([resists.isGone, goes.isGone]).toEqual([false, true]);
  });

  describe('an end on a full disk', () => {
    let isFull: boolean;
    let container: Container;
    beforeEach(async () => {
      isFull = false;
      const disk = {
        perform: (steps: Parameters<FileWorker['perform']>[0]) =>
          isFull && steps.some(({ kind }) => kind === 'replace')
            ? Promise.reject(new Error('ENOSPC'))
            : files.perform(steps),
      };
      journal = new Journal(join(directory, 'containers'), disk as FileWorker);
      context = { ...context, journal };
      container = await known('a', running);
      context.containers.add(container);
      isFull = true;
      // The monitor could not write the other file, and has ended.
      await mkdir(join(directory, 'run/runc', idOf('a')));
      await writeFile(join(directory, 'run/runc', idOf('a'), 'exit'), '3');
      await sweep(context);
      expect(container.record.state).toMatchObject({ kind: 'exited', exitCode: 3 });
    });

    test('is written once there is room, and only then cleaned up after', async () => {
      await sweep(context);
      expect(await readdir(join(directory, 'run/runc'))).toEqual([idOf('a')]);
      isFull = false;
      await sweep(context);
      expect(await readdir(join(directory, 'run/runc'))).toEqual([]);
      expect(await journal.readAll()).toMatchObject([{ record: { state: { kind: 'exited', exitCode: 3 } } }]);
    });

    test('holds up no other when it can’t be cleaned up after', async () => {
      isFull = false;
      const lost = await known('b', running);
      context.containers.add(lost);
      stuck.add(idOf('a'));
      await sweep(context);
      expect(errors).toMatchObject([{ container: idOf('a') }]);
      expect(lost.record.state).toMatchObject({ kind: 'exited', exitCode: 255 });
    });

    test('is found again by every daemon that follows', async () => {
      for (const isFullStill of [true, true, false, false]) {
        isFull = isFullStill;
        const next = { ...context, containers: new ContainerTable() };
        await recover(next);
        expect(next.containers.get(idOf('a'))?.record.state).toMatchObject({ kind: 'exited', exitCode: 3 });
      }
      expect(await readdir(join(directory, 'run/runc'))).toEqual([]);
    });
  });

  test('who waits for a removal that fails takes it over', async () => {
    const container = await known('a', { kind: 'starting', bootId: 'this boot', at: '2026-01-01T00:00:00Z' });
    context.containers.add(container);
    stuck.add(idOf('a'));
    const first = removeContainer(context, container, soon());
    const second = removeContainer(context, container, soon());
    await expect(first).rejects.toThrow('busy');
    await second;
    expect(container.isGone).toBe(true);
  });

  test('a making that fails tells why, lets its volumes go and its name be used again, whatever can’t be taken away', async () => {
    const letGo: string[] = [];
    const fullDisk = {
      perform: () => Promise.reject(embeddedError('engine-files-failed', { path: '/', why: 'ENOSPC' })),
    };
    const image = { id: 'sha256:i', repoDigests: [], config: { Cmd: ['true'] }, layers: [] };
    const full = {
      ...context,
      random: { bytes: (length: number) => new Uint8Array(length).fill(0xcc), below: () => 0 },
      host: { ...context.host, kernel: [6, 1] },
      files: fullDisk,
      journal: new Journal(join(directory, 'containers'), fullDisk as unknown as FileWorker),
      images: { hold: () => true, release: () => undefined, resolve: async () => image },
      accounts: new Map([['sha256:i', { passwd: '', group: '' }]]),
      volumes: { letGo: async (id: string) => void letGo.push(id) },
    } as unknown as EngineContext;
    const made = createContainer(full, 'web', { Image: 'i', Volumes: { '/data': {} } }, { signal: soon() });
    await expect(made).rejects.toThrow('ENOSPC');
    expect(letGo).toEqual([idOf('c')]);
    expect(errors).toMatchObject([{ container: idOf('c') }]);
    expect(() => full.containers.reserveName('web', idOf('d'))).not.toThrow();
  });
});
