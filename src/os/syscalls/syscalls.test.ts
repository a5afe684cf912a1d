// @slow

import { spawnSync } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import {
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
} from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer, text } from 'node:stream/consumers';
import { describe, expect, onTestFinished, test } from 'vitest';
import { skipUnless } from '../../../test/support/skip.ts';
import { execOutput, spawn } from '../exec.ts';
import { ifExists } from '../processes.ts';
import { ipAddressBytes } from './addresses.ts';
import { makeSpecialFileSync, tryLock, waitForLock } from './files.ts';
import { NativeSocket } from './socket.ts';
import { Terminal } from './terminal.ts';
import { openInNetwork, readAttribute } from './thread.ts';

const requiresRoot = skipUnless(process.getuid?.() === 0, 'requires root');

function temporaryDirectory(): { readonly path: string; readonly fd: number } {
  const path = mkdtempSync(join(tmpdir(), 'ruche-syscalls-'));
  const fd = openSync(path, 'r');
  onTestFinished(() => {
    closeSync(fd);
    rmSync(path, { recursive: true });
  });
  return { path, fd };
}

/** Returns a socket that is connected to one of Node.js, through a path that is too long for a socket address. */
async function connectedPair(): Promise<readonly [NativeSocket, Socket]> {
  const { path } = temporaryDirectory();
  const server = createServer().listen(join(path, 'socket'));
  const accepted = once(server, 'connection');
  const long = join(path, 'x'.repeat(200));
  mkdirSync(long);
  renameSync(join(path, 'socket'), join(long, 'socket'));
  const socket = await NativeSocket.connectUnix(join(long, 'socket'), 'stream');
  const [peer] = await accepted;
  onTestFinished(() => {
    socket.close();
    peer.destroy();
    server.close();
  });
  return [socket, peer];
}

test('an error carries its errno, on this thread and from another', async () => {
  const error = { code: 'EBADF', errno: -constants.errno.EBADF, syscall: 'flock' };
  expect(() => tryLock(-1)).toThrow(expect.objectContaining(error));
  await expect(readAttribute(-1, 'user.a')).rejects.toMatchObject({ code: 'ENOENT', syscall: 'getxattr' });
});

test.each([
  ['linux', 'EBADF'],
  ['darwin', 'needs Linux'],
])('loads on %s without a warning', (platform, message) => {
  const script = `Object.defineProperty(process, 'platform', { value: '${platform}' });
    const { tryLock } = await import('${import.meta.dirname}/files.ts');
    try { tryLock(-1) } catch (error) { console.log(error.message) }`;
  const { stdout, stderr } = spawnSync(process.execPath, ['-e', script], { encoding: 'utf8', env: {} });
  expect([stdout, stderr]).toEqual([expect.stringContaining(message), '']);
});

describe('files', () => {
  test('a lock excludes flock(1), and a waiter gets it when the file is closed', async () => {
    const { path, fd } = temporaryDirectory();
    const holder = openSync(path, 'r');
    expect([tryLock(holder), tryLock(fd)]).toEqual([true, false]);
    expect(spawnSync('flock', ['-n', path, 'true']).status).toBe(1);
    await expect(waitForLock(fd, AbortSignal.timeout(1))).rejects.toMatchObject({ name: 'TimeoutError' });
    const waiting = waitForLock(fd);
    closeSync(holder);
    await waiting;
  });

  test('creates a device with large numbers, and rejects those that do not fit', requiresRoot, async () => {
    const { path, fd } = temporaryDirectory();
    const device = { kind: 'blockDevice', deviceMajor: 0xabc, deviceMinor: 0xfedcb } as const;
    makeSpecialFileSync(fd, Buffer.from('disk'), device);
    expect(await execOutput('stat', ['-c', '%A %t %T', join(path, 'disk')])).toBe('b--------- abc fedcb\n');
    expect(() => makeSpecialFileSync(fd, Buffer.from('other'), { ...device, deviceMajor: 0x1001 })).toThrow('EINVAL');
  });
});

