import { afterAll, afterEach, beforeAll, describe, expect, type TestOptions, test } from 'vitest';
import { messageOf } from '../../../../src/base/index.ts';
import type { ContainerLogOptions } from '../../../../src/engine/interface/container.ts';
import { type ContainerId, compareTimestamps } from '../../../../src/model/index.ts';
import { appliesIf } from '../../skip.ts';
import { eachRecord } from '../log-records.ts';
import { CALL_TIMEOUT_MS, EngineHarness, type EngineSuite, logText, shell } from './harness.ts';
import { healthCheckTests } from './health.ts';

export { type EngineSuite, type EngineUnderTest, PROGRAM_LABEL, type SuiteProgram } from './harness.ts';

/** Defines the contract tests that every `Engine` implementation must pass. Call it at the top level of a test file. */
export function engineSuite(suite: EngineSuite): void {
  describe(`the ${suite.name} engine`, () => {
    const harness = new EngineHarness(suite);
    beforeAll(() => harness.start());
    afterEach(() => harness.removeContainers());
    afterAll(() => harness.stop());
    lifecycleTests(harness);
    errorTests(harness);
    stopTests(harness);
    eventTests(harness);
    describe('output', requires(suite, 'logs'), () => logTests(harness));
    test('reports OOMKilled for a container that exceeds its memory limit', requires(suite, 'oom'), async () => {
      const id = await harness.run('eatsMemory');
      const { State } = await harness.waitForExit(id);
      expect(State).toMatchObject({ OOMKilled: true, ExitCode: 137 });
    });
    describe('health checks', () => healthCheckTests(harness, requires(suite, 'checks')));
    cancellationTests(harness);
    reopenTests(harness);
  });
}

function lifecycleTests(harness: EngineHarness): void {
  test('describes the platform, resources and engine version of its host', async () => {
    const description = await harness.engine.describe(harness.signal());
    expect(description.Platform).toMatchObject({ OS: 'linux' });
    expect(description.Platform?.Architecture).toMatch(/^(x86_64|aarch64)$/);
    expect(description.Resources?.NanoCPUs).toBeGreaterThanOrEqual(1_000_000_000);
    expect(description.Resources?.MemoryBytes).toBeGreaterThan(16_777_216);
    expect(description.Engine?.EngineVersion).not.toBe('');
  });

  test('creates, starts, stops and removes a container', async () => {
    const id = await harness.create('serves', { name: 'life' });
    expect(id).toMatch(/^[0-9a-f]{64}$/);
    const created = await harness.inspect(id);
    expect(created).toMatchObject({ Id: id, Name: `/${harness.name('life')}` });
    expect(created.State).toMatchObject({ Status: 'created', Running: false, Pid: 0 });
    await harness.engine.startContainer(id, harness.signal());
    const running = await harness.inspect(id);
    expect(running.State).toMatchObject({ Status: 'running', Running: true, ExitCode: 0 });
    expect(running.State.Pid).toBeGreaterThan(1);
    expect(Date.parse(running.State.StartedAt)).toBeGreaterThanOrEqual(Date.parse(created.Created));
    await harness.waitForReady(id);
    await harness.engine.stopContainer(id, 10_000, harness.signal());
    const exited = await harness.inspect(id);
    expect(exited.State).toMatchObject({ Status: 'exited', Running: false, Pid: 0 });
    expect(Date.parse(exited.State.FinishedAt)).toBeGreaterThanOrEqual(Date.parse(exited.State.StartedAt));
    await harness.engine.removeContainer(id, harness.signal());
    expect(await harness.engine.inspectContainer(id, harness.signal())).toBeUndefined();
  });

  test.each([
    ['succeeds', 0],
    ['fails', 7],
  ] as const)('reports that a container that %s exited with code %i', async (program, code) => {
    const { State } = await harness.waitForExit(await harness.run(program));
    expect(State).toMatchObject({ Status: 'exited', Running: false, ExitCode: code, OOMKilled: false });
  });

  test('finds containers by name, by label key, and by label key and value', async () => {
    const web = await harness.create('serves', { name: 'web', labels: { tier: 'front', suite: 'labels' } });
    const store = await harness.create('serves', { name: 'store', labels: { tier: 'back', suite: 'labels' } });
    await harness.engine.startContainer(web, harness.signal());
    const byName = await harness.engine.inspectContainer(harness.name('web'), harness.signal());
    expect(byName?.Id).toBe(web);
    const idsWithLabel = async (label: string) =>
      (await harness.engine.listContainers(label, harness.signal())).map(({ Id }) => Id).sort();
    expect(await idsWithLabel('suite=labels')).toEqual([web, store].sort());
    expect(await idsWithLabel('tier')).toEqual([web, store].sort());
    expect(await idsWithLabel('tier=back')).toEqual([store]);
    expect(await idsWithLabel('tier=none')).toEqual([]);
    const [first] = await harness.engine.listContainers('tier=front', harness.signal());
    expect(first).toMatchObject({ State: { Status: 'running' }, Config: { Labels: { tier: 'front' } } });
  });

  test('start, stop and remove are idempotent', async () => {
    const id = await harness.run('serves');
    await harness.waitForReady(id);
    await harness.engine.startContainer(id, harness.signal());
    await harness.engine.stopContainer(id, 10_000, harness.signal());
    const { State } = await harness.inspect(id);
    await harness.engine.stopContainer(id, 10_000, harness.signal());
    expect((await harness.inspect(id)).State).toEqual(State);
    await harness.engine.removeContainer(id, harness.signal());
    await harness.engine.removeContainer(id, harness.signal());
  });

  test('removes a running container when two calls race', async () => {
    const id = await harness.run('ignoresStop');
    await Promise.all([1, 2].map(() => harness.engine.removeContainer(id, harness.signal())));
    expect(await harness.engine.inspectContainer(id, harness.signal())).toBeUndefined();
  });

  test('starts twenty containers concurrently', async () => {
    const ids = await Promise.all(Array.from({ length: 20 }, () => harness.run('serves')));
    const pids = await Promise.all(ids.map(async (id) => (await harness.inspect(id)).State.Pid));
    expect(new Set(pids).size).toBe(20);
    await Promise.all(ids.map((id) => harness.engine.removeContainer(id, harness.signal())));
  });
}

