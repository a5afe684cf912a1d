import { Command } from 'commander';
import { expect, onTestFinished, test, vi } from 'vitest';
import { serveJson } from '../../../../test/support/json-server.ts';
import { registerBackup } from '../backup.ts';
import { registerVolume } from './command.ts';

/** Runs `ruche volume` or `ruche backup` against a daemon that sends `body` for every request. Returns the requests and the output. */
async function run(body: object | ((url: string) => object), ...words: readonly string[]) {
  const requests: string[] = [];
  const socket = await serveJson(({ method, url = '' }) => {
    requests.push(`${method} ${url}`);
    return typeof body === 'function' ? body(url) : body;
  });
  onTestFinished(() => void vi.restoreAllMocks());
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const program = new Command();
  registerVolume(program);
  registerBackup(program);
  await program.parseAsync([...words, '--socket', socket], { from: 'user' });
  return { requests, output: write.mock.calls.map(([text]) => text).join('') };
}

test('a detached move submits its plan, prints its ID and does not wait', async () => {
  const plan = { ID: 'm1', Source: 'a', Target: 'b', Volumes: [{ Name: 'data' }], Replicas: ['db.1'], Warnings: [] };
  const { requests, output } = await run(plan, 'volume', 'move', 'db', 'b', '--detach');
  expect(requests).toEqual(['POST /ruche/v1/volume-operations/move', 'POST /ruche/v1/volume-operations/move']);
  expect(output).toContain('Started move m1.');
});

test('a list has the recorded volumes of a node that is down, and exits with 2', async () => {
  const record = (Name: string, Hostname: string) => ({ Name, Hostname, Replicas: ['db.1'] });
  const records = [record('data', 'node2'), record('/srv/files', 'node2'), record('cache', 'node1')];
  const listing = { Volumes: [], Missing: [{ Hostname: 'node2', Reason: 'the node is not ready' }] };
  onTestFinished(() => {
    process.exitCode = undefined;
  });
  const { output } = await run((url: string) => (url.includes('volume-records') ? records : listing), 'volume', 'ls');
  expect(output).toMatch(/^NAME.*\ndata +node2 \(no response\) +- +db.1 +- +-\n$/);
  expect(process.exitCode).toBe(2);
});

test('a detached backup does not wait', async () => {
  const { requests, output } = await run({ Name: 'db', PendingRequest: 'r1' }, 'backup', 'now', 'db', '--detach');
  expect(requests).toEqual(['POST /ruche/v1/services/db/backup']);
  expect(output).toContain('Started a backup of db.');
});

test('a detached backup fails if it has already failed', async () => {
  const status = { Name: 'db', ServedRequest: 'r1', State: 'failed', Problem: 'no task runs', Snapshots: [] };
  await expect(run(status, 'backup', 'now', 'db', '--detach')).rejects.toThrow('has failed: no task runs');
});
