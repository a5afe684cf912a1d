import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { ArchiveRequest, Operation } from '../../../src/engine/embedded/archive/helper/protocol.ts';
import {
  TOOL_ENVIRONMENT as env,
  exec,
  findByArguments,
  type Jail,
  jailCommand,
  runTask,
  type TaskOptions,
} from '../../../src/os/index.ts';
import { waitFor } from '../../support/command.ts';
import { buildArchive, member } from '../../support/images/archive.ts';

let directory: string;
let shared: string;
let jail: Jail;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-jail-'));
  shared = join(directory, 'odd \\040 #name,\n');
  await mkdir(shared);
  await writeFile(join(directory, 'marker'), 'secret');
  jail = { mounts: [{ kind: 'bind', source: shared, target: '/files', readOnly: false }] };
});
afterEach(() => rm(directory, { recursive: true }));

const runScript = (script: string) => exec(...jailCommand(jail, ['sh', '-ec', script]), { env });

test('a program in a jail can manage the files that it was given', async () => {
  expect(await runScript('echo own >/files/new; chown 5:5 /files/new; chmod 4000 /files/new')).toMatchObject({
    code: 0,
  });
  expect(await readFile(join(shared, 'new'), 'utf8')).toBe('own\n');
});

test.each([
  ['read a host path', () => `cat ${directory}/marker`, 'No such file'],
  ['leave a mount', () => 'cat /files/../marker', 'No such file'],
  [
    "use another process's root",
    () => `cat /proc/1/root${directory}/marker /proc/${process.pid}/root${directory}/marker`,
    'No such file',
  ],
  ["change the host's programs", () => 'test -w /usr/bin || test -w /bin || ls /not-writable', 'not-writable'],
  ['open a device', () => 'mknod /files/zero c 1 5; head -c 1 /files/zero', 'Permission denied'],
  ['run a file that it was given', () => 'cp /bin/true /files; /files/true', 'Permission denied'],
  ['change its root', () => '/usr/sbin/chroot / true', 'not permitted'],
  ['mount', () => 'mount -t tmpfs none /files', 'ermission denied'],
])('a program in a jail cannot %s', async (_action, script, message) => {
  const { code, stdout, stderr } = await runScript(script());
  expect({ stdout, stderr }).toEqual({ stdout: '', stderr: expect.stringContaining(message) });
  expect(code).not.toBe(0);
});

describe('a helper task', () => {
  const write: Operation = { kind: 'write', path: '/', noOverwriteDirNonDir: false };
  const start = (operation: Operation, options: Partial<TaskOptions>) => {
    const request: ArchiveRequest = { tree: { name: 'test', root: '/files', readOnly: false, mounts: [] }, operation };
    return Array.fromAsync(
      runTask('archive', request, { what: 'copying', jail, env, stallTimeoutMs: 60_000, ...options }),
    );
  };
  /** Returns the PIDs of this test's helpers. The daemons of other tests run helpers too. */
  const helpers = async () => {
    const pids = await findByArguments((args) => args[0] === '/node' && args.includes('ruche-archive'));
    const mounts = await Promise.all(pids.map((pid) => readFile(`/proc/${pid}/mountinfo`, 'utf8').catch(() => '')));
    return pids.filter((_pid, index) => mounts[index]?.includes(basename(directory)));
  };

  /** Sends one file, and calls `interfere` once the helper has written it. */
  async function* inputThen(interfere: () => Promise<unknown>): AsyncGenerator<Buffer> {
    const archive = buildArchive([member('first'), member('second')]);
    yield archive.subarray(0, 1024);
    await waitFor('the first file exists', async () => (await readdir(shared)).includes('first'));
    await interfere();
    yield archive.subarray(1024);
  }
  const signalHelpers = (signal: NodeJS.Signals) => async () => {
    for (const pid of await helpers()) process.kill(pid, signal);
  };

  /** This also covers the start of the helper from its sources, which takes many seconds on a busy machine. */
  const stallTimeoutMs = 25_000;

  test('is abandoned and killed if it makes no progress', async () => {
    const task = start(write, { input: inputThen(signalHelpers('SIGSTOP')), stallTimeoutMs });
    await expect(task).rejects.toMatchObject({ code: 'helper-task-stalled' });
    expect(await readdir(shared), 'the helper has stalled before it was stopped').toContain('first');
    await waitFor('the helper has exited', async () => (await helpers()).length === 0);
  });

  test('may wait for its input for longer than the stall timeout', async () => {
    await start(write, { input: inputThen(() => sleep(stallTimeoutMs + 1_000)), stallTimeoutMs });
    expect(await readdir(shared)).toEqual(['first', 'second']);
  });

  test('fails if its process dies', async () => {
    const task = start(write, { input: inputThen(signalHelpers('SIGKILL')) });
    await expect(task).rejects.toMatchObject({ code: 'helper-task-failed' });
  });

  test('fails if its input fails, even between two files', async () => {
    const task = start(write, { input: inputThen(() => Promise.reject(new Error('connection reset'))) });
    await expect(task).rejects.toThrow('connection reset');
  });

  test('reports why its jail could not start', async () => {
    await rm(shared, { recursive: true });
    await expect(start({ kind: 'export' }, {})).rejects.toThrow(/copying failed: mount: .*does not exist/s);
  });
});
