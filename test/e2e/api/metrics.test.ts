import { afterAll, beforeAll, expect, test } from 'vitest';
import { waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { startService } from '../../support/services.ts';

let fixture: DaemonFixture;
let address: string;
beforeAll(async () => {
  fixture = await createDaemonFixture('embedded', { configuration: { metricsAddress: '0' } });
  // The daemon's output arrives independently of its API responses, so the port may not have been read yet.
  address = await waitFor(
    'the daemon prints its port',
    async () => /http:\/\/127\.0\.0\.1:\d+/.exec(fixture.daemon.output)?.[0],
  );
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
