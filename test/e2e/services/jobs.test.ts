import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Cluster } from '../../support/cluster.ts';
import { waitFor } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';

interface Span {
  readonly StartedAt: string;
  readonly FinishedAt: string;
}

/**
 * Returns the arguments for a job that runs until `release` is called and fails if it is stopped. The signal is a file
 * in a bind mount, because an exec would be killed when the container exits.
 */
function gatedJob({ directory }: Daemon) {
  const gate = mkdtempSync(join(directory, 'gate-'));
  const wait = 'trap "exit 1" TERM; while ! test -f /gate/go; do sleep 0.1; done';
  return {
    args: ['--mount', `type=bind,src=${gate},dst=/gate`, 'busybox', 'sh', '-c', wait],
    release: () => writeFileSync(join(gate, 'go'), ''),
  };
}

describe('jobs on multiple nodes', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await Cluster.start({ workers: 2 });
  });
  afterAll(() => cluster?.dispose());

  const create = (name: string, ...args: string[]) =>
    cluster.docker('service', 'create', '-q', '--no-resolve-image', '--restart-delay', '0s', '--name', name, ...args);
  const nodesWithTasks = async (name: string, state: string): Promise<string[]> => {
    const lines = await cluster.docker(
      'service',
      'ps',
      '--format',
      '{{.Node}} {{.DesiredState}} {{.CurrentState}}',
      name,
    );
    const pattern = new RegExp(`^\\S+ Complete ${state} `);
    return lines
      .split('\n')
      .filter((line) => pattern.test(line))
      .map((line) => line.split(' ')[0] ?? '')
      .sort();
  };

  test('runs a global job on a node that joins later', async () => {
    const late = cluster.node('node3');
    const id = await cluster.docker('node', 'inspect', '--format', '{{.ID}}', 'node3');
    await late.dockerOk(['swarm', 'leave']);
    await cluster.waitForStatus('node3', 'Down');
    await cluster.docker('node', 'rm', '--force', id);
    await create('every', '--mode', 'global-job', 'busybox', 'true');
    expect(await nodesWithTasks('every', 'Complete')).toEqual(['node1', 'node2']);
    await cluster.join(late);
    await waitFor(
      'the job has completed on the new node',
      async () => (await nodesWithTasks('every', 'Complete')).length === 3,
    );
    expect(await nodesWithTasks('every', 'Complete')).toEqual(['node1', 'node2', 'node3']);
    await cluster.docker('service', 'rm', 'every');
  });

  test('reschedules job tasks from a drained node and completes the job', async () => {
    const mode = ['--mode', 'replicated-job', '--replicas', '3', '--max-concurrent', '3', '--detach'];
    const job = gatedJob(cluster.node('node1'));
    await create('moved', ...mode, ...job.args);
    await waitFor('three tasks are running', async () => (await nodesWithTasks('moved', 'Running')).length === 3);
    await cluster.docker('node', 'update', '--availability', 'drain', 'node2');
    await waitFor('all tasks are running on the other nodes', async () => {
      const nodes = await nodesWithTasks('moved', 'Running');
      return nodes.length === 3 && !nodes.includes('node2');
    });
    job.release();
    await waitFor('the job has completed', async () => (await nodesWithTasks('moved', 'Complete')).length === 3);
    await cluster.docker('service', 'rm', 'moved');
    await cluster.docker('node', 'update', '--availability', 'active', 'node2');
  });
});

