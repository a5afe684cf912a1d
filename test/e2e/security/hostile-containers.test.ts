import { lstat, readdir, readFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { waitFor } from '../../support/command.ts';
import { mainThreadCpuMs } from '../../support/cpu-time.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { openRaw } from '../../support/raw-client.ts';

/**
 * The maximum disk usage of a container that logs endlessly: the engine's log rotation limit plus one file of slack.
 */
const MAX_LOG_BYTES = 80 * 1024 * 1024;
/** At about 1 KB per line, this is 1 GB of output. */
const FLOOD_LINES = 1_000_000;
/** The flood takes seconds on an idle host. The rest of the timeout is headroom for a busy one. */
const FLOOD_TIMEOUT_MS = 240_000;
/** The maximum growth of the daemon's memory while it streams the flood. */
const MAX_GROWTH_BYTES = 200 * 1024 * 1024;

let fixture: DaemonFixture;
beforeAll(async () => {
  fixture = await createDaemonFixture('embedded');
  await fixture.daemon.initSwarm();
});
afterAll(() => fixture?.dispose());

const docker = (...args: string[]) => fixture.daemon.dockerOk(args);
const service = (name: string, flags: readonly string[], script: string) =>
  docker('service', 'create', '-q', '--detach', '--name', name, ...flags, 'busybox', 'sh', '-c', script);
const noRestart = ['--restart-condition', 'none'];
const taskStates = (name: string) =>
  docker('service', 'ps', '--no-trunc', '--format', '{{.CurrentState}}: {{.Error}}', name);
const waitForContainer = (name: string) =>
  waitFor(`${name} is running`, async () => {
    const id = await docker('ps', '-q', '--no-trunc', '--filter', `label=com.docker.swarm.service.name=${name}`);
    return id !== '' && id;
  });
const isRemoved = async (id: string) => (await docker('ps', '-aq', '--filter', `id=${id}`)) === '';

test('a container that exceeds its memory limit exits with 137, and the task reports it', async () => {
  await service('greedy', [...noRestart, '--limit-memory', '16M'], 'x=a; while :; do x=$x$x; done');
  const failedTasks = await waitFor('the task has failed', async () => {
    const tasks = await taskStates('greedy');
    return /^Failed/.test(tasks) && tasks;
  });
  expect(failedTasks).toMatch(/137/);
  const id = await docker('ps', '-aq', '--filter', 'label=com.docker.swarm.service.name=greedy');
  expect(await docker('inspect', '--format', '{{.State.OOMKilled}} {{.State.ExitCode}}', id)).toBe('true 137');
});

test('a fork bomb stays within its PID limit and the daemon stays responsive', async () => {
  // A shell exits when it cannot fork, so PID 1 must not be a shell.
  const bomb = '(b() { b | b & b; }; b) 2>/dev/null & exec sleep 1000';
  await service('bomb', [...noRestart, '--limit-pids', '40', '--stop-grace-period', '1s'], bomb);
  const id = await waitForContainer('bomb');
  const { body } = await fixture.daemon.get(`/containers/${id}/stats?stream=0&one-shot=1`);
  const { pids_stats: pids } = body as { pids_stats: { current: number; limit: number } };
  expect(pids.limit).toBe(40);
  expect(pids.current).toBeLessThanOrEqual(40);
  const busyMs = await mainThreadCpuMs(fixture.daemon.pid, async () => {
    expect((await fixture.daemon.get('/services')).status).toBe(200);
  });
  expect(busyMs).toBeLessThan(2_000);
  await docker('service', 'rm', 'bomb');
  await waitFor('the container is removed', () => isRemoved(id));
});

test('a container that ignores SIGTERM is killed after its grace period', async () => {
  const script = 'trap "echo ignored SIGTERM" TERM; echo up; while :; do sleep 0.1; done';
  await service('deaf', ['--stop-grace-period', '3s'], script);
  const id = await waitForContainer('deaf');
  await waitFor('the signal handler is installed', async () => (await docker('logs', id)) === 'up');
  // Unlike removing the service, an update keeps the stopped container for inspection.
  const requestedAt = Date.now();
  await docker('service', 'update', '--detach', '--force', 'deaf');
  const state = (field: string) => docker('inspect', '--format', `{{.State.${field}}}`, id);
  await waitFor('the container has exited', async () => (await state('Status')) === 'exited');
  expect(await docker('logs', id)).toBe('up\nignored SIGTERM');
  expect(await state('ExitCode')).toBe('137');
  expect(Date.parse(await state('FinishedAt')) - requestedAt).toBeGreaterThanOrEqual(3_000);
  await docker('service', 'rm', 'deaf');
  await waitFor('the container is removed', () => isRemoved(id), 10_000);
});

test(
  'bounds disk and memory use under a log flood, keeps the tail, and closes a follower when the container is removed',
  async () => {
    const residentBytes = async () => {
      const status = await readFile(`/proc/${fixture.daemon.pid}/status`, 'utf8');
      return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1]) * 1024;
    };
    const followRequest = (id: string, options = '') =>
      `GET /containers/${id}/logs?stdout=1&follow=1${options} HTTP/1.1\r\nHost: d\r\nConnection: close\r\n\r\n`;
    const before = await residentBytes();
    // Each block holds 1,000 lines. Use `dd`, because busybox `head` copies byte by byte and takes six times the CPU
    // time.
    const lines = `yes ${'a'.repeat(1000)} | dd bs=1001000 count=${FLOOD_LINES / 1_000} iflag=fullblock 2>/dev/null`;
    const flood = `until test -e /go; do sleep 0.05; done; ${lines}; echo the end; touch /done; sleep 1000`;
    await service('flood', ['--stop-grace-period', '0s'], flood);
    const id = await waitForContainer('flood');
    const reader = connect(fixture.daemon.socket);
    let readBytes = 0;
    let last = '';
    reader.on('data', (chunk: Buffer) => {
      readBytes += chunk.length;
      last = String(chunk.subarray(-100));
    });
    reader.write(followRequest(id));
    await docker('exec', id, 'touch', '/go');
    const waitForDone = ['exec', id, 'sh', '-c', 'until test -e /done; do sleep 0.05; done'];
    await fixture.daemon.dockerOk(waitForDone, { timeoutMs: FLOOD_TIMEOUT_MS });
    expect(await diskUsage(fixture.daemon.directory)).toBeLessThan(MAX_LOG_BYTES);
    expect((await docker('logs', '--tail', '2', id)).split('\n')).toEqual(['a'.repeat(1000), 'the end']);
    await waitFor(
      'the client that followed from the start has received the last line',
      async () => last.includes('the end'),
      FLOOD_TIMEOUT_MS,
    );
    expect(readBytes).toBeGreaterThan(MAX_LOG_BYTES / 4);
    expect((await residentBytes()) - before).toBeLessThan(MAX_GROWTH_BYTES);
    const follower = openRaw(fixture.daemon.socket, followRequest(id, '&tail=1'));
    await waitFor('the follower has received the last line', async () => follower.received().includes('the end'));
    await docker('rm', '-f', id);
    await follower.closed;
    await docker('service', 'rm', 'flood');
  },
  2 * FLOOD_TIMEOUT_MS,
);

