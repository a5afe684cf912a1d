// @slow

import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, test } from 'vitest';
import { findByArgument, MAX_OUTPUT_BYTES, runCommand } from '../../../os/index.ts';
import { Launcher } from './launcher.ts';

const owner = `launcher-test-${process.pid}`;
const launcher = new Launcher(owner);
afterEach(() => launcher.close());

/** Returns a `sleep` argument that is unique to this test process. */
const sleepArgument = (seconds: string) => `${seconds}.${process.pid}`;
const shell = (text: string) => launcher.run('/bin/sh', ['-c', text]);

test("returns each program's exit code and output to its caller", async () => {
  const results = await Promise.all([0, 1, 2, 3].map((n) => shell(`echo out${n}; echo err${n} >&2; exit ${n}`)));
  expect(results).toEqual([0, 1, 2, 3].map((n) => ({ code: n, stdout: `out${n}\n`, stderr: `err${n}\n` })));
});

test("does not leak the daemon's environment or descriptors to programs", async () => {
  process.env.RUCHE_TEST_SECRET = 'secret';
  const { stdout } = await shell('env; ls /proc/self/fd');
  delete process.env.RUCHE_TEST_SECRET;
  expect(stdout).not.toContain('secret');
  expect(stdout).not.toContain('NODE_CHANNEL_FD');
  // The test process may have inherited open descriptors. The launcher must not add any.
  const { stdout: direct } = await runCommand('/bin/sh', ['-c', 'env; ls /proc/self/fd']);
  expect(stdout).toBe(direct);
});

test('names the program when it is missing and reports a timeout', async () => {
  await expect(launcher.run('/no/such/program', [])).rejects.toThrow(/no\/such\/program/);
  await expect(launcher.run('sleep', ['60'], 50)).rejects.toThrow(/timed out/);
  await expect(shell('exit 7')).resolves.toMatchObject({ code: 7 });
});

test('reports descriptor exhaustion without affecting running programs', async () => {
  await shell('true');
  const [pid = 0] = await findByArgument(owner);
  const limit = (soft: string) => execFileSync('prlimit', ['--pid', String(pid), `--nofile=${soft}:`]);
  const other = shell(`sleep ${sleepArgument('1')}; echo done`);
  await expect.poll(() => findByArgument(sleepArgument('1'))).toHaveLength(1);
  const before = execFileSync('prlimit', ['--pid', String(pid), '--nofile', '--noheadings', '--output=SOFT']);
  limit('3');
  await expect(shell('true')).rejects.toThrow(/EMFILE/);
  const directory = mkdtempSync(join(tmpdir(), 'ruche-launcher-limit-'));
  const supervised = { file: '/bin/true', args: [], cwd: '/', env: {}, errorPath: join(directory, 'errors') };
  await expect(launcher.supervise(supervised, 5_000)).rejects.toThrow(/EMFILE/);
  rmSync(directory, { recursive: true });
  limit(before.toString().trim());
  await expect(other).resolves.toMatchObject({ stdout: 'done\n' });
  expect(await findByArgument(owner)).toEqual([pid]);
});

test('kills a hung program and its children without affecting other programs', async () => {
  const other = shell('read line </dev/zero & sleep 0.3; kill $!; echo done');
  // If only the shell were killed, its child would survive and keep both pipes open.
  const hanging = launcher.run('/bin/sh', ['-c', `sleep ${sleepArgument('61')} & wait`], 50);
  await expect(hanging).rejects.toMatchObject({
    code: 'engine-tool-failed',
    params: { reason: 'it timed out' },
  });
  await expect.poll(() => findByArgument(sleepArgument('61'))).toEqual([]);
  await expect(other).resolves.toMatchObject({ code: 0, stdout: 'done\n' });
});

test('truncates output at the limit and lets the program finish', async () => {
  const { code, stdout, stderr } = await shell('head -c 3000000 /dev/zero | tr "\\0" x; echo end >&2; exit 3');
  expect([code, stdout.length, stderr]).toEqual([3, MAX_OUTPUT_BYTES, 'end\n']);
});

