import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { importImages } from '../../support/busybox.ts';
import { Cluster } from '../../support/cluster.ts';
import { waitFor } from '../../support/command.ts';
import { waitForReplicas } from '../../support/services.ts';

/** Dockerfile lines for an image that sets its version in the environment and exits with status 143 on SIGTERM. */
const slip = (version: string) => [
  `ENV VERSION=${version}`,
  'ENTRYPOINT ["sh", "-c", "trap \\"exit 143\\" TERM; sleep 9999 & wait"]',
];
/** Passes the first health check and then uses a long interval, because each check starts processes. */
const HEALTHY = 'HEALTHCHECK --start-period=60s --start-interval=200ms --interval=60s CMD true';
const UNHEALTHY = 'HEALTHCHECK --interval=200ms --retries=3 CMD false';

const images = {
  'ippontrain/slip:v1.0.0': [...slip('v1.0.0'), HEALTHY],
  'ippontrain/slip:v2.0.0': [...slip('v2.0.0'), HEALTHY],
  'ippontrain/slip:v3.0.0': [...slip('v3.0.0'), UNHEALTHY],
};

/** The fields of an API task that these tests use. */
interface Task {
  readonly ID: string;
  readonly Slot: number;
  readonly CreatedAt: string;
  readonly DesiredState: string;
  readonly Spec: { readonly ContainerSpec: { readonly Image: string } };
  readonly Status: { readonly State: string; readonly Timestamp: string };
}

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start({ workers: 2, heartbeat: 'long', isolateNetworks: true });
  for (const name of ['node1', 'node2', 'node3']) await importImages(cluster.node(name), images);
});
afterAll(() => cluster?.dispose());

