import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Cluster } from '../../support/cluster.ts';
import { until } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { type Bed, makeBed } from '../../support/engines.ts';

interface Span {
  readonly StartedAt: string;
  readonly FinishedAt: string;
}

/** A job that fails when it is stopped, and is not done before `letGo`. By a file from outside: an exec would end with the container. */
function gatedJob({ directory }: Daemon) {
  const gate = mkdtempSync(join(directory, 'gate-'));
  const wait = 'trap "exit 1" TERM; while ! test -f /gate/go; do sleep 0.1; done';
  return {
    words: ['--mount', `type=bind,src=${gate},dst=/gate`, 'busybox', 'sh', '-c', wait],
    letGo: () => writeFileSync(join(gate, 'go'), ''),
  };
}

describe('jobs on several nodes', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await Cluster.start({ workers: 2 });
  }, 120_000);
  afterAll(() => cluster?.dispose(), 120_000);

  const create = (name: string, ...words: string[]) =>
    cluster.docker('service', 'create', '-q', '--no-resolve-image', '--restart-delay', '0s', '--name', name, ...words);
  const placesOf = async (name: string, state: string): Promise<string[]> => {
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

  test('a node that joins later gets a global job’s task at once', async () => {
    const late = cluster.node('node3');
    const id = await cluster.docker('node', 'inspect', '--format', '{{.ID}}', 'node3');
    await late.dockerOk(['swarm', 'leave']);
    await cluster.untilStatus('node3', 'Down');
    await cluster.docker('node', 'rm', '--force', id);
    await create('every', '--mode', 'global-job', 'busybox', 'true');
    expect(await placesOf('every', 'Complete')).toEqual(['node1', 'node2']);
    await cluster.join(late);
    await until('the job is done there too', async () => (await placesOf('every', 'Complete')).length === 3);
    expect(await placesOf('every', 'Complete')).toEqual(['node1', 'node2', 'node3']);
    await cluster.docker('service', 'rm', 'every');
  });

  test('what runs on a node that is drained runs elsewhere, and the job comes to its end', async () => {
    const mode = ['--mode', 'replicated-job', '--replicas', '3', '--max-concurrent', '3', '--detach'];
    const job = gatedJob(cluster.node('node1'));
    await create('moved', ...mode, ...job.words);
    await until('one runs on each node', async () => (await placesOf('moved', 'Running')).length === 3);
    await cluster.docker('node', 'update', '--availability', 'drain', 'node2');
    await until('all run on the others', async () => {
      const places = await placesOf('moved', 'Running');
      return places.length === 3 && !places.includes('node2');
    });
    job.letGo();
    await until('it is done', async () => (await placesOf('moved', 'Complete')).length === 3);
    await cluster.docker('service', 'rm', 'moved');
    await cluster.docker('node', 'update', '--availability', 'active', 'node2');
  });
});

