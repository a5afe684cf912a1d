import { lstat, readdir, readFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { until } from '../../support/command.ts';
import { type Bed, makeBed } from '../../support/engines.ts';
import { openRaw } from '../../support/raw-client.ts';

/** What a container that writes without end may keep on disk: the engine's rotation, with a file's slack. */
const MAX_LOG_BYTES = 80 * 1024 * 1024;
/** A gigabyte. */
const FLOOD_LINES = 1_000_000;
/** Seconds where the machine is ours; the rest is for one that is busy. */
const FLOOD_WITHIN_MS = 240_000;
/** By which the daemon may grow while it passes on a flood. */
const MAX_GROWTH_BYTES = 200 * 1024 * 1024;

let bed: Bed;
beforeAll(async () => {
  bed = await makeBed('embedded');
  await bed.daemon.initSwarm();
});
afterAll(() => bed?.dispose());

const docker = (...args: string[]) => bed.daemon.dockerOk(args);
const service = (name: string, flags: readonly string[], script: string) =>
  docker('service', 'create', '-q', '--detach', '--name', name, ...flags, 'busybox', 'sh', '-c', script);
const once = ['--restart-condition', 'none'];
const tasksOf = (name: string) =>
  docker('service', 'ps', '--no-trunc', '--format', '{{.CurrentState}}: {{.Error}}', name);
const containerOf = (name: string) =>
  until(`${name} runs`, async () => {
    const id = await docker('ps', '-q', '--no-trunc', '--filter', `label=com.docker.swarm.service.name=${name}`);
    return id !== '' && id;
  });
const isGone = async (id: string) => (await docker('ps', '-aq', '--filter', `id=${id}`)) === '';

test('a container beyond its memory ends with 137, and the task says why', async () => {
  await service('greedy', [...once, '--limit-memory', '16M'], 'x=a; while :; do x=$x$x; done');
  const told = await until('it ended', async () => {
    const tasks = await tasksOf('greedy');
    return /^Failed/.test(tasks) && tasks;
  });
  expect(told).toMatch(/137/);
  const id = await docker('ps', '-aq', '--filter', 'label=com.docker.swarm.service.name=greedy');
  expect(await docker('inspect', '--format', '{{.State.OOMKilled}} {{.State.ExitCode}}', id)).toBe('true 137');
});

test('a fork bomb stays within its limit, its neighbours and the daemon live on', async () => {
  // A shell that can't fork ends: the first process must be none.
  const bomb = '(b() { b | b & b; }; b) 2>/dev/null & exec sleep 1000';
  await service('bomb', [...once, '--limit-pids', '40', '--stop-grace-period', '1s'], bomb);
  const id = await containerOf('bomb');
  const { body } = await bed.daemon.get(`/containers/${id}/stats?stream=0&one-shot=1`);
  const { pids_stats: pids } = body as { pids_stats: { current: number; limit: number } };
  expect(pids.limit).toBe(40);
  expect(pids.current).toBeLessThanOrEqual(40);
  const startedAt = performance.now();
  expect((await bed.daemon.get('/services')).status).toBe(200);
  expect(performance.now() - startedAt).toBeLessThan(2_000);
  await docker('service', 'rm', 'bomb');
  await until('it is gone', () => isGone(id));
});

test('a container that ignores SIGTERM is killed after its grace period', async () => {
  const script = 'trap "echo ignored SIGTERM" TERM; echo up; while :; do sleep 0.1; done';
  await service('deaf', ['--stop-grace-period', '3s'], script);
  const id = await containerOf('deaf');
  await until('the signal handler is installed', async () => (await docker('logs', id)) === 'up');
  // Unlike removing the service, an update keeps the stopped container for inspection.
  const requestedAt = Date.now();
  await docker('service', 'update', '--detach', '--force', 'deaf');
  const state = (field: string) => docker('inspect', '--format', `{{.State.${field}}}`, id);
  await until('the container has exited', async () => (await state('Status')) === 'exited');
  expect(await docker('logs', id)).toBe('up\nignored SIGTERM');
  expect(await state('ExitCode')).toBe('137');
  expect(Date.parse(await state('FinishedAt')) - requestedAt).toBeGreaterThanOrEqual(3_000);
  await docker('service', 'rm', 'deaf');
  await until('the container is removed', () => isGone(id), 10_000);
});

test(
  'a flood of output is bounded on disk and in memory; its tail is there, and a follower ends when its container is removed',
  async () => {
    const residentBytes = async () => {
      const status = await readFile(`/proc/${bed.daemon.pid}/status`, 'utf8');
      return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1]) * 1024;
    };
    const following = (id: string, options = '') =>
      `GET /containers/${id}/logs?stdout=1&follow=1${options} HTTP/1.1\r\nHost: d\r\nConnection: close\r\n\r\n`;
    const before = await residentBytes();
    // A thousand lines a block. Not `head`: that of busybox takes six times the processor time, byte by byte.
    const lines = `yes ${'a'.repeat(1000)} | dd bs=1001000 count=${FLOOD_LINES / 1_000} iflag=fullblock 2>/dev/null`;
    const flood = `until test -e /go; do sleep 0.05; done; ${lines}; echo the end; touch /done; sleep 1000`;
    await service('flood', ['--stop-grace-period', '0s'], flood);
    const id = await containerOf('flood');
    const reader = connect(bed.daemon.socket);
    let readBytes = 0;
    let last = '';
    reader.on('data', (chunk) => {
      readBytes += chunk.length;
      last = String(chunk.subarray(-100));
    });
    reader.write(following(id));
    await docker('exec', id, 'touch', '/go');
    const written = ['exec', id, 'sh', '-c', 'until test -e /done; do sleep 0.05; done'];
    await bed.daemon.dockerOk(written, { timeoutMs: FLOOD_WITHIN_MS });
    expect(await sizeOf(bed.daemon.directory)).toBeLessThan(MAX_LOG_BYTES);
    expect((await docker('logs', '--tail', '2', id)).split('\n')).toEqual(['a'.repeat(1000), 'the end']);
    await until('who follows from the first has the last line', async () => last.includes('the end'), FLOOD_WITHIN_MS);
    expect(readBytes).toBeGreaterThan(MAX_LOG_BYTES / 4);
    expect((await residentBytes()) - before).toBeLessThan(MAX_GROWTH_BYTES);
    const follower = openRaw(bed.daemon.socket, following(id, '&tail=1'));
    await until('the follower has the last line', async () => follower.heard().includes('the end'));
    await docker('rm', '-f', id);
    await follower.closed;
    await docker('service', 'rm', 'flood');
  },
  2 * FLOOD_WITHIN_MS,
);

