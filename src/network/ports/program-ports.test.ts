import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { programPortScanner, programPortsIn } from './listeners.ts';
import { PROGRAM_PORT_HOLD_MS, ProgramPorts } from './program-ports.ts';

function createHost() {
  const host = { listening: ['tcp/15000'], file: [] as readonly string[], clock: new ManualClock() };
  const startDaemon = () =>
    new ProgramPorts({
      scan: async () => host.listening,
      load: async () => host.file,
      save: async (ports) => {
        host.file = ports;
      },
      clock: host.clock,
      log: { warn: (_fields, message) => expect.unreachable(message) },
    });
  return { host, startDaemon };
}

test('a program keeps its port for a while after it has stopped listening', async () => {
  const { host, startDaemon } = createHost();
  const ports = startDaemon();
  expect(await ports.among(['tcp/15000', 'udp/15000'])).toEqual(['tcp/15000']);
  host.listening = [];
  host.clock.advance(PROGRAM_PORT_HOLD_MS - 1);
  expect(await ports.among(['tcp/15000'])).toEqual(['tcp/15000']);
  host.clock.advance(1);
  expect(await ports.among(['tcp/15000'])).toEqual([]);
});

test('a program keeps a port that nobody has requested yet, even across a reboot', async () => {
  const { host, startDaemon } = createHost();
  const before = startDaemon();
  before.start();
  host.clock.advance(0);
  await expect.poll(() => host.file).toEqual(['tcp/15000']);
  before.stop();
  host.listening = [];
  host.clock.advance(2 * PROGRAM_PORT_HOLD_MS);
  expect(await startDaemon().among(['tcp/15000'])).toEqual(['tcp/15000']);
});

test('published ports and UDP clients are not the ports of programs', async () => {
  const output = `
tcp LISTEN 0 9 127.0.0.1:15000 0.0.0.0:* users:(("httpd",pid=7,fd=3))
udp UNCONN 0 0 [fe80::1]%eth0:5353 [::]:* users:(("mdns",pid=8,fd=3),("mdns",pid=9,fd=3))
udp UNCONN 0 0 0.0.0.0:45000 0.0.0.0:* users:(("dig",pid=10,fd=3))
udp UNCONN 0 0 0.0.0.0:4789 0.0.0.0:*
tcp LISTEN 0 511 *:8080 *:* users:(("MainThread",pid=11,fd=20))
tcp LISTEN 0 511 0.0.0.0:8081 0.0.0.0:* users:(("docker-proxy",pid=12,fd=4))`;
  expect(await programPortsIn(output, async (pid) => pid === 11)).toEqual(['tcp/15000', 'udp/5353']);
});

test('looks up the owners again when a program starts to listen', async () => {
  let output = '';
  const scan = programPortScanner(async () => output);
  expect(await scan()).toEqual([]);
  const server = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  output = `tcp LISTEN 0 9 127.0.0.1:${port} 0.0.0.0:* users:(("node",pid=${process.pid},fd=3))`;
  expect(await scan()).toEqual([`tcp/${port}`]);
});

test('finds the SCTP ports of programs', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-sctp-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const endpoints = join(directory, 'eps');
  await writeFile(endpoints, ' ENDPT SOCK STY SST HBKT LPORT UID INODE LADDRS\n0 0 2 10 29 3868 0 227 0.0.0.0\n');
  const scanWith = (program: string) => {
    const line = `sctp LISTEN 0 9 0.0.0.0:3868 0.0.0.0:* users:(("${program}",pid=${process.pid},fd=3))`;
    return programPortScanner(async (command) => (command.includes('--sctp') ? line : ''), endpoints)();
  };
  expect(await scanWith('diameter')).toEqual(['sctp/3868']);
  expect(await scanWith('docker-proxy')).toEqual([]);
});