test('runs 50 concurrent execs, and ends the input of an exec whose client disconnects', async () => {
  await service('host', ['--stop-grace-period', '0s'], 'sleep 1000');
  const id = await waitForContainer('host');
  const execIds = await Promise.all(
    Array.from({ length: 50 }, async (_, i) => {
      const body = { AttachStdout: true, Cmd: ['sh', '-c', `exit ${i}`] };
      const { Id } = (await fixture.daemon.call('POST', `/containers/${id}/exec`, body)).body as { Id: string };
      await fixture.daemon.call('POST', `/exec/${Id}/start`, { Detach: true });
      return Id;
    }),
  );
  const codes = await waitFor('all execs have exited', async () => {
    const bodies = await Promise.all(
      execIds.map(async (execId) => (await fixture.daemon.get(`/exec/${execId}/json`)).body),
    );
    const execs = bodies as Array<{ Running: boolean; ExitCode: number | null }>;
    return execs.every((exec) => !exec.Running && exec.ExitCode !== null) && execs.map((exec) => exec.ExitCode);
  });
  expect(codes).toEqual(execIds.map((_, i) => i));
  expect((await fixture.daemon.call('POST', `/exec/${execIds[0]}/start`, { Detach: true })).status).toBe(409);

  const body = { AttachStdin: true, AttachStdout: true, Cmd: ['tail', '-n', '500'] };
  const { Id } = (await fixture.daemon.call('POST', `/containers/${id}/exec`, body)).body as { Id: string };
  const processes = () => docker('exec', id, 'ps', '-o', 'args');
  const client = connect(fixture.daemon.socket);
  const start = '{"Detach":false,"Tty":false}';
  const upgrade = 'Connection: Upgrade\r\nUpgrade: tcp\r\nContent-Type: application/json';
  client.write(
    `POST /exec/${Id}/start HTTP/1.1\r\nHost: d\r\n${upgrade}\r\nContent-Length: ${start.length}\r\n\r\n${start}`,
  );
  await waitFor('the exec process is running', async () => (await processes()).includes('tail -n 500'));
  client.destroy();
  await waitFor('the exec process has exited', async () => !(await processes()).includes('tail -n 500'));
  await docker('service', 'rm', 'host');
});

test('the daemon has logged no fatal error after all attacks', async () => {
  expect(fixture.daemon.output).not.toContain('"level":"fatal"');
  expect((await fixture.daemon.get('/services')).status).toBe(200);
});

/**
 * Returns the total size of all files under a path in bytes, excluding container file systems. Files that disappear
 * during the scan, such as the directory of a finished exec, count as zero.
 */
async function diskUsage(path: string): Promise<number> {
  try {
    const stats = await lstat(path);
    if (!stats.isDirectory()) return stats.size;
    let sizeBytes = 0;
    for (const name of await readdir(path))
      if (name !== 'merged' && name !== 'rootfs') sizeBytes += await diskUsage(join(path, name));
    return sizeBytes;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0;
    throw error;
  }
}
