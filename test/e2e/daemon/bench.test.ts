import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { globSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { run, succeed, succeedOnline, waitFor } from '../../support/command.ts';
import { findLeftovers } from '../../support/leftovers.ts';

const TIMEOUT_MS = 180_000;
const compare = ['bench/run.ts', 'compare', '--quick', '--systems', 'ruche'];

function createDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'rb-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}

// The comparison uses the runc of the packages, which it cannot download in the sandbox of the test runner.
beforeAll(async () => {
  const script = `
    import { fetchRunc } from './tools/package/runc.ts';
    await fetchRunc(process.arch === 'x64' ? 'amd64' : 'arm64');`;
  await succeedOnline(process.execPath, ['--input-type=module', '--eval', script], { timeoutMs: TIMEOUT_MS });
});

test('a benchmark prints one JSON object per line', async () => {
  const args = ['bench/run.ts', 'raft-core', '--json', '--quick', '--only', '256'];
  const lines = (await succeed(process.execPath, args, { timeoutMs: TIMEOUT_MS })).split('\n');
  const stats = Object.fromEntries(['n', 'min', 'median', 'p99', 'max'].map((name) => [name, expect.any(Number)]));
  expect(JSON.parse(lines[0] ?? '')).toMatchObject({ bench: 'raft-core', ...stats });
});

test('the comparison measures a workload and saves results that render to the same table', async () => {
  const output = createDirectory();
  const args = [...compare, '--workloads', 'update', '--output', output];
  const table = await succeed(process.execPath, args, { timeoutMs: TIMEOUT_MS });
  expect(table).toMatch(/^\| Idle node: update 4, 2 at a time .*\| [\d.]+ m?s \|$/m);
  expect(readFileSync(join(output, 'compare.svg'), 'utf8')).toContain('Idle node: update 4');
  const render = ['bench/run.ts', 'compare', '--render', join(output, 'compare.json'), '--output', output];
  expect(await run(process.execPath, render)).toMatchObject({ status: 0, stdout: `${table}\n` });
});

test('the comparison leaves nothing behind when it is interrupted while a container runs', async () => {
  const directory = createDirectory();
  const args = [...compare, '--workloads', 'start', '--rounds', '100', '--output', createDirectory()];
  const child = spawn(process.execPath, args, { env: { ...process.env, TMPDIR: directory }, stdio: 'ignore' });
  const exited = once(child, 'exit');
  onTestFinished(async () => {
    child.kill('SIGINT');
    await exited;
  });
  const findTestbedWithTask = async () =>
    globSync(join(directory, '*/ruche-compare-*'))
      .map((path) => basename(path))
      .find((name) => findLeftovers([name]).processes.some((process) => process.endsWith(' httpd -f')));
  const testbed = await waitFor('a task is running', findTestbedWithTask, TIMEOUT_MS);
  child.kill('SIGINT');
  expect(await exited).toEqual([130, null]);
  expect(findLeftovers([testbed, directory])).toEqual({ mounts: [], cgroups: [], namespaces: [], processes: [] });
  expect(readdirSync(directory)).toEqual([]);
});