describe('jobs with the docker CLI', () => {
  let fixture: DaemonFixture;
  beforeAll(async () => {
    fixture = await createDaemonFixture('embedded');
    await fixture.daemon.initSwarm();
  });
  afterAll(() => fixture?.dispose());

  const docker = (...args: string[]) => fixture.daemon.dockerOk(args);
  const create = (name: string, ...flags: string[]) =>
    docker('service', 'create', '--no-resolve-image', '--name', name, ...flags);
  const replicasOf = (name: string) =>
    docker('service', 'ls', '--filter', `name=${name}`, '--format', '{{.Mode}} {{.Replicas}}');
  const servicePs = async (name: string) =>
    (await docker('service', 'ps', name, '--format', '{{.Name}} {{.DesiredState}} {{.CurrentState}} {{.Error}}'))
      .split('\n')
      .sort();
  const iterationOf = async (name: string) =>
    Number(await docker('service', 'inspect', name, '--format', '{{.JobStatus.JobIteration.Index}}'));
  const containersOf = async (name: string): Promise<readonly string[]> =>
    (await docker('ps', '-aq', '--filter', `label=com.docker.swarm.service.name=${name}`)).split('\n').filter(Boolean);

  /** Returns the maximum number of these containers that ran concurrently. */
  const maxConcurrency = async (ids: readonly string[]): Promise<number> => {
    const spans = (await docker('inspect', ...ids, '--format', '{{json .State}}'))
      .split('\n')
      .map((line) => JSON.parse(line) as Span);
    return Math.max(
      ...spans.map(({ StartedAt: at }) => spans.filter((span) => span.StartedAt <= at && at < span.FinishedAt).length),
    );
  };

  test('runs a replicated job in the foreground to five completions, two at a time', async () => {
    const mode = ['--mode', 'replicated-job', '--replicas', '5', '--max-concurrent', '2'];
    expect(await create('batch', ...mode, 'busybox', 'sleep', '0.5')).toContain('job complete');
    expect(await replicasOf('batch')).toBe('replicated job 0/2 (5/5 completed)');
    const node = await docker('node', 'ls', '-q');
    // Sort in the same order as the output, because a node ID may start with a digit.
    const slots = ['1', '2', '3', '4', node].sort();
    expect(await servicePs('batch')).toEqual(
      slots.map((slot) => expect.stringMatching(`^batch.${slot} Complete Complete `)),
    );
    expect(await maxConcurrency(await containersOf('batch'))).toBe(2);
    const inspected = JSON.parse(await docker('service', 'inspect', 'batch', '--format', '{{json .}}'));
    expect(inspected.Spec.Mode).toEqual({ ReplicatedJob: { MaxConcurrent: 2, TotalCompletions: 5 } });
    expect(inspected.JobStatus).toEqual({ JobIteration: {}, LastExecution: expect.stringMatching(/^20/) });
    expect(inspected.UpdateStatus).toBeUndefined();
    expect(await docker('service', 'inspect', '--pretty', 'batch')).toContain('Name:		batch');
    const filters = encodeURIComponent(JSON.stringify({ mode: ['replicated-job'] }));
    expect((await fixture.daemon.get(`/services?status=true&filters=${filters}`)).body).toMatchObject([
      { Spec: { Name: 'batch' }, ServiceStatus: { RunningTasks: 0, DesiredTasks: 2, CompletedTasks: 5 } },
    ]);
  });

  test('reruns a job after a label change, scaling, --force or a rollback', async () => {
    expect(await docker('service', 'update', '--label-add', 'x=y', 'batch')).toContain('job complete');
    expect([await iterationOf('batch'), await replicasOf('batch')]).toEqual([1, 'replicated job 0/2 (5/5 completed)']);
    expect(await servicePs('batch')).toHaveLength(10);
    expect(await docker('service', 'scale', 'batch=3')).toContain('job complete');
    expect(await replicasOf('batch')).toBe('replicated job 0/2 (3/3 completed)');
    expect(await docker('service', 'update', '--force', 'batch')).toContain('job complete');
    expect(await iterationOf('batch')).toBe(3);
    expect(await docker('service', 'rollback', 'batch')).toContain('job complete');
    expect(await iterationOf('batch')).toBe(4);
    expect(await docker('service', 'logs', '--raw', 'batch')).toBe('');
  });

  test('removing a job removes its tasks and containers', async () => {
    await docker('service', 'rm', 'batch');
    await waitFor("the job's containers are removed", async () => (await containersOf('batch')).length === 0);
    expect(await docker('node', 'ps', 'self')).not.toContain('batch');
  });

  test('runs a global job once on the node, and again after a spec update', async () => {
    expect(await create('every', '--mode', 'global-job', 'busybox', 'true')).toContain('job complete');
    expect(await replicasOf('every')).toMatch(/^global job 0\/[01] \(1\/1 completed\)$/);
    expect(await docker('service', 'update', '--env-add', 'A=1', 'every')).toContain('job complete');
    expect(await iterationOf('every')).toBe(1);
    expect(await servicePs('every')).toHaveLength(2);
    await docker('service', 'rm', 'every');
  });

  test('retries failed job tasks according to the restart policy and then stops', async () => {
    const policy = ['--restart-condition', 'on-failure', '--restart-delay', '0s', '--restart-max-attempts', '2'];
    await create('fails', '--detach', '--mode', 'replicated-job', ...policy, 'busybox', 'sh', '-c', 'exit 3');
    const failed = await waitFor('three attempts have failed', async () => {
      const tasks = await servicePs('fails');
      return tasks.length === 3 && tasks.every((line) => line.includes('Shutdown Failed')) && tasks;
    });
    expect(failed.every((line) => line.endsWith('"task: non-zero exit (3)"'))).toBe(true);
    expect(await replicasOf('fails')).toBe('replicated job 0/1 (0/1 completed)');
    await docker('service', 'rm', 'fails');
  });

  test("rejects invalid job specs with Swarm's error messages", async () => {
    const body = (overrides: object) => ({
      Name: 'refused',
      TaskTemplate: { ContainerSpec: { Image: 'busybox' } },
      Mode: { ReplicatedJob: {} },
      ...overrides,
    });
    const prefix = 'rpc error: code = InvalidArgument desc = ';
    expect(await fixture.daemon.call('POST', '/services/create', body({ UpdateConfig: {} }))).toMatchObject({
      status: 400,
      body: { message: `${prefix}Jobs may not have an update config` },
    });
    await create('kept', '--detach', '--mode', 'replicated-job', 'busybox', 'true');
    const { stderr } = await fixture.daemon.docker(['service', 'update', '--update-delay', '1s', 'kept']);
    expect(stderr).toContain('Jobs may not have an update config');
    const service = (await fixture.daemon.get('/services/kept')).body as {
      readonly Version: { readonly Index: number };
    };
    const path = `/services/kept/update?version=${service.Version.Index}`;
    expect(
      await fixture.daemon.call('POST', path, { ...body({ Mode: { GlobalJob: {} } }), Name: 'kept' }),
    ).toMatchObject({
      status: 501,
      body: { message: 'rpc error: code = Unimplemented desc = service mode change is not allowed' },
    });
    await docker('service', 'rm', 'kept');
  });

  test('resumes a job after the daemon is killed and completes each slot exactly once', async () => {
    const mode = ['--mode', 'replicated-job', '--replicas', '6', '--max-concurrent', '2', '--detach'];
    await create('cut', ...mode, 'busybox', 'sleep', '0.7');
    for (const done of ['1', '3']) {
      await waitFor(
        `${done} tasks have completed`,
        async () => Number(/\((\d)\/6/.exec(await replicasOf('cut'))?.[1]) >= Number(done),
      );
      await fixture.daemon.kill();
      await fixture.daemon.launch();
    }
    await waitFor(
      'all tasks have completed',
      async () => (await replicasOf('cut')) === 'replicated job 0/2 (6/6 completed)',
    );
    const ids = await containersOf('cut');
    expect(ids).toHaveLength(6);
    expect(await maxConcurrency(ids)).toBeLessThanOrEqual(2);
    await docker('service', 'rm', 'cut');
  });

  test('resumes a global job when its drained node becomes active again', async () => {
    const job = gatedJob(fixture.daemon);
    await create('moved', '--detach', '--mode', 'global-job', '--restart-delay', '0s', ...job.args);
    const waitForTaskRunning = () =>
      expect
        .poll(() => servicePs('moved'), { interval: 250 })
        .toContainEqual(expect.stringContaining('Complete Running'));
    await waitForTaskRunning();
    const node = await docker('node', 'ls', '-q');
    await docker('node', 'update', '--availability', 'drain', node);
    await waitFor('the task has stopped', async () =>
      (await servicePs('moved')).every((line) => line.includes('Shutdown Shutdown')),
    );
    await docker('node', 'update', '--availability', 'active', node);
    await waitForTaskRunning();
    job.release();
    await waitFor('the task has completed', async () =>
      (await servicePs('moved')).some((line) => line.includes('Complete Complete')),
    );
    await docker('service', 'rm', 'moved');
  });
});
