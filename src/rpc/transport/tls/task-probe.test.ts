import { createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import type { NodeId } from '../../../model/index.ts';
import { probeTasks, respondToTaskProbes } from './task-probe.ts';

const nodeId = 'a'.repeat(25) as NodeId;
const host = '127.0.0.1';

/** Listens without ever responding, as the kernel does for a daemon that hangs. */
async function listenSilently() {
  const server = createServer((socket) => socket.resume());
  await new Promise<void>((resolve) => server.listen(0, host, resolve));
  const { port } = server.address() as { port: number };
  return { port, close: () => new Promise((resolve) => server.close(resolve)) };
}

test('a host is idle only if its daemon says so about that node', async () => {
  const { port, close } = await listenSilently();
  const probe = (id = nodeId) => probeTasks(`${host}:${port}`, id);
  expect(await probe()).toBe('unknown');
  await close();
  expect(await probe()).toBe('unknown');

  let isIdle = false;
  const responder = await respondToTaskProbes({ host, port, nodeId, isIdle: async () => isIdle });
  onTestFinished(() => responder.close());
  expect(await probe()).toBe('unknown');
  isIdle = true;
  expect(await probe()).toBe('idle');
  expect(await probe('b'.repeat(25) as NodeId)).toBe('unknown');
});
