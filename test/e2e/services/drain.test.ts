import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Task } from '../../../src/model/index.ts';
import { Cluster } from '../../support/cluster.ts';
import { until } from '../../support/command.ts';
import { untilStopped } from '../../support/engines.ts';
import { untilRunning } from '../../support/services.ts';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start({ workers: 2 });
}, 120_000);
afterAll(() => cluster?.dispose(), 120_000);

const docker = (line: string) => cluster.docker(...line.split(' '));
const create = (name: string, ...flags: string[]) =>
  cluster.docker('service', 'create', '-q', '--detach', '--name', name, ...flags, 'busybox', ...untilStopped());
const nodePs = (node: string) => docker(`node ps --no-trunc --format {{.Name}}|{{.CurrentState}}|{{.Error}} ${node}`);

/** How many tasks of the service are seen running, least and most, until it is called. */
function watchRunning(service: string): () => Promise<{ readonly least: number; readonly most: number }> {
  const filters = encodeURIComponent(JSON.stringify({ service: { [service]: true } }));
  let isOver = false;
  let [least, most] = [Number.POSITIVE_INFINITY, 0];
  const watch = async () => {
    while (!isOver) {
      const tasks = (await cluster.manager.get(`/tasks?filters=${filters}`)).body as ReadonlyArray<{
        readonly Status: { readonly State: string };
      }>;
      const count = tasks.filter(({ Status }) => Status.State === 'running').length;
      [least, most] = [Math.min(least, count), Math.max(most, count)];
    }
  };
  const watching = watch();
  return async () => {
    isOver = true;
    await watching;
    return { least, most };
  };
}

test('a service that asks for it has all its replicas while a node is drained, and the label restarts nothing', async () => {
  await create('kept', '--replicas', '3');
  await untilRunning(cluster.manager, 'kept', 3);
  const tasks = (await docker('service ps -q kept')).split('\n').sort();
  await docker('service update -q --label-add ruche.drain.order=start-first kept');
  expect((await docker('service ps -q kept')).split('\n').sort()).toEqual(tasks);
  const seen = watchRunning('kept');
  await docker('node update --availability drain node2');
  await cluster.untilPlaces('kept', (places) => places.length === 3 && !places.includes('node2'));
  await until('its task has stopped', async () => / Shutdown|\|Shutdown/.test(await nodePs('node2')));
  expect(await seen()).toEqual({ least: 3, most: 4 });
  await docker('node update --availability active node2');
  await docker('service rm kept');
});

test('one that finds no other place says so on its node and stays; taken back, it is the same task', async () => {
  const spread = ['--constraint', 'node.role==worker', '--replicas-max-per-node', '1', '--replicas', '2'];
  await create('tight', ...spread, '--label', 'ruche.drain.order=start-first');
  await untilRunning(cluster.manager, 'tight', 2);
  await docker('node update --availability drain node3');
  const waits = await until('the task says what it waits for', async () => {
    const shown = await nodePs('node3');
    return shown.includes('drain waits') && shown;
  });
  expect(waits).toMatch(
    /^tight\.\d\|Running .*\|"drain waits: task \w{25}: no suitable node \(.*max replicas per node/m,
  );
  expect(await docker('service ps tight --filter desired-state=running --format {{.CurrentState}}')).toMatch(/Pending/);
  await docker('node update --availability active node3');
  await until('only its two tasks are wanted', async () => {
    const lines = (await docker('service ps tight --filter desired-state=running -q')).split('\n');
    return lines.length === 2;
  });
  expect(await nodePs('node3')).toMatch(/^tight\.\d\|Running .*\|$/m);
  await docker('service rm tight');
});

test('a task without a replacement keeps running until the drain timeout, and then stops', async () => {
  const spread = ['--constraint', 'node.role==worker', '--replicas-max-per-node', '1', '--replicas', '2'];
  await create('late', ...spread, '--label', 'ruche.drain.order=start-first', '--label', 'ruche.drain.timeout=4s');
  await untilRunning(cluster.manager, 'late', 2);
  const task = await docker('service ps -q --no-trunc --filter node=node3 late');
  const drainedAt = Date.now();
  await docker('node update --availability drain node3');
  await until('the task has stopped', async () => /^late\.\d\|Shutdown/m.test(await nodePs('node3')));
  const { Status } = (await cluster.manager.get(`/tasks/${task}`)).body as Task;
  expect(Status.State).toBe('shutdown');
  expect(Date.parse(Status.Timestamp) - drainedAt).toBeGreaterThanOrEqual(4_000);
  const states = await docker('service ps late --filter desired-state=running --format {{.CurrentState}}');
  expect(states.match(/^\w+/gm)?.sort()).toEqual(['Pending', 'Running']);
  await docker('node update --availability active node3');
  await untilRunning(cluster.manager, 'late', 2);
  await docker('service rm late');
});

test('a label of ours that does not exist is refused with the one that was meant', async () => {
  const { status, stderr } = await cluster.manager.docker(
    'service create --label ruche.drain.ordr=start-first busybox'.split(' '),
  );
  expect(status).not.toBe(0);
  expect(stderr).toMatch(/unknown label "ruche\.drain\.ordr".*did you mean "ruche\.drain\.order"\?/);
});
