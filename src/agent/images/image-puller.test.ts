import { describe, expect, test } from 'vitest';
import { silentLog } from '../../../test/support/agent/world.ts';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { simulatedError } from '../../../test/support/engine/simulated/errors.ts';
import { SimulatedEngine } from '../../../test/support/engine/simulated/index.ts';
import { distributionError } from '../../distribution/errors.ts';
import type { Engine, EngineImage, PullOptions } from '../../engine/index.ts';
import type { TaskId } from '../../model/index.ts';
import { WorkQueue } from '../task/work-queue.ts';
import {
  FAILED_PULL_TTL_MS,
  type FetchImage,
  type FindCredentials,
  ImagePuller,
  PULL_STALL_MS,
  REGISTRY_TIMEOUT_MS,
  SOURCE_OUTAGE_MS,
  TRANSFER_RETRY_DELAYS_MS,
} from './image-puller.ts';

const { signal } = new AbortController();
const settled = () => new Promise((resolve) => setImmediate(resolve));

/** Creates an image puller whose pulls stay pending until the test settles them. */
function createPuller(
  local?: EngineImage,
  {
    rejectsOnAbort = true,
    fetch,
    findCredentials,
  }: { rejectsOnAbort?: boolean; fetch?: FetchImage; findCredentials?: FindCredentials } = {},
) {
  const clock = new ManualClock();
  const pulls: Array<PullOptions & PromiseWithResolvers<EngineImage>> = [];
  const engine: Engine = Object.assign(new SimulatedEngine({ clock }), {
    findImage: () => Promise.resolve(fetched ?? local),
    pullImage: (_reference: string, options: PullOptions) => {
      const pull = { ...options, ...Promise.withResolvers<EngineImage>() };
      if (rejectsOnAbort) options.signal.addEventListener('abort', () => pull.reject(options.signal.reason));
      pulls.push(pull);
      return pull.promise;
    },
  });
  const warnings: string[] = [];
  const log = { ...silentLog, warn: (_fields: unknown, event: string) => void warnings.push(event) };
  let fetched: EngineImage | undefined;
  const fetchAndStore: FetchImage = async (...request) => {
    const outcome = (await fetch?.(...request)) ?? { isAvailable: false };
    if (outcome.isAvailable) fetched = builtLocally;
    return outcome;
  };
  const options = { engine, clock, queue: new WorkQueue(1, clock), log, prefersLocalImages: false };
  const images = new ImagePuller({ ...options, fetch: fetchAndStore, findCredentials });
  const ensure = (version = '1') => {
    const state = { outcome: 'waiting', notices: [] as unknown[] };
    const notify = (text: string | undefined) => void state.notices.push(text);
    images.ensure('app:1', undefined, signal, { version, onWaiting: notify, onFallback: notify }).then(
      () => {
        state.outcome = 'available';
      },
      (error: Error) => {
        state.outcome = error.message;
      },
    );
    return state;
  };
  return { clock, pulls, ensure, warnings, images };
}

const builtLocally: EngineImage = { id: 'sha256:a', repoDigests: [] };
const pulled: EngineImage = { id: 'sha256:a', repoDigests: ['app@sha256:b'] };

