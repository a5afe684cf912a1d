import { expect, test } from 'vitest';
import { ManualClock } from '../../../../../test/support/base/manual-clock.ts';
import { cluster, put, write } from '../../../../../test/support/store/fixtures.ts';
import type { Task } from '../../../../model/index.ts';
import type { Exchange } from '../../../http/exchange.ts';
import type { ApiPorts } from '../../../ports.ts';
import { logRoutes } from './routes.ts';

/**
 * Follows the logs of a task that its node has not reported yet. The stub logs the task's state at the time its logs
 * are opened.
 */
async function follow(path: string, id: string, isReadLate = false): Promise<string> {
  const store = cluster({ services: [{}], nodes: [{}], tasks: [{ node: 'node1', state: 'assigned' }] });
  const taskState = () => store.get('task', 'task1')?.Status.State ?? 'gone';
  const logs = {
    taskLogs: async function* (_task: Task) {
      yield [{ stream: 'stdout', at: '2026-01-01T00:00:00Z', bytes: Buffer.from(taskState()) }] as const;
    },
  };
  const swarm = {
    manager: () => ({ view: () => store }),
    watchCommits: (listener: () => void) => store.onCommit(listener),
  };
  const ports = { clock: new ManualClock(), logs, swarm } as unknown as ApiPorts; // Stubs only the ports that the log routes use.
  const route = logRoutes(ports).find((candidate) => candidate.path === path);
  const exchange = {
    param: () => id,
    query: new URLSearchParams('follow=1&stdout=1'),
    apiMinor: 50,
    signal: new AbortController().signal,
  };
  const response = await route?.handle(exchange as unknown as Exchange); // Stubs only the fields that the log routes use.
  if (response?.kind !== 'stream') throw new Error('expected a stream response');
  let text = '';
  const chunks = response.chunks;
  const read = async () => {
    for await (const chunk of chunks) text += Buffer.from(chunk).subarray(8).toString();
  };
  const early = isReadLate ? undefined : read();
  const task = store.get('task', 'task1');
  if (task === undefined) throw new Error('no task');
  await new Promise((resolve) => setImmediate(resolve));
  write(store, [put('task', { ...task, Status: { ...task.Status, State: 'preparing' } })]);
  write(store, [{ kind: 'remove', table: 'service', id: 'service1' }]);
  await (early ?? read());
  return text;
}

test.each([
  ['/services/{id}/logs', 'service1'],
  ['/tasks/{id}/logs', 'task1'],
])('opens logs only after the node has reported the task: %s', async (path, id) => {
  expect(await follow(path, id)).toBe('preparing');
});

test('opens logs when the node reports the task before the response is first read', async () => {
  expect(await follow('/tasks/{id}/logs', 'task1', true)).toBe('preparing');
});

test('service logs warn about a down node and skip a removed one, without failing', async () => {
  const tasks = ['node1', 'node2', 'node2', 'node3'].map((node) => ({ node, state: 'running' }) as const);
  const store = cluster({ services: [{}], nodes: [{}, {}, {}], tasks });
  const down = store.get('node', 'node2');
  if (down === undefined) throw new Error('no node');
  write(store, [put('node', { ...down, Status: { State: 'down' } }), { kind: 'remove', table: 'node', id: 'node3' }]);
  const logs = {
    taskLogs: async function* ({ NodeID }: Task) {
      yield [{ stream: 'stdout', at: '2026-01-01T00:00:00Z', bytes: Buffer.from(`from ${NodeID}`) }] as const;
    },
  };
  const ports = { clock: new ManualClock(), logs, swarm: { manager: () => ({ view: () => store }) } };
  const route = logRoutes(ports as unknown as ApiPorts).find(({ path }) => path === '/services/{id}/logs');
  const exchange = { param: () => 'service1', query: new URLSearchParams('stdout=1&stderr=1'), apiMinor: 50 };
  const response = await route?.handle(exchange as unknown as Exchange);
  if (response?.kind !== 'stream') throw new Error('expected a stream response');
  const frames: unknown[] = [];
  for await (const chunk of response.chunks) frames.push([chunk[0], Buffer.from(chunk).subarray(8).toString()]);
  expect(frames).toEqual([
    [2, expect.stringMatching(/incomplete log stream.* is down\n$/)],
    [1, 'from node1'],
  ]);
});