function errorTests(harness: EngineHarness): void {
  test('rejects a container name that is in use and names it in the error', async () => {
    await harness.create('serves', { name: 'taken' });
    const error = await captureError(harness.create('serves', { name: 'taken' }));
    expect(error).toMatchObject({ code: 'container-name-taken' });
    expect(error.message).toContain(harness.name('taken'));
  });

  test('rejects an unknown image', async () => {
    expect(await harness.engine.findImage('no-such-image-here:1', harness.signal())).toBeUndefined();
    const create = { Image: 'no-such-image-here:1' };
    const error = await captureError(
      harness.engine.createContainer(harness.name('noimage'), create, { signal: harness.signal() }),
    );
    expect(error.message).toContain('No such image: no-such-image-here:1');
  });

  test('finds an image by name and returns its ID', async () => {
    const image = await harness.engine.findImage(harness.suite.image, harness.signal());
    expect(image?.id).toMatch(/^sha256:[0-9a-f]{64}$/);
  });

  test('fails to start or stop a missing container, and inspects it as undefined', async () => {
    // No engine has a container with this ID.
    const id = 'f'.repeat(64) as ContainerId;
    expect(await harness.engine.inspectContainer(id, harness.signal())).toBeUndefined();
    expect((await captureError(harness.engine.startContainer(id, harness.signal()))).message).toMatch(
      /No such container/,
    );
    expect((await captureError(harness.engine.stopContainer(id, 1000, harness.signal()))).message).toMatch(
      /No such container/,
    );
  });
}

function stopTests(harness: EngineHarness): void {
  test('reports the exit code of a container that handles the stop signal', async () => {
    const id = await harness.run('serves');
    await harness.waitForReady(id);
    await harness.engine.stopContainer(id, 20_000, harness.signal());
    expect((await harness.inspect(id)).State).toMatchObject({ Running: false, ExitCode: 3 });
  });

  test('kills a container that ignores the stop signal only after the grace period', async () => {
    const id = await harness.run('ignoresStop');
    await harness.waitForReady(id);
    const startedAt = performance.now();
    await harness.engine.stopContainer(id, 1_000, harness.signal());
    expect(performance.now() - startedAt).toBeGreaterThanOrEqual(950);
    expect((await harness.inspect(id)).State).toMatchObject({ Running: false, ExitCode: 137 });
  });

  test('sends the stop signal that is configured on the container', requires(harness.suite, 'ownSignal'), async () => {
    const id = await harness.run('ownSignal');
    await harness.waitForReady(id);
    await harness.engine.stopContainer(id, 20_000, harness.signal());
    expect((await harness.inspect(id)).State).toMatchObject({ Running: false, ExitCode: 21 });
  });
}