describe('sockets', () => {
  test.each([
    ['10.0.1.255', '0a0001ff'],
    ['::', '00000000000000000000000000000000'],
    ['::1', '00000000000000000000000000000001'],
    ['1:2:3:4:5:6:7::', '00010002000300040005000600070000'],
    ['fd00:a::b:c', 'fd00000a0000000000000000000b000c'],
    ['::ffff:1.2.3.4', '00000000000000000000ffff01020304'],
  ])('encodes the address %s', (address, hex) => {
    expect(ipAddressBytes(address).toString('hex')).toBe(hex);
  });

  test('keeps the boundaries of packets', async () => {
    await using peer = createSocket('udp4').bind(0, '127.0.0.1');
    await once(peer, 'listening');
    peer.on('message', (message, { port }) => peer.send(message, port, '127.0.0.1'));
    using socket = await NativeSocket.open({ family: 'ipv4', type: 'datagram' });
    await socket.connect({ host: '127.0.0.1', port: peer.address().port });
    await socket.write([Buffer.from('ab'), Buffer.from('cde')]);
    const packet = Buffer.alloc(100);
    expect([await socket.read(packet), await socket.read(packet), socket.tryRead(packet)]).toEqual([2, 3, undefined]);
  });

  test('completes large writes in order before the end', async () => {
    const [socket, peer] = await connectedPair();
    const chunks = [Buffer.alloc(2_000_000, 'a'), Buffer.alloc(2_000_000, 'b')];
    const [received] = await Promise.all([buffer(peer), ...chunks.map((chunk) => socket.write([chunk])), socket.end()]);
    expect(received.equals(Buffer.concat(chunks))).toBe(true);
  });

  test('a deadline cancels a pending read and a pending write', async () => {
    const [socket] = await connectedPair();
    socket.closeAfter(1);
    const results = await Promise.allSettled([socket.read(Buffer.alloc(1)), socket.write([Buffer.alloc(8_000_000)])]);
    expect(results).toMatchObject([{ reason: { code: 'ECANCELED' } }, { reason: { code: 'ECANCELED' } }]);
  });

  test('reads what has arrived while the process was busy past the deadline', async () => {
    const [socket, peer] = await connectedPair();
    socket.closeAfter(1);
    const reading = socket.read(Buffer.alloc(10));
    peer.write('late');
    spawnSync('sleep', ['0.01']);
    expect(await reading).toBe(4);
  });
});

test('opens sockets and files in another network namespace, and leaves no thread there', requiresRoot, async () => {
  const setting = '/proc/sys/net/ipv4/ip_default_ttl';
  const holder = spawn('unshare', ['--net', 'sh', '-ec', `echo 77 > ${setting}; echo ready; exec cat`], {});
  onTestFinished(() => void holder.kill());
  await once(holder.stdout, 'data');
  const namespace = `/proc/${holder.pid}/ns/net`;

  const [fd = -1, missing] = await openInNetwork(namespace, [setting, '/proc/sys/net/missing']);
  onTestFinished(() => closeSync(fd));
  expect([readFileSync(fd, 'utf8'), missing]).toEqual(['77\n', undefined]);
  using socket = await NativeSocket.open({ family: 'ipv4', type: 'stream', namespace });
  // The loopback device of a new namespace is down.
  await expect(socket.connect({ host: '127.0.0.1', port: 9 })).rejects.toMatchObject({ code: 'ENETUNREACH' });
  await expect(NativeSocket.open({ family: 'netlink', type: 'stream', namespace })).rejects.toMatchObject({
    syscall: 'socket',
  });

  const namespaces = readdirSync('/proc/self/task').map((thread) =>
    ifExists(() => readlinkSync(`/proc/self/task/${thread}/ns/net`)),
  );
  expect(namespaces).not.toContain(readlinkSync(namespace));
});

describe('a terminal', () => {
  test('has its size, passes bytes unchanged, and delivers all output of a program that has exited', async () => {
    using terminal = new Terminal();
    terminal.resize(24, 91);
    const child = terminal.spawn('sh', ['-c', 'stty size < /dev/tty; head -c 4; exit 3'], process.env);
    const exited = once(child, 'exit');
    await terminal.write([Buffer.from('\x03\r\n\x04')]);
    expect(await exited).toEqual([3, null]);
    expect(await text(terminal.output)).toBe('24 91\n\x03\r\n\x04');
    expect(terminal.isClosed).toBe(true);
  });

  test('hangs up on its program when it is closed', async () => {
    const terminal = new Terminal();
    const child = terminal.spawn('sh', ['-c', 'echo ready; exec sleep 60'], process.env);
    await once(terminal.output, 'data');
    terminal.close();
    expect(await once(child, 'exit')).toEqual([null, 'SIGHUP']);
  });
});
