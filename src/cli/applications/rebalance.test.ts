import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command } from 'commander';
import { expect, onTestFinished, test, vi } from 'vitest';
import { registerRebalance } from './rebalance.ts';

test('says that the cluster continues if the manager is lost while the tasks move', async () => {
  const Moves = [{ Task: 'task1', Slot: 1, FromName: 'node1', To: 'node2', ToName: 'node2' }];
  const plan = { Services: [{ ID: 'service1', Name: 'web', Moves }], Skipped: [] };
  let hasStarted = false;
  const server = createServer(({ method, url = '' }, response) => {
    if (hasStarted) return void response.destroy();
    hasStarted = method === 'POST';
    response.setHeader('content-type', 'application/json').end(JSON.stringify(url.includes('/plan') ? plan : []));
  });
  const directory = await mkdtemp(join(tmpdir(), 'ruche-rebalance-'));
  const socket = join(directory, 'api.sock');
  await once(server.listen(socket), 'listening');
  onTestFinished(async () => {
    vi.useRealTimers();
    vi.restoreAllMocks();
    server.close().closeAllConnections();
    await rm(directory, { recursive: true });
  });
  vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const notes = vi.spyOn(process.stderr, 'write').mockImplementation(() => {
    // The outage then has lasted longer than the command waits.
    vi.setSystemTime(Date.now() + 3_600_000);
    return true;
  });
  const program = new Command();
  registerRebalance(program);
  await expect(program.parseAsync(['rebalance', '--yes', '--socket', socket], { from: 'user' })).rejects.toThrow(
    /^the result of the rebalancing is unknown \(.+\); the cluster continues it/,
  );
  expect(notes.mock.calls).toEqual([[expect.stringMatching(/^Waiting for the manager: /)]]);
});
