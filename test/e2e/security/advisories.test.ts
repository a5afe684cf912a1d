// Attacks from the advisories of other runtimes and builders. See docs/design/runtime-advisories.md.
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { DATA_ADDRESS, x86Program } from '../../support/programs-32-bit.ts';
import { appliesIf } from '../../support/skip.ts';

let fixture: DaemonFixture;
let directory: string;
/** A directory of the host that contains only the file `marker`. */
let host: string;
beforeAll(async () => {
  fixture = await createDaemonFixture('embedded');
  directory = await mkdtemp(join(tmpdir(), 'ruche-advisories-'));
  host = join(directory, 'host');
  await mkdir(host);
  await writeFile(join(host, 'marker'), '');
  await docker('run', '-d', '--name', 'idle', 'busybox', 'sleep', '3600');
});
afterAll(async () => {
  await fixture?.dispose();
  await rm(directory, { recursive: true, force: true });
});

const docker = (...args: string[]) => fixture.daemon.dockerOk(args);
const run = (...args: string[]) => docker('run', '--rm', ...args);

async function build(tag: string, ...steps: string[]): Promise<string> {
  const context = await mkdtemp(join(directory, 'context-'));
  await writeFile(join(context, 'Dockerfile'), ['FROM busybox', ...steps].join('\n'));
  return await docker('build', '-t', tag, context);
}

/** Calls socket(2) in a container with the host's Perl, and returns the error number of each call, or 0. */
async function socketErrors(calls: readonly string[], ...flags: string[]): Promise<number[]> {
  const mounts = ['/usr', '/lib', '/lib64'].filter(existsSync).flatMap((path) => ['-v', `${path}:${path}:ro`]);
  const number = process.arch === 'x64' ? 41 : 198;
  const script = calls.map((call) => `print syscall(${number}, ${call}) < 0 ? $! + 0 : 0;`).join('');
  return (await run(...flags, ...mounts, 'busybox', '/usr/bin/perl', '-le', script)).split('\n').map(Number);
}

test.each(['--cap-add=AUDIT_WRITE', '--cap-drop=ALL'])('denies AF_ALG and AF_VSOCK sockets with %s', async (flag) => {
  const { EPERM } = constants.errno;
  // The kernel ignores the upper half of the family, but a filter sees it.
  const denied = ['38, 5, 0', '40, 1, 0', '(1 << 32) + 38, 5, 0'];
  const unixInetAndNetlink = ['1, 1, 0', '2, 1, 0', '16, 3, 0'];
  expect(await socketErrors([...denied, ...unixInetAndNetlink], flag)).toEqual([EPERM, EPERM, EPERM, 0, 0, 0]);
});

/** The kernel rejects this type with EINVAL before it looks for the module of a family. That error shows that the filter allowed the call. */
const INVALID_SOCKET_TYPE = 0x7000;
const FAMILIES = [...Array(66).keys()];
const FAMILY_ERRORS = FAMILIES.map((family) => {
  if (family === 38 || family === 40) return constants.errno.EPERM;
  return family < 46 ? constants.errno.EINVAL : constants.errno.ENOSYS;
});

test.each(['--cap-add=AUDIT_WRITE', '--cap-drop=ALL'])(
  'allows exactly the other known families with %s',
  async (flag) => {
    const calls = FAMILIES.map((family) => `${family}, ${INVALID_SOCKET_TYPE}, 0`);
    expect(await socketErrors(calls, flag)).toEqual(FAMILY_ERRORS);
  },
);