/** Splits a docker command from a slide into arguments, honoring single quotes. */
const splitArgs = (line: string) => (line.match(/'[^']*'|\S+/g) ?? []).map((word) => word.replace(/^'(.*)'$/, '$1'));
const docker = (line: string) => cluster.docker(...splitArgs(line));

async function tasks(service: string): Promise<readonly Task[]> {
  const filters = encodeURIComponent(JSON.stringify({ service: { [service]: true } }));
  return (await cluster.manager.get(`/tasks?filters=${filters}`)).body as readonly Task[];
}

const versionOf = ({ Spec }: Task) => Spec.ContainerSpec.Image.split(':')[1]?.split('@')[0];
const running = async (service: string) =>
  (await tasks(service)).filter(({ Status, DesiredState }) => Status.State === 'running' && DesiredState === 'running');
const statusOf = async (service: string) =>
  JSON.parse(await docker(`service inspect ${service} --format '{{json .UpdateStatus}}'`)) as {
    State: string;
    Message: string;
  };
const parseTime = (time: string) => Date.parse(time);

describe('update demos from the talks', () => {
  test('start-first with a delay updates one task at a time, five seconds apart, and starts each new task before stopping the old one', async () => {
    await docker('network create --driver overlay disco');
    await docker(
      'service create --update-parallelism 1 --update-order start-first --update-delay 5s --replicas 3 --name slip --network disco --detach=true ippontrain/slip:v1.0.0',
    );
    await waitForReplicas(cluster.manager, 'slip', 3);
    const stopWatching = watchRunning('slip');
    expect(await docker('service update --image ippontrain/slip:v2.0.0 slip')).toContain('converged');
    const runningRange = await stopWatching();
    // At least three and at most four tasks run at any time.
    expect([runningRange.min, runningRange.max]).toEqual([3, 4]);
    // The CLI does not wait for the last old task to stop.
    const stopped = async () => (await tasks('slip')).filter(({ Status }) => Status.State === 'shutdown');
    await expect.poll(stopped).toHaveLength(3);
    const all = await tasks('slip');
    const newTasks = all
      .filter((task) => versionOf(task) === 'v2.0.0')
      .sort((a, b) => parseTime(a.CreatedAt) - parseTime(b.CreatedAt));
    expect(newTasks.map(({ Slot }) => Slot)).toEqual([1, 2, 3]);
    for (const [number, task] of newTasks.entries()) {
      const old = all.find(({ Slot, ID }) => Slot === task.Slot && ID !== task.ID);
      expect(parseTime(old?.Status.Timestamp ?? '')).toBeGreaterThan(parseTime(task.Status.Timestamp));
      const next = newTasks[number + 1];
      if (next === undefined) continue;
      const pause = parseTime(next.CreatedAt) - parseTime(task.Status.Timestamp);
      expect(pause).toBeGreaterThanOrEqual(4_900);
    }
  });

  test('an unhealthy update rolls back automatically with the rollback failure action', async () => {
    // The CLI returns once the tasks are running, but the update completes only after the monitor period.
    await waitFor('the previous update has completed', async () => (await statusOf('slip')).State === 'completed');
    const since = new Date().toISOString();
    await cluster.manager.docker(
      'service update --update-failure-action rollback --image ippontrain/slip:v3.0.0 slip'.split(' '),
    );
    await waitFor('the rollback has completed', async () => (await statusOf('slip')).State === 'rollback_completed');
    // The CLI polls and can miss a short rollback, so check the events instead.
    const events = await docker(`events --since ${since} --until ${new Date().toISOString()} --filter type=service`);
    expect([...events.matchAll(/updatestate\.new=(\w+)/g)].map(([, state]) => state)).toEqual([
      'updating',
      'rollback_started',
      'rollback_completed',
    ]);
    expect((await running('slip')).map(versionOf)).toEqual(['v2.0.0', 'v2.0.0', 'v2.0.0']);
    const psOutput = await docker('service ps --no-trunc slip');
    expect(psOutput).toMatch(
      /slip:v3\.0\.0\S* .*Failed .*"task: non-zero exit \(143\): dockerexec: unhealthy container"/,
    );
    expect(await docker('service inspect slip --format {{.Spec.TaskTemplate.ContainerSpec.Image}}')).toContain(
      'v2.0.0',
    );
  });

  test('the pause failure action leaves the other slots unchanged, and continue completes the update', async () => {
    await docker('service create --replicas 2 --name paused --detach=true ippontrain/slip:v2.0.0');
    await waitForReplicas(cluster.manager, 'paused', 2);
    const failed = await cluster.manager.docker(
      'service update --update-failure-action pause --image ippontrain/slip:v3.0.0 paused'.split(' '),
    );
    expect(failed.status).not.toBe(0);
    expect(failed.stderr).toMatch(
      /service update paused: update paused due to failure or early termination of task \w+/,
    );
    expect((await running('paused')).map((task) => [task.Slot, versionOf(task)])).toEqual([[2, 'v2.0.0']]);
    // A new update resumes from the paused state.
    expect(await docker('service update --image ippontrain/slip:v2.0.0 paused')).toContain('converged');
    expect((await running('paused')).map(versionOf)).toEqual(['v2.0.0', 'v2.0.0']);
    await docker('service update --detach=true --update-failure-action continue --image ippontrain/slip:v3.0.0 paused');
    await waitFor('the update is completed', async () => (await statusOf('paused')).State === 'completed');
    await docker('service rm paused');
  });

  test('docker service update --rollback and docker service rollback both swap the current and previous specs', async () => {
    const imageOf = (spec: string) =>
      docker(`service inspect slip --format {{.${spec}.TaskTemplate.ContainerSpec.Image}}`);
    await docker('service update --image ippontrain/slip:v1.0.0 --update-delay 0s slip');
    expect([await imageOf('Spec'), await imageOf('PreviousSpec')]).toEqual([
      expect.stringContaining('v1.0.0'),
      expect.stringContaining('v2.0.0'),
    ]);
    await docker('service update --rollback slip');
    expect(await statusOf('slip')).toMatchObject({ State: 'rollback_completed', Message: 'rollback completed' });
    expect([await imageOf('Spec'), await imageOf('PreviousSpec')]).toEqual([
      expect.stringContaining('v2.0.0'),
      expect.stringContaining('v1.0.0'),
    ]);
    expect((await running('slip')).map(versionOf)).toEqual(['v2.0.0', 'v2.0.0', 'v2.0.0']);
    await docker('service rollback slip');
    expect((await running('slip')).map(versionOf)).toEqual(['v1.0.0', 'v1.0.0', 'v1.0.0']);
  });

  test('changing update or rollback settings does not restart tasks', async () => {
    const before = (await running('slip')).map(({ ID }) => ID).sort();
    for (const option of [
      '--update-delay 5s',
      '--update-parallelism 2',
      '--update-order stop-first',
      '--rollback-monitor 1s',
    ])
      await docker(`service update ${option} slip`);
    expect((await running('slip')).map(({ ID }) => ID).sort()).toEqual(before);
    expect(await docker('service inspect slip --format {{.Spec.UpdateConfig.Parallelism}}')).toBe('2');
  });

  test('docker service update --replicas is equivalent to docker service scale', async () => {
    await docker('service create --name worker --detach=true ippontrain/slip:v1.0.0');
    expect(await docker('service update --replicas 10 worker')).toContain('converged');
    expect(await running('worker')).toHaveLength(10);
    expect(await docker('service scale worker=2')).toContain('converged');
    expect(await running('worker')).toHaveLength(2);
    expect(await docker('service update --update-delay 5s --update-parallelism 2 worker')).toContain('converged');
    expect(await docker('service update --publish-add 8000:80 worker')).toContain('converged');
    expect(await docker("service inspect worker --format '{{json .Endpoint.Ports}}'")).toContain(
      '"PublishedPort":8000',
    );
    await docker('service rm worker');
  });

  test('stop-first prepares the new task but starts it only after the old one has stopped', async () => {
    await docker('service create --name order --detach=true ippontrain/slip:v1.0.0');
    await waitForReplicas(cluster.manager, 'order');
    const stopWatching = watchRunning('order');
    expect(await docker('service update --image ippontrain/slip:v2.0.0 order')).toContain('converged');
    expect((await stopWatching()).max).toBe(1);
    const all = await tasks('order');
    const [fresh, old] = ['v2.0.0', 'v1.0.0'].map((version) => all.find((task) => versionOf(task) === version));
    expect(old?.Status.State).toBe('shutdown');
    expect(parseTime(fresh?.Status.Timestamp ?? '')).toBeGreaterThan(parseTime(old?.Status.Timestamp ?? ''));
    expect(parseTime(fresh?.CreatedAt ?? '')).toBeLessThan(parseTime(old?.Status.Timestamp ?? ''));
    await docker('service rm order slip');
  });
});

/**
 * The polling interval in milliseconds. The shortest overlap between a starting and a stopping task lasts a few hundred
 * milliseconds.
 */
const POLL_INTERVAL_MS = 20;

/**
 * Polls the number of running tasks of a service. The returned function stops polling and returns the minimum and
 * maximum counts.
 */
function watchRunning(service: string): () => Promise<{ readonly min: number; readonly max: number }> {
  let isStopped = false;
  let [min, max] = [Number.POSITIVE_INFINITY, 0];
  const watch = async () => {
    while (!isStopped) {
      const count = (await tasks(service)).filter(({ Status }) => Status.State === 'running').length;
      [min, max] = [Math.min(min, count), Math.max(max, count)];
      await delay(POLL_INTERVAL_MS);
    }
  };
  const watching = watch();
  return async () => {
    isStopped = true;
    await watching;
    return { min, max };
  };
}
