import { describe, expect, test } from 'vitest';
import { silentLog } from '../../../test/support/agent/world.ts';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { SimulatedEngine } from '../../../test/support/engine/simulated/index.ts';
import { type Engine, type EngineImage, engineError, type PullOptions } from '../../engine/index.ts';
import { nodeError } from '../../node/index.ts';
import { WorkQueue } from '../task/work-queue.ts';
import {
  FAILED_PULL_MEMORY_MS,
  type FetchImage,
  ImageShelf,
  MADE_HERE_PATIENCE_MS,
  PULL_STALL_MS,
  REGISTRY_PATIENCE_MS,
} from './image-puller.ts';

const { signal } = new AbortController();
const settled = () => new Promise((resolve) => setImmediate(resolve));

/** A shelf whose pulls go on until the test says how they end. */
function shelf(local?: EngineImage, { endsAtOnce = true, fetch }: { endsAtOnce?: boolean; fetch?: FetchImage } = {}) {
  const clock = new ManualClock();
  const pulls: Array<PullOptions & PromiseWithResolvers<EngineImage>> = [];
  const engine: Engine = Object.assign(new SimulatedEngine({ clock }), {
    findImage: () => Promise.resolve(fetched ?? local),
    pullImage: (_reference: string, options: PullOptions) => {
      const pull = { ...options, ...Promise.withResolvers<EngineImage>() };
      if (endsAtOnce) options.signal.addEventListener('abort', () => pull.reject(options.signal.reason));
      pulls.push(pull);
      return pull.promise;
    },
  });
  const warned: string[] = [];
  const log = { ...silentLog, warn: (_facts: unknown, event: string) => void warned.push(event) };
  let fetched: EngineImage | undefined;
  const fetchHere: FetchImage = async (reference, inner) => {
    const outcome = (await fetch?.(reference, inner)) ?? { isHere: false };
    if (outcome.isHere) fetched = made;
    return outcome;
  };
  const options = { engine, clock, queue: new WorkQueue(1, clock), log, prefersLocalImages: false };
  const images = new ImageShelf({ ...options, fetch: fetchHere });
  const ensure = () => {
    const state = { outcome: 'waiting' };
    images.ensure('app:1', undefined, signal).then(
      () => {
        state.outcome = 'here';
      },
      (error: Error) => {
        state.outcome = error.message;
      },
    );
    return state;
  };
  return { clock, pulls, ensure, warned, images };
}

const made: EngineImage = { id: 'sha256:a', repoDigests: [] };
const pulled: EngineImage = { id: 'sha256:a', repoDigests: ['app@sha256:b'] };

describe('an image that is here', () => {
  test.each([
    ['was made here', made, MADE_HERE_PATIENCE_MS],
    ['came from a registry', pulled, REGISTRY_PATIENCE_MS],
  ])('and %s waits for a silent registry for its time only, then not again for a while', async (_how, local, patienceMs) => {
    const { clock, pulls, ensure } = shelf(local);
    const first = ensure();
    await settled();
    clock.advance(patienceMs - 1);
    await settled();
    expect(first.outcome).toBe('waiting');
    clock.advance(1);
    await settled();
    const second = ensure();
    await settled();
    expect([first.outcome, second.outcome, pulls.length]).toEqual(['here', 'here', 1]);
    clock.advance(FAILED_PULL_MEMORY_MS + PULL_STALL_MS);
    await settled();
    const third = ensure();
    await settled();
    expect([third.outcome, pulls.length]).toEqual(['waiting', 2]);
  });

  test('a pull that fails under many tasks is told once, and again after its time', async () => {
    const { clock, pulls, ensure, warned } = shelf(pulled);
    const waiting = [ensure(), ensure(), ensure()];
    await settled();
    pulls[0]?.reject(engineError('simulated-outage'));
    await settled();
    expect(waiting.map(({ outcome }) => outcome)).toEqual(['here', 'here', 'here']);
    expect(warned).toEqual(['pull failed']);
    clock.advance(FAILED_PULL_MEMORY_MS);
    ensure();
    await settled();
    pulls[1]?.reject(engineError('simulated-outage'));
    await settled();
    expect(warned).toHaveLength(2);
  });

  test('waits for a registry that has answered until the new one is whole', async () => {
    const { clock, pulls, ensure } = shelf(pulled);
    const wait = ensure();
    await settled();
    pulls[0]?.onProgress?.({ status: 'Pulling from app' });
    await settled();
    clock.advance(PULL_STALL_MS - 1);
    await settled();
    expect(wait.outcome).toBe('waiting');
    pulls[0]?.resolve(pulled);
    await settled();
    expect(wait.outcome).toBe('here');
  });
});

