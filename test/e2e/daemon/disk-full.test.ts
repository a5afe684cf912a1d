import { mkdir, mkdtemp, open, readdir, readFile, rm, statfs, truncate } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { runUntilStopped } from '../../support/engines.ts';
import { startService } from '../../support/services.ts';

/** Large enough for the test's Raft log entries, one image and a few containers. */
const DISK_BYTES = 128 * 1024 * 1024;
/** Each test write is this large, so that the Raft log's preallocated space runs out quickly. */
const LABEL_BYTES = 400_000;
/** These writes add up to twice the preallocated space, so one of them must be rejected. */
const MAX_WRITES = 80;

let daemon: Daemon;
let state: string;
beforeAll(async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-full-'));
  state = join(directory, 'state');
  await mkdir(state);
  await succeed('mount', ['-t', 'tmpfs', '-o', `size=${DISK_BYTES},mode=700`, 'ruche-full', state]);
  daemon = await Daemon.start({ engine: 'embedded', directory });
  await importBusybox(daemon);
  await daemon.initSwarm();
});
afterAll(async () => {
  await freeSpace();
  await daemon?.clean();
  await daemon?.stop();
  await succeed('umount', [state]);
  await daemon?.dispose();
});

const ballast = (): string => join(state, 'ballast');
const freeSpace = (): Promise<void> => rm(ballast(), { force: true });

/** Fills the state disk to the last block. */
async function fillDisk(): Promise<void> {
  const file = await open(ballast(), 'a');
  try {
    for (let size = 1024 * 1024; size >= 512;) {
      try {
        await file.write(Buffer.alloc(size, 1));
      } catch (error) {
        if (!(error instanceof Error && 'code' in error && error.code === 'ENOSPC')) throw error;
        size /= 2;
      }
    }
  } finally {
    await file.close();
  }
  expect((await statfs(state)).bavail).toBe(0);
}

const large = (name: string) => ({
  Name: name,
  Labels: { large: 'x'.repeat(LABEL_BYTES) },
  TaskTemplate: { ContainerSpec: { Image: 'busybox:latest' } },
  Mode: { Replicated: { Replicas: 0 } },
});

interface ResponseBody {
  readonly ID: string;
  readonly message: string;
}

/** Creates services until one is rejected. Returns the acknowledged IDs and the error response. */
async function createUntilRejected(prefix: string): Promise<{ ids: string[]; status: number; message: string }> {
  const ids: string[] = [];
  for (let i = 0; i < MAX_WRITES; i++) {
    const { status, body } = await daemon.call('POST', '/services/create', large(`${prefix}-${i}`));
    const { ID, message } = body as ResponseBody;
    if (status !== 201) return { ids, status, message };
    ids.push(ID);
  }
  throw new Error(`${MAX_WRITES} services were accepted on a full disk`);
}

async function serviceIds(): Promise<Set<string>> {
  const { status, body } = await daemon.get('/services');
  expect(status).toBe(200);
  return new Set((body as ResponseBody[]).map(({ ID }) => ID));
}

const taskErrors = (service: string): Promise<string> =>
  daemon.dockerOk(['service', 'ps', '--no-trunc', '--format', '{{.CurrentState}}: {{.Error}}', service]);

