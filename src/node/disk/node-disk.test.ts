import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import type { FinishedTask } from '../../agent/index.ts';
import { wallTime } from '../../base/index.ts';
import type { MemberContext } from '../member-context.ts';
import { startNodeDisk } from './node-disk.ts';
import { Reclaimer } from './reclaimer.ts';

const HOUR_MS = 3_600_000;
const { signal } = new AbortController();

/** A node whose disk is full until it has deleted two volumes from its trash. `steps` records what it deletes. */
async function fullNode() {
  const stateDirectory = await mkdtemp(join(tmpdir(), 'ruche-disk-'));
  onTestFinished(() => rm(stateDirectory, { recursive: true }));
  const clock = new ManualClock();
  const full = { diskPressurePercent: 100, diskPressureBytes: Number.MAX_SAFE_INTEGER };
  const configuration = { stateDirectory, engine: 'embedded', sharedImages: 'shared', ...full };
  const steps: string[] = [];
  const builder = { isBusy: false, evictCache: async () => void steps.push('build cache') };
  const engine = {
    inspectContainer: async (id: string) => ({
      State: { Running: false },
      Mounts: [{ Type: 'volume', Name: id === 'anonymous' ? 'a'.repeat(64) : 'shop_data' }],
    }),
    removeContainer: async (id: string) => void steps.push(`container ${id}`),
  };
  const reclaim = async (_: unknown, spared: ReadonlySet<string>) => void steps.push(`logs except [${[...spared]}]`);
  async function freeDiskSpace() {
    if (steps.includes('trash')) configuration.diskPressureBytes = 0;
    return steps.push('trash') > 0;
  }
  const context = {
    configuration,
    clock,
    log: { info: () => undefined, warn: () => undefined },
    node: { engine, storage: { directories: [], builder }, taskLogs: { archive: { reclaim } } },
    pool: { releaseSpace: async () => void steps.push('pool') },
    copies: { hasTrashedVolumes: true, freeDiskSpace },
  } as unknown as MemberContext;

  const task = (id: string, serviceId: string, State: string, ageMs: number) => {
    const Timestamp = new Date(wallTime(clock) - ageMs).toISOString();
    return { taskId: id, containerId: id, serviceId, status: { State, Timestamp } } as FinishedTask;
  };
  const tasks = [task('old', 'web', 'shutdown', 0)];
  const options = { finishedTasks: () => tasks, oldRevisions: async () => void steps.push('revisions') };
  const previews = async () => void steps.push('previews');
  const reclaimer = new Reclaimer(context, { ...options, previews, pulledImages: undefined, builtImages: undefined });
  const relieve = () => reclaimer.relieve(async () => (steps.includes('trash') ? undefined : stateDirectory), signal);
  return { context, clock, steps, builder, engine, task, tasks, options, reclaimer, relieve };
}

const GARBAGE = ['pool', 'container old', 'build cache', 'previews', 'revisions'];

test('a full disk gives up its trash last, and only until it has space again', async () => {
  const { context, clock, steps, options } = await fullNode();
  const unused = () => expect.unreachable();
  const previewCalls = { budgetsOf: unused, evict: unused };
  const disk = await startNodeDisk(context, { ...options, previewCalls, isNeeded: unused, onChange: vi.fn() });
  clock.advance(5_000);
  await vi.waitUntil(() => disk.monitor.report.pressure === undefined, { timeout: 20_000 });
  await disk.stop();
  expect(steps).toEqual(['pool', 'container old', 'build cache', 'revisions', 'logs except []', 'trash', 'trash']);
});

test('a request for space never costs logs or the trash', async () => {
  const { context, steps, reclaimer } = await fullNode();
  await reclaimer.reclaimSpace(context.configuration.stateDirectory, Number.MAX_SAFE_INTEGER, signal);
  expect(steps).toEqual(GARBAGE);
});

test('the temporary files of a build do not cost logs or the trash', async () => {
  const { steps, builder, relieve } = await fullNode();
  builder.isBusy = true;
  await relieve();
  expect(steps).toEqual(GARBAGE);
});

test('the trash stays if a stopped container cannot be removed', async () => {
  const { steps, engine, relieve } = await fullNode();
  engine.removeContainer = () => Promise.reject(new Error('the engine is down'));
  await relieve();
  expect(steps).toEqual(['pool', 'build cache', 'previews', 'revisions', 'logs except []']);
});

test('failed tasks lose their containers last, and the last failure of a service keeps its log for a day', async () => {
  const { steps, task, tasks, relieve } = await fullNode();
  tasks.unshift(
    task('yesterday', 'cron', 'failed', 25 * HOUR_MS),
    task('first', 'db', 'failed', 2 * HOUR_MS),
    task('anonymous', 'cache', 'shutdown', 2 * HOUR_MS),
    task('second', 'db', 'failed', HOUR_MS),
    task('fresh', 'web', 'failed', 1_000),
  );
  await relieve();
  const removed = ['old', 'yesterday', 'first', 'second'].map((id) => `container ${id}`);
  expect(steps).toEqual([
    'pool',
    ...removed,
    'build cache',
    'previews',
    'revisions',
    'logs except [second,fresh]',
    'trash',
  ]);
});
