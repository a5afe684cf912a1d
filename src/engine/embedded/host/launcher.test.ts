import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, test } from 'vitest';
import { findByArgument, MAX_OUTPUT_BYTES } from '../../../os/index.ts';
import { runCommand } from './command.ts';
import { Launcher } from './launcher.ts';

const owner = `launcher-test-${process.pid}`;
const launcher = new Launcher(owner);
afterEach(() => launcher.close());

/** An argument of `sleep` that no other process has. */
const nap = (seconds: string) => `${seconds}.${process.pid}`;
const shell = (text: string) => launcher.run('/bin/sh', ['-c', text]);

test('gives exit code and output of each program to who asked for it', async () => {
  const results = await Promise.all([0, 1, 2, 3].map((n) => shell(`echo out${n}; echo err${n} >&2; exit ${n}`)));
  expect(results).toEqual([0, 1, 2, 3].map((n) => ({ code: n, stdout: `out${n}\n`, stderr: `err${n}\n` })));
});

test('programs see nothing of the daemon: neither its environment nor its descriptors', async () => {
  process.env.RUCHE_TEST_SECRET = 'secret';
  const { stdout } = await shell('env; ls /proc/self/fd');
  delete process.env.RUCHE_TEST_SECRET;
  expect(stdout).not.toContain('secret');
  expect(stdout).not.toContain('NODE_CHANNEL_FD');
  // Whoever started us may have given us descriptors that nobody closes; the launcher adds none.
  const { stdout: direct } = await runCommand('/bin/sh', ['-c', 'env; ls /proc/self/fd']);
  expect(stdout).toBe(direct);
});

test('a program that is not there or does not end in time is an outage with its name', async () => {
  await expect(launcher.run('/no/such/program', [])).rejects.toThrow(/no\/such\/program/);
  await expect(launcher.run('sleep', ['60'], 50)).rejects.toThrow(/did not end in time/);
  await expect(shell('exit 7')).resolves.toMatchObject({ code: 7 });
});

test('without descriptors for another program it says so, and goes on with those that run', async () => {
  await shell('true');
  const [pid = 0] = await findByArgument(owner);
  const limit = (soft: string) => execFileSync('prlimit', ['--pid', String(pid), `--nofile=${soft}:`]);
  const other = shell(`sleep ${nap('1')}; echo done`);
  await expect.poll(() => findByArgument(nap('1'))).toHaveLength(1);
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

test('a program that hangs ends alone, with all that holds its output open; others go on', async () => {
  const other = shell('read line </dev/zero & sleep 0.3; kill $!; echo done');
  // The child of the shell outlives a kill of the shell alone and keeps both pipes open.
  const hanging = launcher.run('/bin/sh', ['-c', `sleep ${nap('61')} & wait`], 50);
  await expect(hanging).rejects.toMatchObject({
    code: 'engine-tool-failed',
    params: { why: 'it did not end in time' },
  });
  await expect.poll(() => findByArgument(nap('61'))).toEqual([]);
  await expect(other).resolves.toMatchObject({ code: 0, stdout: 'done\n' });
});

test('no more is kept of an output than its limit, and the program ends all the same', async () => {
  const { code, stdout, stderr } = await shell('head -c 3000000 /dev/zero | tr "\\0" x; echo end >&2; exit 3');
  expect([code, stdout.length, stderr]).toEqual([3, MAX_OUTPUT_BYTES, 'end\n']);
});

describe('the place of a launcher', () => {
  const directory = mkdtempSync(join(tmpdir(), 'ruche-launcher-place-'));
  afterAll(() => rmSync(directory, { recursive: true }));

  test('is taken before the first order: what it starts is there from birth', async () => {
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

  test('that can not be taken is told with its reason', async () => {
    const lost = new Launcher(`${owner}-lost`, {
      groups: () => Promise.resolve([join(directory, 'none/cgroup.procs')]),
    });
    await expect(lost.run('/bin/true', [])).rejects.toThrow(/could not start.*none\/cgroup\.procs/);
    const never = new Launcher(`${owner}-never`, { groups: () => Promise.reject(new Error('no room')) });
    await expect(never.run('/bin/true', [])).rejects.toThrow(/no room/);
  });
});

test('a launcher that was killed answers who waits with an outage, and the next order has a new one', async () => {
  await expect(shell('kill -9 $PPID; sleep 1')).rejects.toThrow(/launcher/);
  await expect(shell('echo again')).resolves.toMatchObject({ stdout: 'again\n' });
});

describe('a program that goes on by itself', () => {
  const directory = mkdtempSync(join(tmpdir(), 'ruche-launcher-'));
  afterAll(() => rmSync(directory, { recursive: true }));
  const at = (name: string) => join(directory, name);
  const supervised = (script: string) => ({
    file: '/bin/sh',
    args: ['-c', script],
    cwd: directory,
    env: { ASKED: 'yes' },
    errorPath: at('errors'),
  });

  test('answers with its line', async () => {
    const script = 'echo "$ASKED $$ $PWD" >&3; exec 3>&-; sleep 60 & wait';
    const line = await launcher.supervise(supervised(script), 5_000);
    const [asked, own, cwd] = line.trim().split(' ');
    expect([asked, cwd]).toEqual(['yes', directory]);
    process.kill(-Number(own), 'SIGKILL');
  });

  test('one that ends without a line answers with nothing, and its words are in its file', async () => {
    expect(await launcher.supervise(supervised('echo broken >&2'), 5_000)).toBe('');
    expect(readFileSync(at('errors'), 'utf8')).toBe('broken\n');
  });

  test('one that says nothing in time is killed with what it started', async () => {
    const silent = launcher.supervise(supervised(`sleep ${nap('62')} & wait`), 50);
    await expect(silent).rejects.toThrow(/did not answer in time/);
    await expect.poll(() => findByArgument(nap('62'))).toEqual([]);
  });

  test('one that can not be started is an outage with its name', async () => {
    const absent = { ...supervised(''), file: '/no/such/program' };
    await expect(launcher.supervise(absent, 5_000)).rejects.toThrow(/no\/such\/program/);
    const astray = { ...supervised(''), errorPath: at('none/errors') };
    await expect(launcher.supervise(astray, 5_000)).rejects.toThrow(/ENOENT/);
  });
});

test('a launcher of a daemon that was killed takes no orders any more', async () => {
  const pid = Number((await shell('echo $PPID')).stdout);
  const running = shell('sleep 60');
  await new Launcher(owner).endFormer();
  await expect(running).rejects.toThrow(/launcher/);
  expect(() => process.kill(pid, 0)).toThrow(/ESRCH/);
});
