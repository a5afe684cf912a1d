// @slow

import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { recordForTest } from '../../../../test/support/engine/embedded/containers.ts';
import type { ContainerId } from '../../../model/index.ts';
import { osError } from '../../../os/errors.ts';
import type { EngineContext } from '../context.ts';
import { FileWorker } from '../host/file-worker.ts';
import { ExitDirectory } from '../runtime/exit-directory.ts';
import { MemoryExits } from '../runtime/memory-exits.ts';
import { Container } from './container.ts';
import { createContainer } from './create.ts';
import { handleExit, sweep } from './exit.ts';
import { Journal } from './journal.ts';
import { pruneContainers } from './prune.ts';
import type { ContainerPhase } from './record.ts';
import { recover } from './recover.ts';
import { Restarter } from './restarter.ts';
import { removeContainer } from './stop.ts';
import { ContainerTable } from './table.ts';

const soon = () => AbortSignal.timeout(20_000);
const containerId = (digit: string) => digit.repeat(64) as ContainerId;

const running: ContainerPhase = {
  kind: 'running',
  startedAt: '2026-01-01T00:00:00Z',
  bootId: 'this boot',
  pid: 2 ** 22 + 1,
  monitor: { pid: 2 ** 22 + 2, startTicks: '1' },
};

/** Uses fake engine components whose cleanup fails once for each container in `stuck`. */
describe('cleanup failures', () => {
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
    const cleanUp = async (id: string) => {
      if (stuck.delete(id)) throw osError('engine-tool-failed', { tool: 'runc delete', reason: 'busy' });
    };
    const runc = {
      root: join(directory, 'run/runc'),
      killHelperProcesses: async () => undefined,
      status: async () => undefined,
      delete: async (id: string) => {
        await cleanUp(id);
        await runc.removeState(id);
        deleted.push(id);
      },
      removeState: (id: string) => rm(join(directory, 'run/runc', id), { recursive: true, force: true }),
    };
    const noop = () => undefined;
    const asyncNoop = async () => undefined;
    // Only the components that exit handling, removal and recovery use.
    context = {
      clock: { now: () => Date.parse('2026-01-02T00:00:00Z'), after: () => noop },
      log: { info: noop, warn: noop, error: (fields: unknown) => errors.push(fields) },
      host: { bootId: 'this boot', bootedAtMs: 0 },
      runDirectory: join(directory, 'run'),
      files,
      journal,
      containers: new ContainerTable(),
      volumes: { unmount: asyncNoop, release: asyncNoop, disown: asyncNoop, recover: asyncNoop },
      images: { retain: () => true, release: noop },
      runc,
      cgroups: {
        findBuildSteps: async () => undefined,
        forgetBuildStep: () => undefined,
        removeContainer: cleanUp,
        oomKills: () => undefined,
      },
      exits: new ExitDirectory(join(directory, 'exit'), new MemoryExits(join(directory, 'run/exit')), runc.root),
      events: { emit: noop },
      autoRemover: { removeIfDue: noop },
      restarter: new Restarter(),
    } as unknown as EngineContext;
  });
  afterEach(async () => {
    await files.close();
    await rm(directory, { recursive: true });
  });

  async function writeContainer(digit: string, state: ContainerPhase): Promise<Container> {
    const container = new Container(recordForTest({ id: containerId(digit), state }), journal);
    await mkdir(container.bundle);
    await journal.write(container.record);
    return container;
  }

  test('recovers the other containers when one cannot be cleaned up after a crash', async () => {
    await writeContainer('a', running);
    await writeContainer('b', running);
    stuck.add(containerId('a'));
    await recover(context);
    expect(context.containers.get(containerId('a'))?.record.state.kind).toBe('running');
    expect(context.containers.get(containerId('b'))?.record.state).toMatchObject({ kind: 'exited', exitCode: 255 });
    expect(errors).toMatchObject([{ container: containerId('a') }]);
  });

  test('completes recovery when a directory cannot be removed', async () => {
    const [undeletable, removable] = ['e', 'f'].map((digit) =>
      join(directory, 'containers', `${containerId(digit)}.removing`),
    );
    for (const path of [undeletable, removable]) await mkdir(path ?? '');
    const perform = files.perform.bind(files);
    files.perform = async (steps) => {
      if (steps.some(({ path }) => path === undeletable))
        throw osError('engine-files-failed', { path: '/', reason: 'EBUSY' });
      await perform(steps);
    };
    await writeContainer('b', running);
    await recover(context);
    expect(context.containers.get(containerId('b'))?.record.state.kind).toBe('exited');
    expect((await readdir(join(directory, 'containers'))).sort()).toEqual([
      containerId('b'),
      `${containerId('e')}.removing`,
    ]);
    expect(errors).toMatchObject([{ container: containerId('e') }]);
  });

  test('sweeps the other containers when one with a killed monitor cannot be stopped', async () => {
    const [failing, lost, exited] = [
      await writeContainer('a', running),
      await writeContainer('b', running),
      await writeContainer('d', running),
    ];
    for (const container of [failing, lost, exited]) context.containers.add(container);
    await writeFile(context.exits.pathFor(containerId('d')), '3');
    stuck.add(containerId('a')).add(containerId('d'));
    await sweep(context);
    expect(failing.isRunning).toBe(true);
    expect(lost.record.state).toMatchObject({ kind: 'exited', exitCode: 255 });
    expect(exited.record.state).toMatchObject({ kind: 'exited', exitCode: 3 });
    expect(errors).toMatchObject([{ container: containerId('d') }, { container: containerId('a') }]);
  });

  test('retries a failed exit cleanup before removing the container', async () => {
    const container = await writeContainer('a', running);
    context.containers.add(container);
    await writeFile(context.exits.pathFor(containerId('a')), '3');
    stuck.add(containerId('a'));
    await expect(handleExit(context, containerId('a'))).rejects.toThrow('busy');
    expect(container.record.state).toMatchObject({ kind: 'exited', exitCode: 3 });
    await removeContainer(context, container, soon());
    expect(deleted).toEqual([containerId('a')]);
    expect(container.isRemoved).toBe(true);
  });

  test('prunes the other containers when one cannot be removed', async () => {
    const exitedPhase = {
      ...running,
      kind: 'exited',
      finishedAt: '2026-01-01T00:00:01Z',
      exitCode: 0,
      oomKilled: false,
    } as const;
    const [failing, removable] = [await writeContainer('a', exitedPhase), await writeContainer('b', exitedPhase)];
    for (const container of [failing, removable]) context.containers.add(container);
    failing.needsCleanup = true;
    stuck.add(containerId('a'));
    expect(await pruneContainers(context, new Map(), soon())).toMatchObject({ ContainersDeleted: [containerId('b')] });
    expect(errors).toMatchObject([{ container: containerId('a') }]);
    expect([failing.isRemoved, removable.isRemoved]).toEqual([false, true]);
  });

  describe('an exit while the disk is full', () => {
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
      container = await writeContainer('a', running);
      context.containers.add(container);
      isFull = true;
      // The monitor could not write the primary exit file and has exited.
      await mkdir(join(directory, 'run/runc', containerId('a')));
      await writeFile(join(directory, 'run/runc', containerId('a'), 'exit'), '3');
      await sweep(context);
      expect(container.record.state).toMatchObject({ kind: 'exited', exitCode: 3 });
    });

    test('is persisted once space is available, and cleaned up only afterward', async () => {
      await sweep(context);
      expect(await readdir(join(directory, 'run/runc'))).toEqual([containerId('a')]);
      isFull = false;
      await sweep(context);
      expect(await readdir(join(directory, 'run/runc'))).toEqual([]);
      expect(await journal.readAll()).toMatchObject([{ record: { state: { kind: 'exited', exitCode: 3 } } }]);
    });

    test('does not block other containers when its cleanup fails', async () => {
      isFull = false;
      const lost = await writeContainer('b', running);
      context.containers.add(lost);
      stuck.add(containerId('a'));
      await sweep(context);
      expect(errors).toMatchObject([{ container: containerId('a') }]);
      expect(lost.record.state).toMatchObject({ kind: 'exited', exitCode: 255 });
    });

    test('is recovered by every subsequent daemon', async () => {
      for (const isStillFull of [true, true, false, false]) {
        isFull = isStillFull;
        const next = { ...context, containers: new ContainerTable() };
        await recover(next);
        expect(next.containers.get(containerId('a'))?.record.state).toMatchObject({ kind: 'exited', exitCode: 3 });
      }
      expect(await readdir(join(directory, 'run/runc'))).toEqual([]);
    });
  });

  test('retries a failed removal for a caller that was waiting on it', async () => {
    const container = await writeContainer('a', { kind: 'starting', bootId: 'this boot', at: '2026-01-01T00:00:00Z' });
    context.containers.add(container);
    stuck.add(containerId('a'));
    const first = removeContainer(context, container, soon());
    const second = removeContainer(context, container, soon());
    await expect(first).rejects.toThrow('busy');
    await second;
    expect(container.isRemoved).toBe(true);
  });

  test('reports the original error and releases the volumes and name when a create and its rollback both fail', async () => {
    const released: string[] = [];
    const fullDisk = {
      perform: () => Promise.reject(osError('engine-files-failed', { path: '/', reason: 'ENOSPC' })),
    };
    const image = { id: 'sha256:i', repoDigests: [], config: { Cmd: ['true'] }, layers: [] };
    const full = {
      ...context,
      random: { bytes: (length: number) => new Uint8Array(length).fill(0xcc), below: () => 0 },
      host: { ...context.host, kernel: '6.1.0' },
      files: fullDisk,
      journal: new Journal(join(directory, 'containers'), fullDisk as unknown as FileWorker),
      images: { retain: () => true, release: () => undefined, resolve: async () => image },
      accounts: new Map([['sha256:i', { passwd: '', group: '' }]]),
      volumes: { release: async (id: string) => void released.push(id) },
    } as unknown as EngineContext;
    const creating = createContainer(full, 'web', { Image: 'i', Volumes: { '/data': {} } }, { signal: soon() });
    await expect(creating).rejects.toThrow('ENOSPC');
    expect(released).toEqual([containerId('c')]);
    expect(errors).toMatchObject([{ container: containerId('c') }]);
    expect(() => full.containers.reserveName('web', containerId('d'))).not.toThrow();
  });
});