describe('an image that is not here', () => {
  test('waits as long as the registry sends anything, and is given up when it stalls', async () => {
    const { clock, pulls, ensure } = shelf();
    const wait = ensure();
    await settled();
    for (let step = 0; step < 5; step++) {
      clock.advance(PULL_STALL_MS - 1);
      pulls[0]?.onProgress?.({ status: 'Downloading' });
    }
    await settled();
    expect(wait.outcome).toBe('waiting');
    clock.advance(PULL_STALL_MS);
    await settled();
    expect(wait.outcome).toMatch(/^No such image: app:1 \(pull: /);
  });

  test('can’t be had: its name and the reason are told', async () => {
    const { pulls, ensure } = shelf();
    const wait = ensure();
    await settled();
    pulls[0]?.reject(engineError('simulated-outage'));
    await settled();
    expect(wait.outcome).toMatch(/^No such image: app:1 \(pull: Cannot connect/);
  });
});

test('a shelf that closes gives its pulls up, waits until the engine has ended them, and begins no other', async () => {
  const { pulls, ensure, images } = shelf(undefined, { endsAtOnce: false });
  const waiting = ensure();
  await settled();
  let isClosed = false;
  const closing = images.close().then(() => {
    isClosed = true;
  });
  await settled();
  const [pull] = pulls;
  expect([pull?.signal.aborted, waiting.outcome, isClosed]).toEqual([true, expect.stringMatching(/given up/), false]);
  pull?.reject(new Error('ended'));
  await closing;
  const late = ensure();
  await settled();
  expect([late.outcome, pulls.length]).toEqual([expect.stringMatching(/given up/), 1]);
});

describe('an image that is not here', () => {
  test.each([
    [
      'refuses it',
      (pull: PromiseWithResolvers<EngineImage> | undefined) => pull?.reject(engineError('simulated-outage')),
    ],
    ['is silent', () => undefined],
  ])('comes from another node when its registry %s; tasks share one fetch', async (_how, answer) => {
    const asked: string[] = [];
    const fetch = async (reference: string) => ({ isHere: asked.push(reference) > 0 });
    const { clock, pulls, ensure } = shelf(undefined, { fetch });
    const tasks = [ensure(), ensure()];
    await settled();
    answer(pulls[0]);
    clock.advance(REGISTRY_PATIENCE_MS);
    await settled();
    expect([tasks.map(({ outcome }) => outcome), asked]).toEqual([['here', 'here'], ['app:1']]);
  });

  test('says why it did not come from a node that has it, by name and by id', async () => {
    const failure = nodeError('image-not-brought', { from: 'm', to: 'n', reason: 'the disk is full' });
    const { pulls, ensure, images } = shelf(undefined, { fetch: async () => ({ isHere: false, failure }) });
    const task = ensure();
    await settled();
    pulls[0]?.reject(new Error('access denied'));
    await settled();
    expect(task.outcome).toBe(
      'No such image: app:1 (pull: access denied) (transfer from node m to n: the disk is full)',
    );
    const id = `sha256:${'a'.repeat(64)}`;
    await expect(images.ensure(id, undefined, signal)).rejects.toThrow(
      `${id} (transfer from node m to n: the disk is full)`,
    );
  });

  test('is still waited for when no node has it either', async () => {
    const { clock, pulls, ensure } = shelf(undefined, { fetch: async () => ({ isHere: false }) });
    const task = ensure();
    await settled();
    clock.advance(REGISTRY_PATIENCE_MS);
    await settled();
    expect(task.outcome).toBe('waiting');
    pulls[0]?.resolve(pulled);
    await settled();
    expect(task.outcome).toBe('here');
  });
});