describe('on a full disk', () => {
  let steady: string;
  let full: Awaited<ReturnType<typeof createUntilRejected>>;
  beforeAll(async () => {
    await startService(daemon, 'steady');
    steady = await daemon.dockerOk(['ps', '-q', '--no-trunc']);
    await daemon.dockerOk(['run', '-d', '--name', 'ends', 'busybox', ...runUntilStopped(7)]);
    await fillDisk();
    full = await createUntilRejected('full');
  });

  test('rejects a write with an error that says what to do', async () => {
    expect(full.status).toBe(503);
    expect(full.message).toBe(
      'the disk that holds the cluster state is full, so nothing was written. Free some space and try again',
    );
    expect((await daemon.call('POST', '/services/create', large('again'))).status).toBe(503);
  });

  test('reads still return acknowledged writes and no rejected ones', async () => {
    const existingIds = await serviceIds();
    for (const id of full.ids) expect(existingIds).toContain(id);
    expect((await daemon.get(`/services/full-${full.ids.length}`)).status).toBe(404);
    expect((await daemon.get('/services/again')).status).toBe(404);
  });

  test('containers keep running', async () => {
    expect(await daemon.dockerOk(['ps', '-q', '--no-trunc'])).toContain(steady);
    expect(await daemon.dockerOk(['exec', steady, 'echo', 'alive'])).toBe('alive');
  });

  test('reports the exit code of a container that exits', async () => {
    await fillDisk();
    await daemon.dockerOk(['kill', '--signal', 'TERM', 'ends']);
    expect(await daemon.dockerOk(['wait', 'ends'])).toBe('7');
    await daemon.dockerOk(['rm', 'ends']);
    await fillDisk();
  });

  test('image import and container creation fail with the reason', async () => {
    const archive = await mkdtemp(join(tmpdir(), 'ruche-e2e-archive-'));
    try {
      await succeed('sh', [
        '-c',
        `head -c 3000000 /dev/urandom > ${archive}/blob; tar -C ${archive} -cf ${archive}/a.tar blob`,
      ]);
      const imported = await daemon.docker(['import', '-', 'large:1'], {
        input: await readFile(join(archive, 'a.tar')),
      });
      expect(imported.status).not.toBe(0);
      expect(imported.stderr).toMatch(/no space left/i);
    } finally {
      await rm(archive, { recursive: true });
    }
    expect(await daemon.dockerOk(['images', '-q', 'large:1'])).toBe('');
    const created = await daemon.docker(['create', 'busybox']);
    expect(created.status).not.toBe(0);
    expect(created.stderr).toMatch(/no space left/i);
  });

  test('accepts writes again without a restart once space is freed', async () => {
    await freeSpace();
    const created = await daemon.call('POST', '/services/create', large('after'));
    expect(created.body).toMatchObject({ ID: expect.any(String) });
    await startService(daemon, 'later');
    expect(daemon.output).not.toContain('"level":"fatal"');
  });

  test('a restarted daemon reports the full disk and becomes leader again once space is freed', async () => {
    await fillDisk();
    const lastWrites = await createUntilRejected('killed');
    const before = await serviceIds();
    await daemon.kill();
    await fillDisk();
    await daemon.launch();
    const info = await daemon.dockerOk(['info', '--format', '{{.Swarm.LocalNodeState}} {{.Swarm.Error}}']);
    expect(info).toMatch(
      /^error the disk that holds the cluster state is full.*will start automatically when disk space is available/,
    );
    const nodes = await daemon.docker(['node', 'ls']);
    expect(nodes.stderr).toMatch(/the disk that holds the cluster state is full/);
    expect((await daemon.docker(['swarm', 'init'])).stderr).toMatch(/already part of a swarm/);
    await truncate(ballast(), 0);
    await waitFor('the manager is back', async () => (await daemon.get('/services')).status === 200);
    expect(await serviceIds()).toEqual(before);
    for (const id of lastWrites.ids) expect(before).toContain(id);
    expect(await daemon.dockerOk(['ps', '-q', '--no-trunc'])).toContain(steady);
  });

  test('a task reports the lack of space and runs once space is freed', async () => {
    await freeSpace();
    await fillDisk();
    // The service fits in the Raft log's preallocated space, but there is no space for the agent or the container.
    await daemon.dockerOk([
      'service',
      'create',
      '-q',
      '--detach',
      '--name',
      'squeezed',
      'busybox',
      ...runUntilStopped(),
    ]);
    await waitFor('the task reports the error', async () =>
      /no space left|disk pressure/i.test(await taskErrors('squeezed')),
    );
    await freeSpace();
    await waitFor('the task is running', async () => /^Running/m.test(await taskErrors('squeezed')));
  });

  test('a node can leave the swarm and removes all swarm state', async () => {
    await freeSpace();
    await fillDisk();
    await daemon.dockerOk(['swarm', 'leave', '--force']);
    expect(await daemon.dockerOk(['info', '--format', '{{.Swarm.LocalNodeState}}'])).toBe('inactive');
    expect(await daemon.dockerOk(['ps', '-aq'])).toBe('');
    expect((await readdir(state)).filter((name) => name.startsWith('swarm'))).toEqual([]);
    await freeSpace();
    await daemon.initSwarm();
  });
});
