import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type RequestListener } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { TaskSummary } from '../../contract/index.ts';
import { fetchExplanation, formatExplanation, formatPlacement } from './explain.ts';

/** Calls `fetchExplanation` against a server with the given handler. */
async function fetchFrom(name: string, handler: RequestListener): Promise<unknown> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-explain-'));
  const socket = join(directory, 's');
  const server = createServer(handler).listen(socket);
  await once(server, 'listening');
  try {
    return await fetchExplanation(socket, name);
  } finally {
    server.close();
    await rm(directory, { recursive: true });
  }
}

test('falls back to a task lookup and escapes the name', async () => {
  const paths: (string | undefined)[] = [];
  const result = fetchFrom('a/../b?c', ({ url }, response) => {
    paths.push(url);
    response.writeHead(404).end(JSON.stringify({ message: `${paths.length}` }));
  });
  await expect(result).rejects.toThrow('no service or task is named "a/../b?c"');
  expect(paths).toEqual(['services', 'tasks'].map((kind) => `/ruche/v1/${kind}/a%2F..%2Fb%3Fc/explanation`));
});

test.each(['', '.', '..'])('rejects the name %j, which would change the request path', async (name) => {
  await expect(fetchExplanation('/nowhere', name)).rejects.toThrow('is not a valid service name');
});

test('treats redirects and non-API responses as failures', async () => {
  await expect(fetchFrom('a', (_, response) => response.writeHead(301).end())).rejects.toThrow('301');
  await expect(fetchFrom('a', (_, response) => response.end('<html>'))).rejects.toThrow('cannot reach the daemon at');
});

test('lists nodes that fit first, then the others with their reasons', () => {
  const node = (Hostname: string, ...Reasons: { Filter: string; Text: string }[]) => ({
    ID: Hostname,
    Hostname,
    Fits: Reasons.length === 0,
    Reasons,
    Tasks: 3,
    TasksOfService: 1,
    Failures: 0,
    Avoided: false,
  });
  const full = { Filter: 'resource', Text: '2 CPUs requested, 1 free' };
  expect(formatPlacement([node('a', full), node('host2')]).split('\n')).toEqual([
    'host2  fits  3 tasks, 1 from this service',
    'a      no    3 tasks, 1 from this service',
    '             resource: 2 CPUs requested, 1 free',
  ]);
  const pressure = { Filter: 'disk', Text: 'disk pressure: the file system of / is almost out of space' };
  expect(
    formatPlacement([node('host2', pressure)])
      .split('\n')[1]
      ?.trim(),
  ).toBe(pressure.Text);
  expect(formatPlacement([{ ...node('host2'), Failures: 6, Avoided: true }]).split('\n')[1]).toBe(
    '             deprioritized: 6 tasks with this spec failed here in the last 5 minutes',
  );
});

test('removes terminal escape sequences from the output of containers', () => {
  const Logs = ['\u001b]0;title\u0007\u001b[2Jfatal\rerror'];
  const Problems = [{ Reason: 'crash' as const, Message: 'exit', Current: true, Count: 1, Logs }];
  expect(formatExplanation({ Problems, OmittedProblems: 0, Nodes: [] })).toContain('\n  | fatal error\n');
});

test('does not repeat the last report of a member whose node is down', () => {
  const Task = { Slot: 1, Role: 'primary', State: 'running' } as TaskSummary;
  const textOf = (IsNodeDown: boolean) =>
    formatExplanation({
      Task,
      Members: [{ Task, Node: 'node1', IsNodeDown }],
      Problems: [],
      OmittedProblems: 0,
      Nodes: [],
    });
  expect(textOf(false)).toMatch(/primary +running +node1/);
  expect(textOf(true)).toMatch(/- +unknown \(node down\) +node1/);
});
