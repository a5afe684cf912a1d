import { existsSync, mkdirSync, readdirSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { EmbeddedEngine } from '../../../src/engine/embedded/index.ts';
import type { ContainerLogOptions } from '../../../src/engine/index.ts';
import type { ContainerId } from '../../../src/model/index.ts';
import { until } from '../../support/command.ts';
import { type EngineBed, freshName, makeEngineBed, soon } from '../../support/embedded.ts';

let bed: EngineBed;
let engine: EmbeddedEngine;
beforeAll(async () => {
  bed = await makeEngineBed();
  ({ engine } = bed);
});
afterAll(() => bed?.dispose());

async function ended(
  command: string,
  config: Readonly<Record<string, string>> = {},
  type = 'json-file',
): Promise<ContainerId> {
  const LogConfig = { Type: type, Config: config };
  const id = await engine.createContainer(
    freshName(),
    { Image: 'busybox', Cmd: ['sh', '-c', command], HostConfig: { LogConfig } },
    { signal: soon() },
  );
  await engine.startContainer(id, soon());
  await engine.waitContainer(id, 'not-running', soon());
  return id;
}

async function read(
  id: ContainerId,
  options: Partial<ContainerLogOptions> = {},
  signal = soon(),
): Promise<Array<{ stream: string; at: string; text: string }>> {
  const records = [];
  const chosen = { stdout: true, stderr: true, follow: false, ...options };
  for await (const { stream, at, bytes } of engine.logs(id, chosen, signal))
    records.push({ stream, at, text: Buffer.from(bytes).toString() });
  // A log ends without a word when its reader gives up: what it gave would pass for all there is.
  signal.throwIfAborted();
  return records;
}

const texts = async (
  id: ContainerId,
  options: Partial<ContainerLogOptions> = {},
  signal?: AbortSignal,
): Promise<string[]> => (await read(id, options, signal)).map(({ text }) => text);

/**
 * A container that counts from 1 000 000 on in bursts, each less than a file of its log. `run` starts it and lets it go from one to
 * the next: a file is kept if the engine, which is in this process, gets one turn while it fills, and a busy machine promises none.
 */
async function counter(bursts: number, linesEach: number, Config: Readonly<Record<string, string>>) {
  const name = freshName();
  const gate = join(bed.directories.root, name);
  mkdirSync(gate);
  const burst = `from=$((1000000 + (i - 1) * ${linesEach})); seq $from $((from + ${linesEach - 1}))`;
  const rest = 'touch /gate/done$i; until test -e /gate/go$i; do sleep 0.01; done';
  const Cmd = ['sh', '-c', `for i in $(seq ${bursts}); do ${burst}; ${rest}; done`];
  const id = await engine.createContainer(
    name,
    {
      ...{ Image: 'busybox', Cmd },
      HostConfig: {
        LogConfig: { Type: 'json-file', Config },
        Mounts: [{ Type: 'bind', Source: gate, Target: '/gate' }],
      },
    },
    { signal: soon() },
  );
  const run = async (): Promise<void> => {
    await engine.startContainer(id, soon());
    for (let at = 1; at <= bursts; at++) {
      await until(`burst ${at} is written`, async () => existsSync(join(gate, `done${at}`)));
      // In steps, each a turn in which the engine hears of files.
      await writeFile(join(gate, `go${at}`), '');
    }
    await engine.waitContainer(id, 'not-running', soon());
  };
  return { id, run };
}

test('streams, times and the last lines', async () => {
  const id = await ended('for i in 1 2 3 4 5; do echo o$i; sleep 0.01; echo e$i >&2; sleep 0.01; done');
  const all = await read(id);
  // Two pipes have no order between them: a monitor that comes late to both takes first the one it asks first.
  const of = (stream: string): string[] => all.filter((record) => record.stream === stream).map(({ text }) => text);
  expect(of('stdout')).toEqual(['o1\n', 'o2\n', 'o3\n', 'o4\n', 'o5\n']);
  expect(of('stderr')).toEqual(['e1\n', 'e2\n', 'e3\n', 'e4\n', 'e5\n']);
  const lines = all.map(({ text }) => text);
  expect(all.map(({ at }) => at)).toEqual(all.map(({ at }) => at).toSorted());
  expect(all[0]?.at).toMatch(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{1,9}Z$/);
  expect(await texts(id, { stderr: false, tail: 2 })).toEqual(['o4\n', 'o5\n']);
  expect(await texts(id, { tail: 0 })).toEqual([]);
  expect(await texts(id, { tail: 100 })).toHaveLength(10);
  expect(await texts(id, { since: all[7]?.at ?? '' })).toEqual(lines.slice(7));
  expect(await texts(id, { until: all[1]?.at ?? '' })).toEqual(lines.slice(0, 2));
  await expect(texts(id, { since: 'yesterday' })).rejects.toMatchObject({ code: 'container-log-option-invalid' });
});

test('a long line is one record, an unfinished one has no newline', async () => {
  const id = await ended('head -c 100000 /dev/zero | tr "\\0" x; echo; printf rest'.replace('tr "\\0" x', 'cat'));
  const lines = await texts(id);
  expect(lines.map((line) => line.length)).toEqual([100_001, 4]);
  expect(lines[1]).toBe('rest');
});

test('following ends with the container and misses nothing', async () => {
  const id = await engine.createContainer(
    freshName(),
    { Image: 'busybox', Cmd: ['sh', '-c', 'for i in $(seq 200); do echo $i; done; sleep 0.05; echo last'] },
    { signal: soon() },
  );
  const following = texts(id, { follow: true });
  await engine.startContainer(id, soon());
  const lines = await following;
  expect(lines).toHaveLength(201);
  expect(lines.at(-1)).toBe('last\n');
});

test('a log that is rotated again and again keeps its newest files, whole and in order', async () => {
  // 400 000 lines are 21 MB of log: eleven files of 2 MB, of which three stay.
  const { id, run } = await counter(16, 25_000, { 'max-size': '2m', 'max-file': '3' });
  await run();
  const numbers = (await texts(id)).map(Number);
  expect(numbers.at(-1)).toBe(1_399_999);
  expect(numbers.every((value, index) => index === 0 || value === (numbers[index - 1] ?? 0) + 1)).toBe(true);
  // At least the two full ones.
  expect(numbers.length).toBeGreaterThan(60_000);
  const { LogPath } = (await engine.inspectContainer(id, soon())) as unknown as { LogPath: string };
  expect(readdirSync(dirname(LogPath)).filter((name) => /^log\.\d+$/.test(name)).length).toBeLessThanOrEqual(3);
  expect(await texts(id, { tail: 3 })).toEqual(['1399997\n', '1399998\n', '1399999\n']);
  expect(await texts(id, { tail: 50_000 })).toHaveLength(50_000);
});

test('a follower sees every line across rotations', { timeout: 180_000 }, async () => {
  const { id, run } = await counter(8, 125_000, { 'max-size': '10m', 'max-file': '20' });
  // A million lines take some seconds, and ten times as long where much else runs.
  const following = texts(id, { follow: true }, AbortSignal.timeout(150_000));
  await run();
  const numbers = (await following).map(Number);
  expect(numbers).toHaveLength(1_000_000);
  expect(numbers.every((value, index) => value === 1_000_000 + index)).toBe(true);
});

test('driver none keeps nothing and says so; unknown drivers and options are refused by name', async () => {
  const id = await ended('echo lost', {}, 'none');
  expect(() => engine.logs(id, { stdout: true, stderr: true, follow: false }, soon())).toThrow(
    'configured logging driver does not support reading',
  );
  await expect(ended('true', {}, 'syslog')).rejects.toThrow(/--log-driver syslog \(HostConfig.LogConfig.Type\)/);
  await expect(ended('true', { labels: 'x' })).rejects.toThrow(/--log-opt labels=x \(HostConfig.LogConfig.Config\)/);
});