test('fifty execs at once all answer; one whose client vanishes leaves no process', async () => {
  await service('host', ['--stop-grace-period', '0s'], 'sleep 1000');
  const id = await containerOf('host');
  const made = await Promise.all(
    Array.from({ length: 50 }, async (_, i) => {
      const body = { AttachStdout: true, Cmd: ['sh', '-c', `exit ${i}`] };
      const { Id } = (await bed.daemon.call('POST', `/containers/${id}/exec`, body)).body as { Id: string };
      await bed.daemon.call('POST', `/exec/${Id}/start`, { Detach: true });
      return Id;
    }),
  );
  const codes = await until('all have ended', async () => {
    const looks = await Promise.all(made.map(async (one) => (await bed.daemon.get(`/exec/${one}/json`)).body));
    const ended = looks as Array<{ Running: boolean; ExitCode: number | null }>;
    return ended.every((look) => !look.Running && look.ExitCode !== null) && ended.map((look) => look.ExitCode);
  });
  expect(codes).toEqual(made.map((_, i) => i));
  expect((await bed.daemon.call('POST', `/exec/${made[0]}/start`, { Detach: true })).status).toBe(409);

  const body = { AttachStdin: true, AttachStdout: true, Cmd: ['sleep', '500'] };
  const { Id } = (await bed.daemon.call('POST', `/containers/${id}/exec`, body)).body as { Id: string };
  const processes = () => docker('exec', id, 'ps', '-o', 'args');
  const client = connect(bed.daemon.socket);
  const start = '{"Detach":false,"Tty":false}';
  const upgrade = 'Connection: Upgrade\r\nUpgrade: tcp\r\nContent-Type: application/json';
  client.write(
    `POST /exec/${Id}/start HTTP/1.1\r\nHost: d\r\n${upgrade}\r\nContent-Length: ${start.length}\r\n\r\n${start}`,
  );
  await until('it runs', async () => (await processes()).includes('sleep 500'));
  client.destroy();
  await until('it has ended', async () => !(await processes()).includes('sleep 500'));
  await docker('service', 'rm', 'host');
});

test('after all of it the daemon has met no broken assumption', async () => {
  expect(bed.daemon.output).not.toContain('"level":"fatal"');
  expect((await bed.daemon.get('/services')).status).toBe(200);
});

/** Of all files but those within containers. What goes meanwhile, as the folder of an exec that has ended, counts nothing. */
async function sizeOf(path: string): Promise<number> {
  try {
    const found = await lstat(path);
    if (!found.isDirectory()) return found.size;
    let sizeBytes = 0;
    for (const name of await readdir(path))
      if (name !== 'merged' && name !== 'rootfs') sizeBytes += await sizeOf(join(path, name));
    return sizeBytes;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0;
    throw error;
  }
}
