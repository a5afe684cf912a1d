import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { unusedPort } from '../../../test/support/network/ports.ts';
import { freePort, PortHolder } from './port-binder.ts';

const ports = new PortHolder(new ManualClock());
afterEach(() => ports.close());

/** What a program hears that asks for a port of loopback. */
async function asking(protocol: 'tcp' | 'udp', port: number): Promise<string> {
  const socket = protocol === 'tcp' ? createServer() : createSocket('udp4');
  const begun = 'listen' in socket ? socket.listen(port, '127.0.0.1') : socket.bind(port, '127.0.0.1');
  try {
    await once(begun, 'listening');
    await new Promise<void>((resolve) => socket.close(() => resolve()));
    return 'gets it';
  } catch (error) {
    return String(error);
  }
}

test.each([
  'tcp',
  'udp',
] as const)('a program gets no %s port that is held, and one that is no longer', async (protocol) => {
  const port = unusedPort();
  expect(await ports.keep([`${protocol}/${port}`])).toEqual([]);
  expect(await ports.keep([`${protocol}/${port}`])).toEqual([]);
  expect(await asking(protocol, port)).toContain('EADDRINUSE');
  expect(await ports.keep([])).toEqual([]);
  await expect.poll(() => asking(protocol, port)).toBe('gets it');
});

test('a port that a program has is not held, on whatever address it listens', async () => {
  const port = unusedPort();
  const program = createServer().listen(port, '127.0.0.1');
  await once(program, 'listening');
  expect(await ports.keep([`tcp/${port}`, `sctp/${port}`])).toEqual([`tcp/${port}`]);
  await new Promise((resolve) => program.close(resolve));
  // The kernel lets go of it when a program that another thread is starting has, too.
  await expect.poll(() => ports.keep([`tcp/${port}`])).toEqual([]);
});

test('a client over IPv4 is refused: the kernel leads it to a task, or nobody does', async () => {
  const port = unusedPort();
  await ports.keep([`tcp/${port}`]);
  const client = connect(port, '127.0.0.1');
  client.on('error', () => undefined);
  await once(client, 'close');
});

test.each(['tcp', 'udp'] as const)('a free %s port is one that a program can get', async (protocol) => {
  const port = await freePort(protocol);
  expect(port).toBeGreaterThan(1_023);
  await expect.poll(() => asking(protocol, port)).toBe('gets it');
});

test('an SCTP port is reported as taken while the kernel lists an endpoint on it', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-sctp-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const list = join(directory, 'eps');
  const holder = new PortHolder(new ManualClock(), list);
  const taken = () => holder.keep(['sctp/3868', 'sctp/10']);
  expect(await taken()).toEqual([]);
  const names = ' ENDPT     SOCK   STY SST HBKT LPORT   UID INODE LADDRS\n';
  await writeFile(
    list,
    `${names}ffff88017e0a0200 ffff880299f7fa00 2   10  29   3868      0 21130 10.0.0.1 10.0.1.1 \n`,
  );
  expect(await taken()).toEqual(['sctp/3868']);
  await writeFile(list, names);
  expect(await taken()).toEqual([]);
});