describe('an image that exists locally', () => {
  test.each([
    ['was built locally', builtLocally],
    ['was pulled under another name', { ...pulled, repoDigests: ['other@sha256:b'] }],
  ])('and %s is used without contacting a registry', async (_how, local) => {
    const { pulls, ensure } = createPuller(local);
    const task = ensure();
    await settled();
    expect([task.outcome, pulls.length]).toEqual(['available', 0]);
  });

  test('waits for a slow registry, and says so', async () => {
    const { clock, pulls, ensure } = createPuller(pulled);
    const task = ensure();
    await settled();
    clock.advance(PULL_STALL_MS - 1);
    await settled();
    expect(task).toEqual({ outcome: 'waiting', notices: ['waiting for the registry of app:1'] });
    pulls[0]?.onProgress?.({ status: 'Pulling from app' });
    pulls[0]?.resolve(pulled);
    await settled();
    expect(task).toEqual({ outcome: 'available', notices: [expect.any(String), undefined] });
  });

  test('is used with a warning after a failed pull, which only another version repeats at once', async () => {
    const { pulls, ensure } = createPuller(pulled);
    const first = ensure();
    await settled();
    pulls[0]?.reject(new Error('access denied'));
    await settled();
    const [second, updated] = [ensure(), ensure('2')];
    await settled();
    const warned = { outcome: 'available', notices: [expect.stringMatching(/may be outdated.*access denied/)] };
    expect([first, second, updated.outcome, pulls.length]).toEqual([warned, warned, 'waiting', 2]);
  });

  test('logs a failed pull once for all waiting tasks, and again after the failure expires', async () => {
    const { clock, pulls, ensure, warnings } = createPuller(pulled);
    const waiting = [ensure(), ensure(), ensure()];
    await settled();
    pulls[0]?.reject(simulatedError('simulated-outage'));
    await settled();
    expect(waiting.map(({ outcome }) => outcome)).toEqual(['available', 'available', 'available']);
    expect(warnings).toEqual(['pull failed']);
    clock.advance(FAILED_PULL_TTL_MS);
    ensure();
    await settled();
    pulls[1]?.reject(simulatedError('simulated-outage'));
    await settled();
    expect(warnings).toHaveLength(2);
  });

  test('waits for the pull to finish once the registry has responded', async () => {
    const { clock, pulls, ensure } = createPuller(pulled);
    const wait = ensure();
    await settled();
    pulls[0]?.onProgress?.({ status: 'Pulling from app' });
    await settled();
    clock.advance(PULL_STALL_MS - 1);
    await settled();
    expect(wait.outcome).toBe('waiting');
    pulls[0]?.resolve(pulled);
    await settled();
    expect(wait.outcome).toBe('available');
  });
});

