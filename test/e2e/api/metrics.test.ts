import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { createDaemonFixture, type DaemonFixture, type EngineKind, engineKinds } from '../../support/engines.ts';
import { startService } from '../../support/services.ts';

let fixture: DaemonFixture;
let address: string;
beforeAll(async () => {
  fixture = await createDaemonFixture('embedded', { configuration: { metricsAddress: '0' } });
  address = await addressOf(fixture.daemon);
});
afterAll(() => fixture?.dispose());

const get = async (path: string) => {
  const response = await fetch(`${address}${path}`);
  return { status: response.status, text: await response.text() };
};

test('reports readiness and swarm metrics under both Ruche and Docker metric names', async () => {
  expect(await get('/ready')).toMatchObject({
    status: 503,
    text: expect.stringContaining('this node is not part of a swarm'),
  });
  await fixture.daemon.initSwarm();
  expect(await get('/ready')).toEqual({ status: 200, text: '{"ready":true}\n' });
  expect(await get('/health')).toEqual({ status: 200, text: '{"healthy":true}\n' });
  await startService(fixture.daemon, 'web', { replicas: 2 });
  const { text } = await get('/metrics');
  const lines = [
    'ruche_nodes{state="ready"} 1',
    'ruche_tasks{state="running"} 2',
    'swarm_manager_tasks_total{state="running"} 2',
    'swarm_node_manager 1',
    'engine_daemon_container_states_containers{state="running"} 2',
    'ruche_task_startup_seconds_count 2',
    'ruche_raft_leader 1',
  ];
  for (const line of lines) expect(text).toContain(`\n${line}\n`);
  expect(text).toMatch(/\nruche_raft_term [1-9]/);
  expect(text).toMatch(/\nruche_commit_seconds_count [1-9]/);
  const expiryTimes = [...text.matchAll(/\nruche_certificate_expiry_timestamp_seconds\S* (\S+)/g)].map(([, at]) =>
    Number(at),
  );
  expect(Math.round((Math.min(...expiryTimes) - Date.now() / 1000) / 86_400)).toBe(90);
  expect(text).toMatch(/\nruche_raft_sync_seconds_count [1-9]/);
  expect(text).toMatch(/\nruche_api_request_seconds_count\{class="write",code="2xx"\} [1-9]/);
});

test('fails to start if the metrics port is in use', async () => {
  const metricsAddress = new URL(address).host;
  const second = Daemon.start({ engine: 'embedded', configuration: { metricsAddress } });
  await expect(second).rejects.toThrow(`failed to listen on ${metricsAddress}: address already in use`);
});

test.each(engineKinds)('reports the usage and the restarts of tasks on the %s engine', async (engine) => {
  const { daemon, value } = await startSwarm(engine);
  const flags = ['--limit-memory=64m', '--limit-cpu=0.5', '--restart-delay=0s', '--container-label=password=hunter2'];
  await startService(daemon, 'web', { flags });
  const id = (await daemon.dockerOk(['ps', '-q', '--no-trunc'])).trim();
  const ofTask = (name: string) =>
    value(name, `id="/docker/${id}"`, 'container_label_com_docker_swarm_service_name="web"');
  const cpuBefore = await ofTask('container_cpu_usage_seconds_total');
  await daemon.dockerOk(['exec', id, 'dd', 'if=/dev/zero', 'of=/dev/shm/data', 'bs=1M', 'count=20']);
  expect(await ofTask('container_cpu_usage_seconds_total')).toBeGreaterThan(cpuBefore);
  expect(await ofTask('container_memory_working_set_bytes')).toBeGreaterThan(20e6);
  expect(await ofTask('container_spec_memory_limit_bytes')).toBe(64 * 2 ** 20);
  expect(await ofTask('container_spec_cpu_quota')).toBe(50_000);
  const startedAt = await daemon.dockerOk(['inspect', '--format={{.State.StartedAt}}', id]);
  expect(await ofTask('container_start_time_seconds')).toBe(Math.floor(Date.parse(startedAt.trim()) / 1000));
  expect(await value('container_last_seen', 'hunter2')).toBeNaN();
  expect(await value('ruche_service_replicas_running', 'service="web"')).toBe(1);
  expect(await value('ruche_service_restarts_total', 'service="web"')).toBe(0);

  await daemon.dockerOk(['kill', id]);
  await expect.poll(() => value('ruche_task_restarts_total', 'slot="1"')).toBe(1);
  expect(await ofTask('container_last_seen')).toBeNaN();
});

/** Starts a swarm for one test. `value` scrapes the first sample that has the labels, and returns NaN if there is none. */
async function startSwarm(engine: EngineKind, configuration = {}) {
  const { daemon, dispose } = await createDaemonFixture(engine, {
    configuration: { metricsAddress: '0', ...configuration },
  });
  onTestFinished(dispose);
  await daemon.initSwarm();
  const url = `${await addressOf(daemon)}/metrics`;
  const value = async (name: string, ...labels: string[]) => {
    const lines = (await (await fetch(url)).text()).split('\n');
    const found = lines.find((line) => line.startsWith(name) && labels.every((label) => line.includes(label)));
    return Number(found?.split(' ').at(-1)?.replace('Inf', 'Infinity'));
  };
  return { daemon, value };
}

/** The daemon's output arrives independently of its API responses, so the port may not have been read yet. */
function addressOf(daemon: Daemon): Promise<string> {
  return waitFor('the daemon prints its port', async () => /http:\/\/127\.0\.0\.1:\d+/.exec(daemon.output)?.[0]);
}