function eventTests(harness: EngineHarness): void {
  test('emits events in order, with labels and accurate timestamps', async () => {
    const id = await harness.create('serves', { labels: { suite: 'events' } });
    await harness.engine.startContainer(id, harness.signal());
    await harness.waitForReady(id);
    await harness.engine.stopContainer(id, 10_000, harness.signal());
    await harness.engine.removeContainer(id, harness.signal());
    await harness.waitForEvent(id, 'removed');
    const seen = harness.lifecycleEvents(id);
    expect(seen.map(({ kind }) => kind)).toEqual(['created', 'started', 'signaled', 'died', 'removed']);
    expect(seen.every(({ labels }) => labels.suite === 'events')).toBe(true);
    const times = seen.map(({ at }) => at);
    expect(times).toEqual([...times].sort(compareTimestamps));
    expect(Math.abs(Date.parse(times[0] ?? '') - Date.now())).toBeLessThan(CALL_TIMEOUT_MS);
  });

  test('delivers events that occur after the watch yields listening', async () => {
    const stop = new AbortController();
    const watch = harness.engine.watch(stop.signal)[Symbol.asyncIterator]();
    expect((await watch.next()).value).toBe('listening');
    const id = await harness.create('serves');
    for (;;) {
      const { value } = await watch.next();
      if (value !== 'listening' && value?.id === id) {
        expect(value).toMatchObject({ kind: 'created' });
        break;
      }
    }
    stop.abort();
    expect((await watch.next()).done).toBe(true);
  });
}

function logTests(harness: EngineHarness): void {
  const all: ContainerLogOptions = { stdout: true, stderr: true, follow: false };

  test('returns stdout and stderr with accurate timestamps', async () => {
    const id = await harness.run('talks');
    const { State } = await harness.waitForExit(id);
    const records = await harness.logs(id, all);
    const texts = (stream: string) => records.filter((record) => record.stream === stream).map(logText);
    expect(texts('stdout')).toEqual(['out 1\n', 'out 2\n']);
    expect(texts('stderr')).toEqual(['err 1\n', 'err 2\n']);
    const times = records.map(({ at }) => Date.parse(at));
    expect(Math.min(...times)).toBeGreaterThanOrEqual(Date.parse(State.StartedAt) - 50);
    expect(Math.max(...times)).toBeLessThanOrEqual(Date.parse(State.FinishedAt) + 50);
    expect(Math.max(...times) - Math.min(...times)).toBeGreaterThanOrEqual(280);
    expect((await harness.logs(id, { ...all, stderr: false })).map(logText)).toEqual(['out 1\n', 'out 2\n']);
  });

  test('filters log lines by tail and since', async () => {
    const id = await harness.run('prints');
    await harness.waitForExit(id);
    const allRecords = await harness.logs(id, all);
    expect(allRecords.map(logText)).toEqual(Array.from({ length: 20 }, (_, at) => `line ${at + 1}\n`));
    expect((await harness.logs(id, { ...all, tail: 3 })).map(logText)).toEqual(['line 18\n', 'line 19\n', 'line 20\n']);
    expect(await harness.logs(id, { ...all, tail: 0 })).toEqual([]);
    const since = allRecords[9]?.at ?? '';
    const expected = allRecords.filter(({ at }) => at >= since).map(logText);
    expect((await harness.logs(id, { ...all, since })).map(logText)).toEqual(expected);
    const later = new Date(Date.parse(allRecords[19]?.at ?? '') + 1000).toISOString();
    expect(await harness.logs(id, { ...all, since: later })).toEqual([]);
  });

  test('returns a very long line in full', async () => {
    const id = await harness.create('prints', {
      create: { Cmd: shell('head -c 100000 /dev/zero | tr "\\0" x; echo; echo end') },
    });
    await harness.engine.startContainer(id, harness.signal());
    await harness.waitForExit(id);
    expect((await harness.logs(id, all)).map(logText).join('')).toBe(`${'x'.repeat(100_000)}\nend\n`);
  });

  test('merges all output into a timestamped stdout stream with a TTY', async () => {
    const script = 'echo out; echo err >&2; head -c 40000 /dev/zero | tr "\\0" x; echo; echo end';
    const id = await harness.create('prints', { create: { Cmd: shell(script), Tty: true } });
    await harness.engine.startContainer(id, harness.signal());
    await harness.waitForExit(id);
    const records = await harness.logs(id, all);
    expect(records.map(logText).join('')).toBe(`out\r\nerr\r\n${'x'.repeat(40_000)}\r\nend\r\n`);
    expect(records.every(({ at, stream }) => stream === 'stdout' && !Number.isNaN(Date.parse(at)))).toBe(true);
  });

  test('follows new lines until the container exits', async () => {
    const id = await harness.run('serves');
    const texts: string[] = [];
    for await (const record of eachRecord(harness.engine.logs(id, { ...all, follow: true }, harness.signal()))) {
      texts.push(logText(record));
      expect((await harness.inspect(id)).State.Running).toBe(true);
      await harness.engine.stopContainer(id, 10_000, harness.signal());
    }
    expect(texts).toEqual(['ready\n']);
  });

  test('ends the log stream when its signal is aborted', async () => {
    const id = await harness.run('serves');
    const stop = new AbortController();
    const iterator = eachRecord(harness.engine.logs(id, { ...all, follow: true }, stop.signal))[Symbol.asyncIterator]();
    expect((await iterator.next()).done).toBe(false);
    const next = iterator.next();
    stop.abort();
    expect((await next).done).toBe(true);
  });
}

