// The client sets up one emulated arm64 server, which then runs a service. See docs/testing.md#vm-tests.

import { spawn } from 'node:child_process';
import { copyFile, mkdir, mkdtemp, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { version } from '../../src/cli/shared/version.ts';
import { run, succeed } from '../support/command.ts';
import { buildPackages } from '../support/machines/machines.ts';
import { armProgram } from '../support/programs-32-bit.ts';
import {
  address,
  buildImage,
  CACHE,
  GATEWAY,
  on,
  powerOff,
  prepareHost,
  STEP_TIMEOUT_MS,
  waitForGuest,
} from './guests.ts';

/** The other scenario uses the first two numbers, and each guest has its own console log. */
const GUEST = 3;
const MAX_ATTEMPTS = 3;
const SOCKET_CALL = 281;
const [AF_INET, AF_ALG, SOCK_STREAM, SOCK_SEQPACKET] = [2, 38, 1, 5];
const EPERM = 1;

const directory = await mkdtemp(join(tmpdir(), 'vm-'));
const packages = join(directory, 'packages');
const socket = join(directory, 'api.sock');
process.env.PATH = `${directory}:${process.env.PATH}`;
let image: string;

const options = { timeoutMs: 3 * STEP_TIMEOUT_MS, env: { DOCKER_CONFIG: join(directory, 'client') } };
const docker = (args: string, ...rest: string[]) =>
  succeed('docker', ['-H', `unix://${socket}`, ...args.split(' '), ...rest], options);

async function boot(): Promise<void> {
  await succeed('ip', ['-batch', '-'], { input: 'tuntap add arm mode tap\nlink set arm up master lan\n' });
  const key = (await readFile(join(directory, 'key.pub'), 'utf8')).trim();
  const kernelArguments = [
    'rw console=ttyAMA0 quiet apparmor=0 norandmaps nokaslr mitigations=off cryptomgr.notests init_on_alloc=0',
    `address=${address(GUEST)} gateway=${address(GATEWAY)} key="${key}"`,
  ];
  const qemu = spawn(
    'qemu-system-aarch64',
    [
      // This CPU also runs 32-bit programs.
      ...'-nodefaults -display none -machine virt -cpu cortex-a72 -m 1536 -device virtio-rng-device'.split(' '),
      ...['-icount', 'shift=0'],
      ...['-kernel', `${image}/vmlinuz`, '-initrd', `${image}/initrd.img`, '-append', kernelArguments.join(' ')],
      ...['-drive', `id=disk,file=${image}/disk.img,format=raw,if=none,snapshot=on`],
      ...['-device', 'virtio-blk-device,drive=disk'],
      ...['-netdev', 'tap,id=lan,ifname=arm,script=no,downscript=no', '-device', 'virtio-net-device,netdev=lan'],
      ...['-serial', `file:${CACHE}/vm${GUEST}.log`],
    ],
    { stdio: ['ignore', 'ignore', 'inherit'] },
  );
  await waitForGuest(GUEST, qemu);
}

/** Imports an image with busybox, and with 32-bit programs that open a permitted and a forbidden kind of socket. */
async function importImage(): Promise<void> {
  const root = join(directory, 'root');
  await mkdir(root);
  await copyFile(join(image, 'busybox'), join(root, 'busybox'));
  await writeFile(join(root, 'inet'), armProgram(SOCKET_CALL, [AF_INET, SOCK_STREAM]), { mode: 0o755 });
  await writeFile(join(root, 'alg'), armProgram(SOCKET_CALL, [AF_ALG, SOCK_SEQPACKET]), { mode: 0o755 });
  await succeed('tar', ['-C', root, '-cf', `${root}.tar`, '.']);
  await docker(`import ${root}.tar site`);
}

beforeAll(async () => {
  image = await buildImage('bookworm', 'arm64');
  await prepareHost(directory);
  await Promise.all([boot(), buildPackages(packages, '--format', 'deb', '--arch', 'arm64')]);
});
afterAll(powerOff);

afterEach(async ({ task }) => {
  if (task.result?.state === 'fail') process.stderr.write(`${await on(GUEST, 'journalctl -n 60')}\n`);
});

test('a client on amd64 installs the arm64 package and creates a cluster', async () => {
  const create = ['cluster', 'create', '--packages', packages, `root@${address(GUEST)}`];
  let progress = '';
  // The client waits in real time, so a request can time out while the guest's code is still being translated. It then continues.
  for (let attempt = 1; ; attempt++) {
    const { status, stderr } = await run(process.execPath, [resolve('dist/ruche.mjs'), ...create], options);
    process.stdout.write(stderr);
    progress += stderr;
    if (status === 0) break;
    expect(attempt, stderr).toBeLessThan(MAX_ATTEMPTS);
  }
  expect(progress).toContain(`preparing ruche_${version}_arm64.deb`);
  await succeed('ssh', ['-L', `${socket}:/run/ruche/ruche.sock`, address(GUEST), 'true'], options);
  expect(await docker('info --format', '{{.Architecture}} {{.RuncCommit.ID}}')).toMatch(/^aarch64 1\.\d+\.\d+\+ds/);
});

test('runs a service, in which 32-bit programs have the same seccomp rules', async () => {
  await importImage();
  const script = '/inet; inet=$?; /alg; echo $inet $? $(/busybox uname -m) >/index.html; exec /busybox httpd -f -h /';
  await docker('service create -d --no-resolve-image --name web -p 8080:80 site /busybox sh -c', script);
  const get = () => fetch(`http://${address(GUEST)}:8080/`).then((response) => response.text());
  await expect.poll(get).toBe(`0 ${EPERM} aarch64\n`);
});
