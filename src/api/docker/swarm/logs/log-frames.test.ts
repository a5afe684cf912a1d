import { text } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { cluster } from '../../../../../test/support/store/fixtures.ts';
import type { Task } from '../../../../model/index.ts';
import { logFrames } from './log-frames.ts';
import type { LogRequest } from './log-options.ts';

test('does not let a node attribute its lines to another task or node', async () => {
  const task = cluster({ service: {}, nodes: 1, tasks: [{ node: 'node1' }] }).get('task', 'task1') as Task;
  const attributes = 'com.docker.swarm.task.id=other,tag=web,ruche.log.failure=true,com.docker.swarm.n%6fde.id=other';
  async function* batches() {
    yield [
      { task, record: { stream: 'stdout', at: '2026-01-01T00:00:00Z', bytes: Buffer.from('hello\n'), attributes } },
    ] as const;
  }
  const request = { details: true } as LogRequest;
  expect(await text(logFrames(batches(), { request, isRaw: true, now: () => 0 }))).toBe(
    'com.docker.swarm.node.id=node1,com.docker.swarm.service.id=service1,com.docker.swarm.task.id=task1,tag=web hello\n',
  );
});
