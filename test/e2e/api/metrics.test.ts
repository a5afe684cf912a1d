import { afterAll, beforeAll, expect, test } from 'vitest';
import { until } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { type Bed, makeBed } from '../../support/engines.ts';
import { startService } from '../../support/services.ts';

let bed: Bed;
let address: string;
beforeAll(async () => {
  bed = await makeBed('embedded', { configuration: { metricsAddress: '0' } });
  // What it says of itself comes by another way than its answers, and may be read after them.
  address = await until(
    'the daemon tells its port',
    async () => /http:\/\/127\.0\.0\.1:\d+/.exec(bed.daemon.output)?.[0],
  );
});
afterAll(() => bed?.dispose());

const get = async (path: string) => {
  const response = await fetch(`${address}${path}`);
  return { status: response.status, text: await response.text() };
};

test('a daemon tells whether it is ready, and what its swarm runs, by our names and by Docker’s', async () => {
  expect(await get('/ready')).toMatchObject({ status: 503, text: expect.stringContaining('this node is in no swarm') });
  await bed.daemon.initSwarm();
  expect(await get('/ready')).toEqual({ status: 200, text: '{"ready":true}\n' });
  expect(await get('/health')).toEqual({ status: 200, text: '{"healthy":true}\n' });
  await startService(bed.daemon, 'web', { replicas: 2 });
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
  const ends = [...text.matchAll(/\nruche_certificate_expiry_timestamp_seconds\S* (\S+)/g)].map(([, at]) => Number(at));
  expect(Math.round((Math.min(...ends) - Date.now() / 1000) / 86_400)).toBe(90);
  expect(text).toMatch(/\nruche_raft_sync_seconds_count [1-9]/);
  expect(text).toMatch(/\nruche_api_request_seconds_count\{class="write",code="2xx"\} [1-9]/);
});

test('a port that is taken refuses a start, which leaves nothing behind', async () => {
  const metricsAddress = new URL(address).host;
  const second = Daemon.start({ engine: 'embedded', configuration: { metricsAddress } });
  await expect(second).rejects.toThrow(`nothing can be served at ${metricsAddress}: another process listens there`);
});
