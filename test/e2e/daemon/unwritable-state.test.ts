import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { succeed, until } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { type Bed, makeBed } from '../../support/engines.ts';
import { startService } from '../../support/services.ts';
import { halt } from '../../support/suspend.ts';

let bed: Bed;
let daemon: Daemon;
let container: string;
beforeAll(async () => {
  bed = await makeBed('embedded');
  ({ daemon } = bed);
  await daemon.initSwarm();
  await startService(daemon, 'steady');
  container = await daemon.dockerOk(['ps', '-q', '--no-trunc']);
});
afterAll(() => bed?.dispose());

const create = (name: string) =>
  daemon.call('POST', '/services/create', {
    Name: name,
    TaskTemplate: { ContainerSpec: { Image: 'busybox:latest' } },
    Mode: { Replicated: { Replicas: 0 } },
  });

/** A write is not acknowledged, and the daemon ends with words about what it can't do any more. */
async function endsAtTheNextWrite(words: RegExp): Promise<void> {
  const answer = await create('lost').catch(() => undefined);
  expect(answer?.status).not.toBe(201);
  expect(await daemon.ended()).toBe(1);
  const fatal = daemon.output.split('\n').findLast((line) => line.includes('"level":"fatal"'));
  expect(fatal).toMatch(words);
  expect(daemon.output).not.toContain('broken assumption');
}

const pidOf = (id: string) => daemon.dockerOk(['inspect', '--format', '{{.State.Pid}}', id]);

test('state whose files can not be written any more ends the daemon; containers and what was acknowledged live on', async () => {
  const files = join(daemon.directory, 'state', 'swarm', 'log');
  const pid = await pidOf(container);
  await succeed('chattr', ['-R', '+i', files]);
  try {
    await endsAtTheNextWrite(/the log failed|operation not permitted/i);
  } finally {
    await succeed('chattr', ['-R', '-i', files]);
  }
  await daemon.launch();
  await until('the manager is back', async () => (await daemon.get('/services')).status === 200);
  expect((await daemon.get('/services/lost')).status).toBe(404);
  expect(await pidOf(container)).toBe(pid);
});

test('state that is removed under the daemon ends it before it acknowledges what no disk holds; containers live on', async () => {
  const pid = await pidOf(container);
  // It stands still meanwhile: an agent that has just started writes its file anew, into a directory that is being emptied.
  await halt(daemon.pid);
  try {
    await rm(join(daemon.directory, 'state', 'swarm'), { recursive: true });
  } finally {
    process.kill(daemon.pid, 'SIGCONT');
  }
  await endsAtTheNextWrite(/removed/);
  expect(await readdir(`/proc/${pid}/task`)).not.toEqual([]);
  await daemon.launch();
  expect(await pidOf(container)).toBe(pid);
  expect((await create('anew')).body).toMatchObject({ message: expect.stringContaining('not a swarm manager') });
  // The agent of a new swarm takes the networks of tasks away that nobody knows any more.
  await daemon.initSwarm();
  await daemon.dockerOk(['rm', '-f', container]);
});
