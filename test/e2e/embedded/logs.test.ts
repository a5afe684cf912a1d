import { existsSync, mkdirSync, readdirSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { EmbeddedEngine } from '../../../src/engine/embedded/index.ts';
import type { ContainerLogOptions } from '../../../src/engine/index.ts';
import type { ContainerId } from '../../../src/model/index.ts';
import { waitFor } from '../../support/command.ts';
import { createEngineFixture, type EngineFixture, stepTimeout, uniqueName } from '../../support/embedded.ts';
import { eachRecord } from '../../support/engine/log-records.ts';

let fixture: EngineFixture;
let engine: EmbeddedEngine;
beforeAll(async () => {
  fixture = await createEngineFixture();
  ({ engine } = fixture);
});
afterAll(() => fixture?.dispose());

async function runToCompletion(
  command: string,
  config: Readonly<Record<string, string>> = {},
  type = 'json-file',
): Promise<ContainerId> {
  const LogConfig = { Type: type, Config: config };
  const id = await engine.createContainer(
    uniqueName(),
    { Image: 'busybox', Cmd: ['sh', '-c', command], HostConfig: { LogConfig } },
    { signal: stepTimeout() },
  );
  await engine.startContainer(id, stepTimeout());
  await engine.waitContainer(id, 'not-running', stepTimeout());
  return id;
}

async function readRecords(
  id: ContainerId,
  options: Partial<ContainerLogOptions> = {},
  signal = stepTimeout(),
): Promise<Array<{ stream: string; at: string; text: string }>> {
  const records = [];
  const logOptions = { stdout: true, stderr: true, follow: false, ...options };
  for await (const { stream, at, bytes } of eachRecord(engine.logs(id, logOptions, signal)))
    records.push({ stream, at, text: Buffer.from(bytes).toString() });
  // The log stream ends silently when the signal aborts, so a truncated result would otherwise look complete.
  signal.throwIfAborted();
  return records;
}

const readLines = async (
  id: ContainerId,
  options: Partial<ContainerLogOptions> = {},
  signal?: AbortSignal,
): Promise<string[]> => (await readRecords(id, options, signal)).map(({ text }) => text);

/**
 * Creates a container that counts up from 1,000,000 in bursts, each smaller than one log file. `run` starts the
 * container and releases one burst at a time.
 *
 * The engine runs in this process and only retains a log file if it gets an event loop iteration while that file fills.
 * On a busy host, only pausing between bursts guarantees this.
 */
async function createCounter(bursts: number, linesPerBurst: number, Config: Readonly<Record<string, string>>) {
  const name = uniqueName();
  const syncDirectory = join(fixture.directories.root, name);
  mkdirSync(syncDirectory);
  const burst = `from=$((1000000 + (i - 1) * ${linesPerBurst})); seq $from $((from + ${linesPerBurst - 1}))`;
  const waitForSignal = 'touch /gate/done$i; until test -e /gate/go$i; do sleep 0.01; done';
  const Cmd = ['sh', '-c', `for i in $(seq ${bursts}); do ${burst}; ${waitForSignal}; done`];
  const id = await engine.createContainer(
    name,
    {
      ...{ Image: 'busybox', Cmd },
      HostConfig: {
        LogConfig: { Type: 'json-file', Config },
        Mounts: [{ Type: 'bind', Source: syncDirectory, Target: '/gate' }],
      },
    },
    { signal: stepTimeout() },
  );
  const run = async (): Promise<void> => {
    await engine.startContainer(id, stepTimeout());
    for (let at = 1; at <= bursts; at++) {
      await waitFor(`burst ${at} is written`, async () => existsSync(join(syncDirectory, `done${at}`)));
      // The asynchronous write yields to the event loop, which lets the engine process file events.
      await writeFile(join(syncDirectory, `go${at}`), '');
    }
    await engine.waitContainer(id, 'not-running', stepTimeout());
  };
  return { id, run };
}

test('filters by stream, time range and tail, and timestamps each record', async () => {
  const id = await runToCompletion('for i in 1 2 3 4 5; do echo o$i; sleep 0.01; echo e$i >&2; sleep 0.01; done');
  const all = await readRecords(id);
  // There is no ordering between stdout and stderr. If both pipes have data, the monitor's read order decides.
  const linesFrom = (stream: string): string[] =>
    all.filter((record) => record.stream === stream).map(({ text }) => text);
  expect(linesFrom('stdout')).toEqual(['o1\n', 'o2\n', 'o3\n', 'o4\n', 'o5\n']);
  expect(linesFrom('stderr')).toEqual(['e1\n', 'e2\n', 'e3\n', 'e4\n', 'e5\n']);
  const lines = all.map(({ text }) => text);
  expect(all.map(({ at }) => at)).toEqual(all.map(({ at }) => at).toSorted());
  expect(all[0]?.at).toMatch(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{1,9}Z$/);
  expect(await readLines(id, { stderr: false, tail: 2 })).toEqual(['o4\n', 'o5\n']);
  expect(await readLines(id, { tail: 0 })).toEqual([]);
  expect(await readLines(id, { tail: 100 })).toHaveLength(10);
  expect(await readLines(id, { since: all[7]?.at ?? '' })).toEqual(lines.slice(7));
  expect(await readLines(id, { until: all[1]?.at ?? '' })).toEqual(lines.slice(0, 2));
  await expect(readLines(id, { since: 'yesterday' })).rejects.toMatchObject({ code: 'container-log-option-invalid' });
});

test('returns a long line as one record, and an unterminated line without a newline', async () => {
  const id = await runToCompletion(
    'head -c 100000 /dev/zero | tr "\\0" x; echo; printf rest'.replace('tr "\\0" x', 'cat'),
  );
  const lines = await readLines(id);
  expect(lines.map((line) => line.length)).toEqual([100_001, 4]);
  expect(lines[1]).toBe('rest');
});

test('follow returns every line and ends when the container exits', async () => {
  const id = await engine.createContainer(
    uniqueName(),
    { Image: 'busybox', Cmd: ['sh', '-c', 'for i in $(seq 200); do echo $i; done; sleep 0.05; echo last'] },
    { signal: stepTimeout() },
  );
  const following = readLines(id, { follow: true });
  await engine.startContainer(id, stepTimeout());
  const lines = await following;
  expect(lines).toHaveLength(201);
  expect(lines.at(-1)).toBe('last\n');
});

test('keeps the newest files complete and in order across repeated rotations', async () => {
  // 400,000 lines produce 21 MB of logs. That is eleven 2 MB files, of which three are retained.
  const { id, run } = await createCounter(16, 25_000, { 'max-size': '2m', 'max-file': '3' });
  await run();
  const numbers = (await readLines(id)).map(Number);
  expect(numbers.at(-1)).toBe(1_399_999);
  expect(numbers.every((value, index) => index === 0 || value === (numbers[index - 1] ?? 0) + 1)).toBe(true);
  // At least the two full files must remain.
  expect(numbers.length).toBeGreaterThan(60_000);
  const { LogPath } = (await engine.inspectContainer(id, stepTimeout())) as unknown as { LogPath: string };
  expect(readdirSync(dirname(LogPath)).filter((name) => /^log\.\d+$/.test(name)).length).toBeLessThanOrEqual(3);
  expect(await readLines(id, { tail: 3 })).toEqual(['1399997\n', '1399998\n', '1399999\n']);
  expect(await readLines(id, { tail: 50_000 })).toHaveLength(50_000);
});

test('a follower sees every line across rotations', async () => {
  const { id, run } = await createCounter(8, 125_000, { 'max-size': '10m', 'max-file': '20' });
  // A million lines take a few seconds, or ten times as long on a busy host.
  const following = readLines(id, { follow: true }, AbortSignal.timeout(150_000));
  await run();
  const numbers = (await following).map(Number);
  expect(numbers).toHaveLength(1_000_000);
  expect(numbers.every((value, index) => value === 1_000_000 + index)).toBe(true);
});

test('rejects reading logs with the none driver, and names unsupported drivers and options in the error', async () => {
  const id = await runToCompletion('echo lost', {}, 'none');
  expect(() => engine.logs(id, { stdout: true, stderr: true, follow: false }, stepTimeout())).toThrow(
    'configured logging driver does not support reading',
  );
  await expect(runToCompletion('true', {}, 'splunk')).rejects.toThrow(
    /--log-driver splunk \(HostConfig.LogConfig.Type\)/,
  );
  await expect(runToCompletion('true', { color: 'x' })).rejects.toThrow('unknown log option color');
});