describe('launcher placement', () => {
  const directory = mkdtempSync(join(tmpdir(), 'ruche-launcher-place-'));
  afterAll(() => rmSync(directory, { recursive: true }));

  test('is applied before the first request, so programs inherit it', async () => {
    const group = join(directory, 'cgroup.procs');
    const placed = new Launcher(`${owner}-placed`, { groups: () => Promise.resolve([group]), oomScore: '7' });
    const { stdout } = await placed.run('/bin/sh', [
      '-c',
      `echo $PPID; cat ${group}; echo; cat /proc/self/oom_score_adj`,
    ]);
    await placed.close();
    const [parent, member, score] = stdout.trim().split('\n');
    expect([member, score]).toEqual([parent, '7']);
  });

  test('reports the reason when it cannot be applied', async () => {
    const missingCgroup = new Launcher(`${owner}-lost`, {
      groups: () => Promise.resolve([join(directory, 'none/cgroup.procs')]),
    });
    await expect(missingCgroup.run('/bin/true', [])).rejects.toThrow(/could not start.*none\/cgroup\.procs/);
    const failing = new Launcher(`${owner}-never`, { groups: () => Promise.reject(new Error('no space')) });
    await expect(failing.run('/bin/true', [])).rejects.toThrow(/no space/);
  });
});

test('rejects pending requests when the launcher is killed and starts a new one for the next request', async () => {
  await expect(shell('kill -9 $PPID; sleep 1')).rejects.toThrow(/launcher/);
  await expect(shell('echo again')).resolves.toMatchObject({ stdout: 'again\n' });
});

describe('a supervised program', () => {
  const directory = mkdtempSync(join(tmpdir(), 'ruche-launcher-'));
  afterAll(() => rmSync(directory, { recursive: true }));
  const tempPath = (name: string) => join(directory, name);
  const supervised = (script: string) => ({
    file: '/bin/sh',
    args: ['-c', script],
    cwd: directory,
    env: { ASKED: 'yes' },
    errorPath: tempPath('errors'),
  });

  test('returns its status line', async () => {
    const script = 'echo "$ASKED $$ $PWD" >&3; exec 3>&-; sleep 60 & wait';
    const line = await launcher.supervise(supervised(script), 5_000);
    const [envValue, pid, cwd] = line.trim().split(' ');
    expect([envValue, cwd]).toEqual(['yes', directory]);
    expect(Number(pid)).toBeGreaterThan(1);
    process.kill(-Number(pid), 'SIGKILL');
  });

  test('returns an empty line and leaves its stderr in the error file if it exits without a status', async () => {
    expect(await launcher.supervise(supervised('echo broken >&2'), 5_000)).toBe('');
    expect(readFileSync(tempPath('errors'), 'utf8')).toBe('broken\n');
  });

  test('is killed with its children if it reports no status in time', async () => {
    const silent = launcher.supervise(supervised(`sleep ${sleepArgument('62')} & wait`), 50);
    await expect(silent).rejects.toThrow(/timed out/);
    await expect.poll(() => findByArgument(sleepArgument('62'))).toEqual([]);
  });

  test('is rejected with the cause if it cannot be started', async () => {
    const absent = { ...supervised(''), file: '/no/such/program' };
    await expect(launcher.supervise(absent, 5_000)).rejects.toThrow(/no\/such\/program/);
    const badErrorPath = { ...supervised(''), errorPath: tempPath('none/errors') };
    await expect(launcher.supervise(badErrorPath, 5_000)).rejects.toThrow(/ENOENT/);
  });
});

test('kills the launcher of a previous daemon', async () => {
  const pid = Number((await shell('echo $PPID')).stdout);
  const running = shell('sleep 60');
  await new Launcher(owner).killStale();
  await expect(running).rejects.toThrow(/launcher/);
  expect(() => process.kill(pid, 0)).toThrow(/ESRCH/);
});
