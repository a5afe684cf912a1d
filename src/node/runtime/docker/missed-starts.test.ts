import { expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import type { Log } from '../../../base/index.ts';
import type { EngineConnection } from '../../../engine/docker/index.ts';
import { engineError } from '../../../engine/index.ts';
import { retryMissedStarts } from './missed-starts.ts';

test('starts containers that failed at engine startup for lack of the network driver, once networks are available', async () => {
  const container = (Name: string, reason: string) => ({
    State: { Running: false, Error: reason },
    HostConfig: { RestartPolicy: { Name } },
  });
  const containers: Readonly<Record<string, ReturnType<typeof container>>> = {
    early: container('always', `remote: ${engineError('network-driver-starting').message}`),
    away: container('unless-stopped', 'dial unix /run/docker/plugins/ruche-1.sock: connect: connection refused'),
    once: container('no', 'dial unix /run/docker/plugins/ruche-1.sock: connect: connection refused'),
    stopped: container('always', ''),
    broken: container('always', 'exec: "nothing": executable file not found in $PATH'),
  };
  const clock = new ManualClock();
  const started: string[] = [];
  const call: EngineConnection['call'] = async ({ method, path }) => {
    const [, , id = ''] = path.split('/');
    if (method === 'GET') return id === 'json' ? Object.keys(containers).map((Id) => ({ Id })) : containers[id];
    if (clock.now() < 10_000) throw new Error('no manager yet');
    started.push(id);
  };
  let isDone = false;
  const options = { connection: { call }, driver: 'ruche-1', networks: async () => ['n1'], clock, log: {} as Log };
  const done = retryMissedStarts({ ...options, signal: new AbortController().signal }).then(() => {
    isDone = true;
  });
  while (!isDone) {
    await new Promise((resolve) => setImmediate(resolve));
    clock.advance(1000);
  }
  await done;
  expect(started).toEqual(['early', 'away']);
});