function cancellationTests(harness: EngineHarness): void {
  test('rejects with the abort reason and does nothing if the signal is already aborted', async () => {
    const signal = AbortSignal.abort(new Error('canceled'));
    const name = harness.name('aborted');
    const create = harness.containerConfig('serves', {});
    expect((await captureError(harness.engine.createContainer(name, create, { signal }))).message).toBe('canceled');
    expect(await harness.engine.inspectContainer(name, harness.signal())).toBeUndefined();
    expect((await captureError(harness.engine.describe(signal))).message).toBe('canceled');
  });

  test('rejects an in-flight call when its signal is aborted', async () => {
    const id = await harness.run('ignoresStop');
    const stop = new AbortController();
    const stopResult = captureError(harness.engine.stopContainer(id, 600_000, stop.signal));
    stop.abort(new Error('canceled in flight'));
    expect((await stopResult).message).toBe('canceled in flight');
  });
}

function reopenTests(harness: EngineHarness): void {
  test('keeps containers running while the adapter is closed', async () => {
    const running = await harness.run('serves', { labels: { suite: 'survival' } });
    await harness.waitForReady(running);
    const before = await harness.inspect(running);
    await harness.reopen();
    const [after] = await harness.engine.listContainers('suite=survival', harness.signal());
    expect(after?.State).toEqual(before.State);
    await harness.engine.stopContainer(running, 10_000, harness.signal());
    expect((await harness.waitForExit(running)).State.ExitCode).toBe(3);
  });
}

/** Returns the error that a call rejects with. Throws if the call succeeds. */
async function captureError(call: Promise<unknown>): Promise<Error> {
  try {
    await call;
  } catch (error) {
    if (error instanceof Error) return error;
    throw new Error(`the call rejected with a value that is not an Error: ${messageOf(error)}`);
  }
  throw new Error('expected the call to fail, but it succeeded');
}

type OptionalFeature = NonNullable<EngineSuite['unsupportedFeatures']>[number];

/** The reason for skipping each feature's tests on an engine that does not run real processes. */
const skipReasons: Readonly<Record<OptionalFeature, string>> = {
  logs: 'its containers produce no output',
  oom: 'its containers use no memory',
  ownSignal: 'its containers have no processes that could handle signals',
  checks: 'its containers cannot run health checks',
};

/** Returns options that skip a test on an engine that does not have the feature. */
function requires(suite: EngineSuite, feature: OptionalFeature): TestOptions {
  return appliesIf(
    !suite.unsupportedFeatures?.includes(feature),
    `not supported by the ${suite.name} engine: ${skipReasons[feature]}`,
  );
}
