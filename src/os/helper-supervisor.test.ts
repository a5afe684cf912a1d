import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { expect, test } from 'vitest';
import { HelperSupervisor } from './helper-supervisor.ts';

/** Responds with its thread's ID after the requested time. */
const PROGRAM = `const { parentPort, threadId } = require('node:worker_threads');
parentPort.on('message', ({ id, request }) => setTimeout(() => parentPort.postMessage({ id, response: threadId }), request));`;

test('stops a helper only when it has no request, and starts another for the next one', async () => {
  let exited: Promise<unknown> | undefined;
  const start = () => {
    const worker = new Worker(PROGRAM, { eval: true });
    exited = once(worker, 'exit');
    return worker;
  };
  const helper = new HelperSupervisor<number, number>('file-worker', start, 1);
  const [quick, slow] = await Promise.all([helper.call(0), helper.call(50)]);
  expect(slow).toBe(quick);
  await exited;
  expect(await helper.call(0)).not.toBe(quick);
  await helper.close();
});
