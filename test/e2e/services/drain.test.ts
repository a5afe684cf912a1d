import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Task } from '../../../src/model/index.ts';
import { Cluster } from '../../support/cluster.ts';
import { waitFor } from '../../support/command.ts';
import { runUntilStopped } from '../../support/engines.ts';
import { waitForReplicas } from '../../support/services.ts';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start({ workers: 2, heartbeat: 'long' });
});
afterAll(() => cluster?.dispose());

const docker = (line: string) => cluster.docker(...line.split(' '));
const create = (name: string, ...flags: string[]) =>
  cluster.docker('service', 'create', '-q', '--detach', '--name', name, ...flags, 'busybox', ...runUntilStopped());
const nodePs = (node: string) => docker(`node ps --no-trunc --format {{.Name}}|{{.CurrentState}}|{{.Error}} ${node}`);

/**
 * Polls the number of running tasks of a service. The returned function stops polling and returns the minimum and
 * maximum.
 */
function watchRunning(service: string): () => Promise<{ readonly min: number; readonly max: number }> {
  const filters = encodeURIComponent(JSON.stringify({ service: { [service]: true } }));
  let stopped = false;
  let [min, max] = [Number.POSITIVE_INFINITY, 0];
  const watch = async () => {
    while (!stopped) {
      const tasks = (await cluster.manager.get(`/tasks?filters=${filters}`)).body as ReadonlyArray<{
        readonly Status: { readonly State: string };
      }>;
      const count = tasks.filter(({ Status }) => Status.State === 'running').length;
      [min, max] = [Math.min(min, count), Math.max(max, count)];
    }
  };
  const watching = watch();
  return async () => {
    stopped = true;
    await watching;
    return { min, max };
  };
}

test('a start-first service keeps all replicas running during a drain, and adding the label restarts nothing', async () => {
  await create('kept', '--replicas', '3');
  await waitForReplicas(cluster.manager, 'kept', 3);
  const tasks = (await docker('service ps -q kept')).split('\n').sort();
  await docker('service update -q --label-add ruche.drain.order=start-first kept');
  expect((await docker('service ps -q kept')).split('\n').sort()).toEqual(tasks);
  const stopWatching = watchRunning('kept');
  await docker('node update --availability drain node2');
  await cluster.waitForTaskNodes('kept', (nodes) => nodes.length === 3 && !nodes.includes('node2'));
  await waitFor('the task on the drained node has stopped', async () =>
    / Shutdown|\|Shutdown/.test(await nodePs('node2')),
  );
  expect(await stopWatching()).toEqual({ min: 3, max: 4 });
  await docker('node update --availability active node2');
  await docker('service rm kept');
});

test('a task with no suitable replacement node reports the blocked drain and survives if the drain is canceled', async () => {
  const spread = ['--constraint', 'node.role==worker', '--replicas-max-per-node', '1', '--replicas', '2'];
  await create('tight', ...spread, '--label', 'ruche.drain.order=start-first');
  await waitForReplicas(cluster.manager, 'tight', 2);
  await docker('node update --availability drain node3');
  const blockedOutput = await waitFor('the task reports that the drain is blocked', async () => {
    const output = await nodePs('node3');
    return output.includes('drain is blocked') && output;
  });
  expect(blockedOutput).toMatch(
    /^tight\.\d\|Running .*\|"drain is blocked: task \w{25}: no suitable node \(.*max replicas per node/m,
  );
  expect(await docker('service ps tight --filter desired-state=running --format {{.CurrentState}}')).toMatch(/Pending/);
  await docker('node update --availability active node3');
  await waitFor('only two tasks have the desired state running', async () => {
    const lines = (await docker('service ps tight --filter desired-state=running -q')).split('\n');
    return lines.length === 2;
  });
  expect(await nodePs('node3')).toMatch(/^tight\.\d\|Running .*\|$/m);
  await docker('service rm tight');
});

test('a task without a replacement keeps running until the drain timeout, and then stops', async () => {
  const spread = ['--constraint', 'node.role==worker', '--replicas-max-per-node', '1', '--replicas', '2'];
  await create('late', ...spread, '--label', 'ruche.drain.order=start-first', '--label', 'ruche.drain.timeout=4s');
  await waitForReplicas(cluster.manager, 'late', 2);
  const task = await docker('service ps -q --no-trunc --filter node=node3 late');
  const drainedAt = Date.now();
  await docker('node update --availability drain node3');
  await waitFor('the task has stopped', async () => /^late\.\d\|Shutdown/m.test(await nodePs('node3')));
  const { Status } = (await cluster.manager.get(`/tasks/${task}`)).body as Task;
  expect(Status.State).toBe('shutdown');
  expect(Date.parse(Status.Timestamp) - drainedAt).toBeGreaterThanOrEqual(4_000);
  const states = await docker('service ps late --filter desired-state=running --format {{.CurrentState}}');
  expect(states.match(/^\w+/gm)?.sort()).toEqual(['Pending', 'Running']);
  await docker('node update --availability active node3');
  await waitForReplicas(cluster.manager, 'late', 2);
  await docker('service rm late');
});

test('rejects an unknown ruche.* label and suggests the closest match', async () => {
  const { status, stderr } = await cluster.manager.docker(
    'service create --label ruche.drain.ordr=start-first busybox'.split(' '),
  );
  expect(status).not.toBe(0);
  expect(stderr).toMatch(/unknown label "ruche\.drain\.ordr".*did you mean "ruche\.drain\.order"\?/);
});
