import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { spawn } from './exec.ts';
import { isListeningOn } from './host-network.ts';

test('reports a port only while this process listens on it', async () => {
  const server = createServer().listen(0);
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  expect(await isListeningOn(port)).toBe(true);
  await once(server.close(), 'close');
  expect(await isListeningOn(port)).toBe(false);
});

test('does not report the port of another process', async () => {
  const program = `const s = require('net').createServer().listen(0, '127.0.0.1', () => console.log('' + s.address().port))`;
  const child = spawn(process.execPath, ['-e', program], { stdio: ['ignore', 'pipe', 'ignore'] });
  onTestFinished(() => void child.kill());
  const port = Number(String((await once(child.stdout, 'data'))[0]));
  expect(port).toBeGreaterThan(0);
  expect(await isListeningOn(port)).toBe(false);
});
