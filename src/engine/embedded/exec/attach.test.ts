import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { identify } from '../../../os/index.ts';
import type { Container } from '../containers/container.ts';
import { attachContainer } from './attach.ts';

test('releases its subscriptions when the monitor does not accept the connection', async () => {
  const bundle = await mkdtemp(join(tmpdir(), 'ruche-attach-'));
  let subscriptions = 0;
  const subscribe = () => {
    subscriptions += 1;
    return () => {
      subscriptions -= 1;
    };
  };
  // A minimal fake container. Its bundle has no monitor socket.
  const container = {
    record: { create: {}, log: { driver: 'none' }, state: { kind: 'running', ...(await identify(process.pid)) } },
    isRunning: true,
    bundle,
    logDirectory: join(bundle, 'logs'),
    waitUntil: async () => undefined,
    watch: subscribe,
    beforeStart: subscribe,
  } as unknown as Container;
  const options = { stdin: false, stdout: true, stderr: true, logs: false, stream: true };
  try {
    await expect(attachContainer(container, options, AbortSignal.timeout(10_000))).rejects.toThrow(
      'did not accept the connection',
    );
    expect(subscriptions).toBe(0);
  } finally {
    await rm(bundle, { recursive: true });
  }
});