describe('jobs with the docker CLI', () => {
  let bed: Bed;
  beforeAll(async () => {
    bed = await makeBed('embedded');
    await bed.daemon.initSwarm();
  });
  afterAll(() => bed?.dispose());

  const docker = (...args: string[]) => bed.daemon.dockerOk(args);
  const create = (name: string, ...flags: string[]) =>
    docker('service', 'create', '--no-resolve-image', '--name', name, ...flags);
  const replicasOf = (name: string) =>
    docker('service', 'ls', '--filter', `name=${name}`, '--format', '{{.Mode}} {{.Replicas}}');
  const psOf = async (name: string) =>
    (await docker('service', 'ps', name, '--format', '{{.Name}} {{.DesiredState}} {{.CurrentState}} {{.Error}}'))
      .split('\n')
      .sort();
  const iterationOf = async (name: string) =>
    Number(await docker('service', 'inspect', name, '--format', '{{.JobStatus.JobIteration.Index}}'));
  const containersOf = async (name: string): Promise<readonly string[]> =>
    (await docker('ps', '-aq', '--filter', `label=com.docker.swarm.service.name=${name}`)).split('\n').filter(Boolean);

  /** How many of these containers ran at the same moment, at most. */
  const mostAtOnce = async (ids: readonly string[]): Promise<number> => {
    const spans = (await docker('inspect', ...ids, '--format', '{{json .State}}'))
      .split('\n')
      .map((line) => JSON.parse(line) as Span);
    return Math.max(
      ...spans.map(({ StartedAt: at }) => spans.filter((span) => span.StartedAt <= at && at < span.FinishedAt).length),
    );
  };

  test('a replicated job in the foreground: five completions, two at a time', async () => {
    const mode = ['--mode', 'replicated-job', '--replicas', '5', '--max-concurrent', '2'];
    expect(await create('batch', ...mode, 'busybox', 'sleep', '0.5')).toContain('job complete');
    expect(await replicasOf('batch')).toBe('replicated job 0/2 (5/5 completed)');
    const node = await docker('node', 'ls', '-q');
    // Sorted as the lines are: the id of a node may begin with a digit.
    const places = ['1', '2', '3', '4', node].sort();
    expect(await psOf('batch')).toEqual(
      places.map((place) => expect.stringMatching(`^batch.${place} Complete Complete `)),
    );
    expect(await mostAtOnce(await containersOf('batch'))).toBe(2);
    const inspected = JSON.parse(await docker('service', 'inspect', 'batch', '--format', '{{json .}}'));
    expect(inspected.Spec.Mode).toEqual({ ReplicatedJob: { MaxConcurrent: 2, TotalCompletions: 5 } });
    expect(inspected.JobStatus).toEqual({ JobIteration: {}, LastExecution: expect.stringMatching(/^20/) });
    expect(inspected.UpdateStatus).toBeUndefined();
    expect(await docker('service', 'inspect', '--pretty', 'batch')).toContain('Name:		batch');
    const filters = encodeURIComponent(JSON.stringify({ mode: ['replicated-job'] }));
    expect((await bed.daemon.get(`/services?status=true&filters=${filters}`)).body).toMatchObject([
      { Spec: { Name: 'batch' }, ServiceStatus: { RunningTasks: 0, DesiredTasks: 2, CompletedTasks: 5 } },
    ]);
  });

  test('a label, another number or --force run it again', async () => {
    expect(await docker('service', 'update', '--label-add', 'x=y', 'batch')).toContain('job complete');
    expect([await iterationOf('batch'), await replicasOf('batch')]).toEqual([1, 'replicated job 0/2 (5/5 completed)']);
    expect(await psOf('batch')).toHaveLength(10);
    expect(await docker('service', 'scale', 'batch=3')).toContain('job complete');
    expect(await replicasOf('batch')).toBe('replicated job 0/2 (3/3 completed)');
    expect(await docker('service', 'update', '--force', 'batch')).toContain('job complete');
    expect(await iterationOf('batch')).toBe(3);
    expect(await docker('service', 'rollback', 'batch')).toContain('job complete');
    expect(await iterationOf('batch')).toBe(4);
    expect(await docker('service', 'logs', '--raw', 'batch')).toBe('');
  });

  test('a removed job leaves no task and no container', async () => {
    await docker('service', 'rm', 'batch');
    await until('its containers are gone', async () => (await containersOf('batch')).length === 0);
    expect(await docker('node', 'ps', 'self')).not.toContain('batch');
  });

  test('a global job runs once on the node, and again with the next spec', async () => {
    expect(await create('every', '--mode', 'global-job', 'busybox', 'true')).toContain('job complete');
    expect(await replicasOf('every')).toMatch(/^global job 0\/[01] \(1\/1 completed\)$/);
    expect(await docker('service', 'update', '--env-add', 'A=1', 'every')).toContain('job complete');
    expect(await iterationOf('every')).toBe(1);
    expect(await psOf('every')).toHaveLength(2);
    await docker('service', 'rm', 'every');
  });

  test('failures are repeated as the restart policy says, and then the job comes to rest', async () => {
    const policy = ['--restart-condition', 'on-failure', '--restart-delay', '0s', '--restart-max-attempts', '2'];
    await create('fails', '--detach', '--mode', 'replicated-job', ...policy, 'busybox', 'sh', '-c', 'exit 3');
    const failed = await until('three attempts have failed', async () => {
      const tasks = await psOf('fails');
      return tasks.length === 3 && tasks.every((line) => line.includes('Shutdown Failed')) && tasks;
    });
    expect(failed.every((line) => line.endsWith('"task: non-zero exit (3)"'))).toBe(true);
    expect(await replicasOf('fails')).toBe('replicated job 0/1 (0/1 completed)');
    await docker('service', 'rm', 'fails');
  });

  test('what Swarm refuses is refused in its words', async () => {
    const body = (more: object) => ({
      Name: 'refused',
      TaskTemplate: { ContainerSpec: { Image: 'busybox' } },
      Mode: { ReplicatedJob: {} },
      ...more,
    });
    const prefix = 'rpc error: code = InvalidArgument desc = ';
    expect(await bed.daemon.call('POST', '/services/create', body({ UpdateConfig: {} }))).toMatchObject({
      status: 400,
      body: { message: `${prefix}Jobs may not have an update config` },
    });
    await create('kept', '--detach', '--mode', 'replicated-job', 'busybox', 'true');
    const { stderr } = await bed.daemon.docker(['service', 'update', '--update-delay', '1s', 'kept']);
    expect(stderr).toContain('Jobs may not have an update config');
    const service = (await bed.daemon.get('/services/kept')).body as { readonly Version: { readonly Index: number } };
    const path = `/services/kept/update?version=${service.Version.Index}`;
    expect(await bed.daemon.call('POST', path, { ...body({ Mode: { GlobalJob: {} } }), Name: 'kept' })).toMatchObject({
      status: 501,
      body: { message: 'rpc error: code = Unimplemented desc = service mode change is not allowed' },
    });
    await docker('service', 'rm', 'kept');
  });

  test('a daemon that is killed in the middle goes on: each slot comes to one completion', async () => {
    const mode = ['--mode', 'replicated-job', '--replicas', '6', '--max-concurrent', '2', '--detach'];
    await create('cut', ...mode, 'busybox', 'sleep', '0.7');
    for (const done of ['1', '3']) {
      await until(
        `${done} are done`,
        async () => Number(/\((\d)\/6/.exec(await replicasOf('cut'))?.[1]) >= Number(done),
      );
      await bed.daemon.kill();
      await bed.daemon.launch();
    }
    await until('all are done', async () => (await replicasOf('cut')) === 'replicated job 0/2 (6/6 completed)');
    const ids = await containersOf('cut');
    expect(ids).toHaveLength(6);
    expect(await mostAtOnce(ids)).toBeLessThanOrEqual(2);
    await docker('service', 'rm', 'cut');
  });

  test('a drained node’s job goes on when the node is back', async () => {
    const job = gatedJob(bed.daemon);
    await create('moved', '--detach', '--mode', 'global-job', '--restart-delay', '0s', ...job.words);
    const untilItRuns = () =>
      expect.poll(() => psOf('moved'), { interval: 250 }).toContainEqual(expect.stringContaining('Complete Running'));
    await untilItRuns();
    const node = await docker('node', 'ls', '-q');
    await docker('node', 'update', '--availability', 'drain', node);
    await until('it was stopped', async () =>
      (await psOf('moved')).every((line) => line.includes('Shutdown Shutdown')),
    );
    await docker('node', 'update', '--availability', 'active', node);
    await untilItRuns();
    job.letGo();
    await until('it is complete', async () => (await psOf('moved')).some((line) => line.includes('Complete Complete')));
    await docker('service', 'rm', 'moved');
  });
});
