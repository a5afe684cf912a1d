import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { unusedPort } from '../../../test/support/network/ports.ts';
import { freePort, PortBinder } from './port-binder.ts';

const ports = new PortBinder(new ManualClock());
afterEach(() => ports.close());

/** Tries to bind a loopback port as another process would. Returns `bind succeeded` or the error text. */
async function tryBind(protocol: 'tcp' | 'udp', port: number): Promise<string> {
  const socket = protocol === 'tcp' ? createServer() : createSocket('udp4');
  const binding = 'listen' in socket ? socket.listen(port, '127.0.0.1') : socket.bind(port, '127.0.0.1');
  try {
    await once(binding, 'listening');
    await new Promise<void>((resolve) => socket.close(() => resolve()));
    return 'bind succeeded';
  } catch (error) {
    return String(error);
  }
}

test.each(['tcp', 'udp'] as const)(
  'prevents other processes from binding a %s port until it is released',
  async (protocol) => {
    const port = unusedPort();
    expect(await ports.bindPorts([`${protocol}/${port}`])).toEqual([]);
    expect(await ports.bindPorts([`${protocol}/${port}`])).toEqual([]);
    expect(await tryBind(protocol, port)).toContain('EADDRINUSE');
    expect(await ports.bindPorts([])).toEqual([]);
    await expect.poll(() => tryBind(protocol, port)).toBe('bind succeeded');
  },
);

test('reports a conflict if a process listens on the port at any address', async () => {
  const port = unusedPort();
  const server = createServer().listen(port, '127.0.0.1');
  await once(server, 'listening');
  expect(await ports.bindPorts([`tcp/${port}`, `sctp/${port}`])).toEqual([`tcp/${port}`]);
  await new Promise((resolve) => server.close(resolve));
  // A child process that another thread is spawning can briefly keep the socket open.
  await expect.poll(() => ports.bindPorts([`tcp/${port}`])).toEqual([]);
});

test('disconnects an IPv4 client that the kernel did not forward', async () => {
  const port = unusedPort();
  await ports.bindPorts([`tcp/${port}`]);
  const client = connect(port, '127.0.0.1');
  client.on('error', () => undefined);
  await once(client, 'close');
});

test.each(['tcp', 'udp'] as const)('freePort returns a %s port that can be bound', async (protocol) => {
  const port = await freePort(protocol);
  expect(port).toBeGreaterThan(1_023);
  await expect.poll(() => tryBind(protocol, port)).toBe('bind succeeded');
});

test('reports an SCTP port as a conflict while the kernel lists an endpoint on it', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-sctp-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const list = join(directory, 'eps');
  const binder = new PortBinder(new ManualClock(), list);
  const conflicts = () => binder.bindPorts(['sctp/3868', 'sctp/10']);
  expect(await conflicts()).toEqual([]);
  const header = ' ENDPT     SOCK   STY SST HBKT LPORT   UID INODE LADDRS\n';
  await writeFile(
    list,
    `${header}ffff88017e0a0200 ffff880299f7fa00 2   10  29   3868      0 21130 10.0.0.1 10.0.1.1 \n`,
  );
  expect(await conflicts()).toEqual(['sctp/3868']);
  await writeFile(list, header);
  expect(await conflicts()).toEqual([]);
});