describe('32-bit x86 programs', appliesIf(process.arch === 'x64', 'needs amd64'), () => {
  const { EPERM } = constants.errno;
  const [SOCKETCALL, UNSHARE, SOCKET, SYS_SOCKET, CLONE_NEWUSER] = [102, 310, 359, 1, 0x10000000];
  const multiplexed = (family: number, type: number) =>
    x86Program(SOCKETCALL, [SYS_SOCKET, DATA_ADDRESS], [family, type, 0]);

  async function exitCodes(programs: readonly Buffer[], ...flags: string[]): Promise<number[]> {
    const folder = await mkdtemp(join(directory, 'programs-'));
    for (const [index, program] of programs.entries())
      await writeFile(join(folder, String(index)), program, { mode: 0o755 });
    const script = `for index in $(seq 0 ${programs.length - 1}); do /programs/$index; echo $?; done`;
    return (await run(...flags, '-v', `${folder}:/programs:ro`, 'busybox', 'sh', '-c', script)).split('\n').map(Number);
  }

  test('run under the same rules, and cannot evade them', async () => {
    const programs = [x86Program(SOCKET, [2, 1, 0]), multiplexed(38, 5), x86Program(UNSHARE, [CLONE_NEWUSER])];
    expect(await exitCodes(programs)).toEqual([0, EPERM, EPERM]);
    const sockets = FAMILIES.map((family) => x86Program(SOCKET, [family, INVALID_SOCKET_TYPE]));
    expect(await exitCodes(sockets)).toEqual(FAMILY_ERRORS);
  });

  test('can use socketcall with the profile that the documentation names', async () => {
    expect(await exitCodes([multiplexed(2, 1)], '--security-opt=seccomp=/usr/share/containers/seccomp.json')).toEqual([
      0,
    ]);
  });
});

test('an audit socket looks unsupported without CAP_AUDIT_WRITE', async () => {
  expect(await socketErrors(['16, 3, 9'], '--cap-drop=ALL')).toEqual([constants.errno.EINVAL]);
});

test('an image cannot turn a numeric user into root', async () => {
  await build(
    'numbers',
    'RUN for id in 1000 4294967296; do echo $id:x:0:0::/: >>/etc/passwd; echo $id:x:0: >>/etc/group; done',
  );
  expect(await run('-u', '1000:1000', 'numbers', 'sh', '-c', 'id -u; id -g')).toBe('1000\n1000');
  await expect(run('-u', '4294967296', 'numbers', 'true')).rejects.toThrow('must be in range');
});

test('no working directory leads to the host through a descriptor of runc', async () => {
  const probe = ['sh', '-c', `echo escaped >${'../'.repeat(20)}${host}/marker`];
  for (let descriptor = 3; descriptor <= 12; descriptor++) {
    const flag = `--workdir=/proc/self/fd/${descriptor}`;
    await expect(run(flag, 'busybox', ...probe)).rejects.toThrow();
    await expect(docker('exec', flag, 'idle', ...probe)).rejects.toThrow();
  }
  expect(await readFile(join(host, 'marker'), 'utf8')).toBe('');
});

test('containers, execs and build steps have no inheritable capabilities', async () => {
  const probe = ['grep', 'CapInh', '/proc/self/status'];
  const none = /CapInh:\s0{16}/;
  expect(await run('busybox', ...probe)).toMatch(none);
  expect(await docker('exec', 'idle', ...probe)).toMatch(none);
  expect(await build('capabilities', `RUN ${probe.join(' ')}`)).toMatch(none);
});

test('the options of a build mount cannot name a directory of the host', async () => {
  const path = `${'../'.repeat(20)}${host}`;
  await build('cache-id', `RUN --mount=type=cache,id=${path},target=/m touch /m/escaped`);
  await build('cache-source', `RUN --mount=type=cache,source=${path},target=/m touch /m/escaped`);
  await build('host-link', `RUN ln -s ${host} /link && mknod /device c 1 3`);
  for (const [options, message] of [
    [`type=bind,source=${path}`, 'file not found'],
    ['type=bind,from=host-link,source=/link', 'file not found'],
    ['type=cache,from=host-link,source=/link/marker', 'file not found'],
    ['type=bind,from=host-link,source=/device', 'not a file or a directory'],
    [`type=secret,source=${host}/marker,required`, 'is required'],
    ['type=cache,bind-propagation=rshared', 'not supported'],
  ])
    await expect(build('mount', `RUN --mount=${options},rw,target=/m touch /m/escaped`)).rejects.toThrow(message);
  expect(await readdir(host)).toEqual(['marker']);
});

test('a build step cannot redirect the removal of its mount points to the host', async () => {
  await build('cleanup', `RUN --mount=type=cache,target=/parent/marker mv /parent /moved && ln -s ${host} /parent`);
  expect(await run('cleanup', 'readlink', '/parent')).toBe(host);
  expect(await readdir(host)).toEqual(['marker']);
});

test('a build step cannot ask for privileges', async () => {
  await expect(build('insecure', 'RUN --security=insecure true')).rejects.toThrow(/support/);
});
