import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { importImages } from '../../support/busybox.ts';
import { Cluster } from '../../support/cluster.ts';
import { until } from '../../support/command.ts';
import { untilRunning } from '../../support/services.ts';

/** Says which version it is; ends at once when it is told to, and of SIGTERM. */
const slip = (version: string) => [
  `ENV VERSION=${version}`,
  'ENTRYPOINT ["sh", "-c", "trap \\"exit 143\\" TERM; sleep 9999 & wait"]',
];
/** Healthy at the first look, and not looked at again soon: each look starts processes. */
const HEALTHY = 'HEALTHCHECK --start-period=60s --start-interval=200ms --interval=60s CMD true';
const UNHEALTHY = 'HEALTHCHECK --interval=200ms --retries=3 CMD false';

const images = {
  'ippontrain/slip:v1.0.0': [...slip('v1.0.0'), HEALTHY],
  'ippontrain/slip:v2.0.0': [...slip('v2.0.0'), HEALTHY],
  'ippontrain/slip:v3.0.0': [...slip('v3.0.0'), UNHEALTHY],
};

/** A task as the API has it, as far as these tests look. */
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
  cluster = await Cluster.start({ workers: 2, isWired: true });
  for (const name of ['node1', 'node2', 'node3']) await importImages(cluster.node(name), images);
}, 180_000);
afterAll(() => cluster?.dispose(), 120_000);

/** A line of a slide, after the word docker: words, or texts in quotes. */
const words = (line: string) => (line.match(/'[^']*'|\S+/g) ?? []).map((word) => word.replace(/^'(.*)'$/, '$1'));
const docker = (line: string) => cluster.docker(...words(line));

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
const at = (time: string) => Date.parse(time);

describe('updates, as the talks show them', () => {
  test('start-first with a delay: one at a time, the new one runs before the old one goes, five seconds between', async () => {
    await docker('network create --driver overlay disco');
    await docker(
      'service create --update-parallelism 1 --update-order start-first --update-delay 5s --replicas 3 --name slip --network disco --detach=true ippontrain/slip:v1.0.0',
    );
    await untilRunning(cluster.manager, 'slip', 3);
    const most = watchRunning('slip');
    expect(await docker('service update --image ippontrain/slip:v2.0.0 slip')).toContain('converged');
    const seen = await most();
    // Three always run, and never more than one beside them.
    expect([seen.least, seen.most]).toEqual([3, 4]);
    const all = await tasks('slip');
    const made = all.filter((task) => versionOf(task) === 'v2.0.0').sort((a, b) => at(a.CreatedAt) - at(b.CreatedAt));
    expect(made.map(({ Slot }) => Slot)).toEqual([1, 2, 3]);
    for (const [number, task] of made.entries()) {
      const old = all.find(({ Slot, ID }) => Slot === task.Slot && ID !== task.ID);
      expect(at(old?.Status.Timestamp ?? '')).toBeGreaterThan(at(task.Status.Timestamp));
      const next = made[number + 1];
      if (next === undefined) continue;
      const pause = at(next.CreatedAt) - at(task.Status.Timestamp);
      expect(pause).toBeGreaterThanOrEqual(4_900);
    }
  });

  test('an unhealthy version rolls back by itself where it is asked to', async () => {
    // The CLI leaves an update once its tasks run; it is over only when they were watched.
    await until('the update before is over', async () => (await statusOf('slip')).State === 'completed');
    const since = new Date().toISOString();
    await cluster.manager.docker(
      'service update --update-failure-action rollback --image ippontrain/slip:v3.0.0 slip'.split(' '),
    );
    await until('the service is back', async () => (await statusOf('slip')).State === 'rollback_completed');
    // The CLI looks now and then, and tells of a rollback only when it sees one under way; events tell of each.
    const events = await docker(`events --since ${since} --until ${new Date().toISOString()} --filter type=service`);
    expect([...events.matchAll(/updatestate\.new=(\w+)/g)].map(([, state]) => state)).toEqual([
      'updating',
      'rollback_started',
      'rollback_completed',
    ]);
    expect((await running('slip')).map(versionOf)).toEqual(['v2.0.0', 'v2.0.0', 'v2.0.0']);
    const shown = await docker('service ps --no-trunc slip');
    expect(shown).toMatch(/slip:v3\.0\.0\S* .*Failed .*"task: non-zero exit \(143\): dockerexec: unhealthy container"/);
    expect(await docker('service inspect slip --format {{.Spec.TaskTemplate.ContainerSpec.Image}}')).toContain(
      'v2.0.0',
    );
  });

  test('or pauses, with the other slots as they were; or goes on to the end', async () => {
    await docker('service create --replicas 2 --name paused --detach=true ippontrain/slip:v2.0.0');
    await untilRunning(cluster.manager, 'paused', 2);
    const failed = await cluster.manager.docker(
      'service update --update-failure-action pause --image ippontrain/slip:v3.0.0 paused'.split(' '),
    );
    expect(failed.status).not.toBe(0);
    expect(failed.stderr).toMatch(
      /service update paused: update paused due to failure or early termination of task \w+/,
    );
    expect((await running('paused')).map((task) => [task.Slot, versionOf(task)])).toEqual([[2, 'v2.0.0']]);
    // A new update goes on from there.
    expect(await docker('service update --image ippontrain/slip:v2.0.0 paused')).toContain('converged');
    expect((await running('paused')).map(versionOf)).toEqual(['v2.0.0', 'v2.0.0']);
    await docker('service update --detach=true --update-failure-action continue --image ippontrain/slip:v3.0.0 paused');
    await until('the update is completed', async () => (await statusOf('paused')).State === 'completed');
    await docker('service rm paused');
  });

  test('docker service update --rollback and docker service rollback: there and back again', async () => {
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

  test('changed settings of updates restart nothing', async () => {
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

  test('docker service update --replicas is docker service scale', async () => {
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

  test('stop-first: the new task is prepared and not started until the old one has stopped', async () => {
    await docker('service create --name order --detach=true ippontrain/slip:v1.0.0');
    await untilRunning(cluster.manager, 'order');
    const most = watchRunning('order');
    expect(await docker('service update --image ippontrain/slip:v2.0.0 order')).toContain('converged');
    expect((await most()).most).toBe(1);
    const all = await tasks('order');
    const [fresh, old] = ['v2.0.0', 'v1.0.0'].map((version) => all.find((task) => versionOf(task) === version));
    expect(old?.Status.State).toBe('shutdown');
    expect(at(fresh?.Status.Timestamp ?? '')).toBeGreaterThan(at(old?.Status.Timestamp ?? ''));
    expect(at(fresh?.CreatedAt ?? '')).toBeLessThan(at(old?.Status.Timestamp ?? ''));
    await docker('service rm order slip');
  });
});

/** Between two looks, ms: the shortest overlap of two tasks, in which one starts and one stops, takes some hundred. */
const LOOK_EVERY_MS = 20;

/** Asks again and again how many tasks of a service are seen running, until it is called: the least and the most. */
function watchRunning(service: string): () => Promise<{ readonly least: number; readonly most: number }> {
  let isOver = false;
  let [least, most] = [Number.POSITIVE_INFINITY, 0];
  const watch = async () => {
    while (!isOver) {
      const count = (await tasks(service)).filter(({ Status }) => Status.State === 'running').length;
      [least, most] = [Math.min(least, count), Math.max(most, count)];
      await delay(LOOK_EVERY_MS);
    }
  };
  const watching = watch();
  return async () => {
    isOver = true;
    await watching;
    return { least, most };
  };
}