describe('an image that does not exist locally', () => {
  test('waits while the pull makes progress and fails when it stalls', async () => {
    const { clock, pulls, ensure } = createPuller();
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

  test('reports the image name and the reason when the pull fails', async () => {
    const { pulls, ensure } = createPuller();
    const wait = ensure();
    await settled();
    pulls[0]?.reject(simulatedError('simulated-outage'));
    await settled();
    expect(wait.outcome).toMatch(/^No such image: app:1 \(pull: Cannot connect/);
  });
});

test('close aborts pulls, waits for the engine to end them, and starts no new ones', async () => {
  const { pulls, ensure, images } = createPuller(undefined, { rejectsOnAbort: false });
  const waiting = ensure();
  await settled();
  let isClosed = false;
  const closing = images.close().then(() => {
    isClosed = true;
  });
  await settled();
  const [pull] = pulls;
  expect([pull?.signal.aborted, waiting.outcome, isClosed]).toEqual([
    true,
    expect.stringMatching(/was canceled/),
    false,
  ]);
  pull?.reject(new Error('ended'));
  await closing;
  const late = ensure();
  await settled();
  expect([late.outcome, pulls.length]).toEqual([expect.stringMatching(/was canceled/), 1]);
});

describe('fetching a missing image from another node', () => {
  const id = `sha256:${'a'.repeat(64)}`;
  const interruption = distributionError('image-transfer-failed', {
    from: 'm',
    to: 'n',
    reason: 'the connection was lost',
  });

  async function passRetries(clock: ManualClock): Promise<void> {
    for (const delayMs of TRANSFER_RETRY_DELAYS_MS) {
      await settled();
      clock.advance(delayMs);
    }
  }

  test.each([
    [
      'returns an error',
      (pull: PromiseWithResolvers<EngineImage> | undefined) => pull?.reject(simulatedError('simulated-outage')),
    ],
    ['does not respond', () => undefined],
  ])('shares one fetch between tasks when the registry %s', async (_how, respond) => {
    const requested: string[] = [];
    const fetch = async (reference: string) => ({ isAvailable: requested.push(reference) > 0 });
    const { clock, pulls, ensure } = createPuller(undefined, { fetch });
    const tasks = [ensure(), ensure()];
    await settled();
    respond(pulls[0]);
    clock.advance(REGISTRY_TIMEOUT_MS);
    await settled();
    expect([tasks.map(({ outcome }) => outcome), requested]).toEqual([['available', 'available'], ['app:1']]);
  });

  test('reports why the transfer failed, for both an image name and an image ID', async () => {
    const failure = distributionError('image-transfer-failed', { from: 'm', to: 'n', reason: 'the disk is full' });
    const { clock, pulls, ensure, images } = createPuller(undefined, {
      fetch: async () => ({ isAvailable: false, failure }),
    });
    const task = ensure();
    await settled();
    pulls[0]?.reject(new Error('access denied'));
    await settled();
    expect(task.outcome).toBe(
      'No such image: app:1 (pull: access denied) (transfer from node m to n: the disk is full)',
    );
    const outcome = images.ensure(id, undefined, signal).catch((error: Error) => error.message);
    await passRetries(clock);
    expect(await outcome).toBe(`No such image: ${id} (transfer from node m to n: the disk is full)`);
  });

  test('repeats an interrupted transfer of a built image, and says why the task waits', async () => {
    let attempts = 0;
    const fetch = async () => (++attempts < 3 ? { isAvailable: false, failure: interruption } : { isAvailable: true });
    const { clock, images } = createPuller(undefined, { fetch });
    const notices: unknown[] = [];
    const task = images.ensure(id, undefined, signal, { onWaiting: (text) => void notices.push(text) });
    await Promise.all([task, passRetries(clock)]);
    expect(attempts).toBe(3);
    expect(notices).toContain('retrying the transfer of the image from node m to n: the connection was lost');
  });

  /** Starts a transfer that is cut off after some data. Each later attempt gets the result of `retry`. */
  function interruptTransfer(retry: FetchImage) {
    let attempts = 0;
    const fetch: FetchImage = async (reference, inner, onProgress) => {
      if (attempts++ > 0) return await retry(reference, inner, onProgress);
      onProgress(10, 100);
      return { isAvailable: false, failure: interruption };
    };
    const { clock, images } = createPuller(undefined, { fetch });
    let outcome = 'waiting';
    images.ensure(id, undefined, signal).then(
      () => (outcome = 'available'),
      (error: Error) => (outcome = error.message),
    );
    return async function outcomeAfter(durationMs: number): Promise<string> {
      for (let elapsedMs = 0; elapsedMs < durationMs; elapsedMs += 1_000) {
        clock.advance(1_000);
        await settled();
      }
      return outcome;
    };
  }

  test.each([
    ['is unreachable', () => interruption],
    ['is not among the nodes that respond', () => undefined],
  ])('completes an interrupted transfer whose source %s for minutes', async (_how, failureOf) => {
    let isAvailable = false;
    const outcomeAfter = interruptTransfer(async () => ({ isAvailable, failure: failureOf() }));
    expect(await outcomeAfter(SOURCE_OUTAGE_MS - 10_000)).toBe('waiting');
    isAvailable = true;
    expect(await outcomeAfter(10_000)).toBe('available');
  });

  test('fails with the cause of the interruption if the source does not return', async () => {
    const outcomeAfter = interruptTransfer(async () => ({ isAvailable: false }));
    expect(await outcomeAfter(SOURCE_OUTAGE_MS + 60_000)).toContain('the connection was lost');
  });

  test('does not wait for minutes if every attempt fails after some data, as on a full disk', async () => {
    const outcomeAfter = interruptTransfer(async (_reference, _signal, onProgress) => {
      onProgress(10, 100);
      return { isAvailable: false, failure: interruption };
    });
    expect(await outcomeAfter(40_000)).toContain('No such image');
  });

  test('fails without a delay if no node has a built image', async () => {
    const { images } = createPuller();
    await expect(images.ensure(id, undefined, signal)).rejects.toMatchObject({ code: 'no-such-image' });
  });

  test('starts no further transfer after the task was stopped', async () => {
    let attempts = 0;
    const fetch = async () => {
      attempts++;
      return { isAvailable: false, failure: interruption };
    };
    const { images } = createPuller(undefined, { fetch });
    const stop = new AbortController();
    const task = images.ensure(id, undefined, stop.signal);
    await settled();
    stop.abort();
    await expect(task).rejects.toMatchObject({ code: 'step-canceled' });
    expect(attempts).toBe(1);
  });

  test('keeps waiting for the pull when no node has the image', async () => {
    const { clock, pulls, ensure } = createPuller(undefined, { fetch: async () => ({ isAvailable: false }) });
    const task = ensure();
    await settled();
    clock.advance(REGISTRY_TIMEOUT_MS);
    await settled();
    expect(task.outcome).toBe('waiting');
    pulls[0]?.resolve(pulled);
    await settled();
    expect(task.outcome).toBe('available');
  });
});

describe("the cluster's registry credentials", () => {
  const [own, stored] = [{ RegistryAuth: 'own' }, { RegistryAuth: 'stored' }];
  const context = { version: 'web/1', taskId: 'task1' as TaskId };

  test('are looked up once for all tasks of a version that has none of its own', async () => {
    let lookups = 0;
    const findCredentials = async () => {
      lookups++;
      await settled();
      return stored;
    };
    const { images, pulls } = createPuller(undefined, { findCredentials });
    const tasks = [1, 2, 3].map(() => images.ensure('app:1', undefined, signal, context));
    await expect.poll(() => pulls.map(({ credentials }) => credentials)).toEqual([stored]);
    pulls[0]?.resolve(builtLocally);
    await Promise.all(tasks);
    expect(lookups).toBe(1);
  });

  test('are given by the caller if there is no task', async () => {
    const { images, pulls } = createPuller(undefined, { findCredentials: () => expect.unreachable() });
    const pull = images.ensure('app:1', undefined, signal, { login: stored });
    await expect.poll(() => pulls.map(({ credentials }) => credentials)).toEqual([stored]);
    pulls[0]?.resolve(builtLocally);
    await pull;
  });

  test("are tried after a service's own credentials have failed", async () => {
    const { images, pulls } = createPuller(undefined, { findCredentials: async () => stored });
    const task = images.ensure('app:1', own, signal, context);
    await expect.poll(() => pulls.length).toBe(1);
    pulls[0]?.reject(new Error('the token has expired'));
    await expect.poll(() => pulls.map(({ credentials }) => credentials)).toEqual([own, stored]);
    pulls[1]?.resolve(builtLocally);
    await task;
  });
});

test('remembers the ID under which the engine has loaded a fetched image', async () => {
  const [requested = '', id = ''] = [...'ab'].map((digit) => `sha256:${digit.repeat(64)}`);
  const { images } = createPuller(undefined, { fetch: async () => ({ isAvailable: true, id }) });
  await images.ensure(requested, undefined, signal);
  expect([images.engineReference(requested), images.engineReference('app:1')]).toEqual([id, 'app:1']);
});

describe('a long transfer', () => {
  test('from a registry shows its bytes to all waiting tasks, at a limited rate', async () => {
    const { clock, pulls, ensure } = createPuller();
    const tasks = [ensure(), ensure()];
    await settled();
    const emit = (id: string, status: string, progressDetail = {}) =>
      pulls[0]?.onProgress?.({ id, status, progressDetail });
    emit('b', 'Pulling fs layer');
    for (const current of [1024, 2048]) emit('a', 'Downloading', { current, total: 4096 });
    await settled();
    clock.advance(10_000);
    emit('a', 'Pull complete');
    emit('b', 'Downloading', { current: 1024, total: 4096 });
    clock.advance(10_000);
    emit('b', 'Extracting', { current: 2048, total: 4096 });
    clock.advance(10_000);
    emit('b', 'Pull complete');
    pulls[0]?.resolve(pulled);
    await settled();
    clock.advance(10_000);
    for (const { notices } of tasks)
      expect(notices).toEqual([
        'downloading the image: 2 KiB of at least 4 KiB',
        'downloading the image: 5 KiB of 8 KiB',
        'extracting the image: 6 KiB of 8 KiB',
      ]);
  });

  test('from a manager shows its bytes', async () => {
    const copy = Promise.withResolvers<{ isAvailable: boolean }>();
    const fetch: FetchImage = (_reference, _signal, onProgress) => {
      onProgress(1024, 4096);
      return copy.promise;
    };
    const { clock, images } = createPuller(undefined, { fetch });
    const notices: unknown[] = [];
    const ensured = images.ensure(`sha256:${'a'.repeat(64)}`, undefined, signal, {
      onWaiting: (text) => notices.push(text),
    });
    await settled();
    clock.advance(10_000);
    copy.resolve({ isAvailable: true });
    await ensured;
    expect(notices).toEqual(['copying the image from a manager: 1 KiB of 4 KiB']);
  });
});

test.each([
  ['gets a pinned image from another node', `sha256:${'1'.repeat(64)}`],
  ['fails without the ID of a pinned image', undefined],
])('%s if its registry refuses', async (_title, copyId) => {
  const requested: string[] = [];
  const fetch: FetchImage = async (source) => {
    requested.push(source);
    return { isAvailable: true };
  };
  const { images, pulls } = createPuller(undefined, { fetch });
  const reference = `app:1@sha256:${'e'.repeat(64)}`;
  const outcome = images.ensure(reference, undefined, signal, { copyId }).then(
    () => images.engineReference(reference),
    (error) => error.code,
  );
  await settled();
  pulls[0]?.reject(new Error('toomanyrequests'));
  expect([await outcome, requested]).toEqual(copyId ? [copyId, [copyId]] : ['no-such-image', []]);
});
