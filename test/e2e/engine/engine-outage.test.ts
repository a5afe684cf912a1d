import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { waitFor } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { type Dockerd, requiresDockerd } from '../../support/dockerd.ts';
import { createDaemonFixture, type DaemonFixture, runUntilStopped } from '../../support/engines.ts';
import { waitForReplicas } from '../../support/services.ts';

describe('Docker Engine outage', requiresDockerd, () => {
  let fixture: DaemonFixture;
  let daemon: Daemon;
  let dockerd: Dockerd;
  beforeAll(async () => {
    fixture = await createDaemonFixture('docker');
    ({ daemon } = fixture);
    if (fixture.dockerd === undefined) throw new Error('the fixture has no dockerd');
    ({ dockerd } = fixture);
    await daemon.initSwarm();
  });
  afterAll(() => fixture?.dispose());

  const create = (name: string, replicas: number) =>
    daemon.dockerOk([
      ...['service', 'create', '-q', '--detach', '--no-resolve-image', '--stop-grace-period', '2s'],
      ...['--restart-delay', '0s', '--name', name, '--replicas', String(replicas), 'busybox', ...runUntilStopped()],
    ]);
  const waitForService = (name: string, replicas: number) => waitForReplicas(daemon, name, replicas, 40_000);
  const listTasks = (name: string) =>
    daemon.dockerOk([
      'service',
      'ps',
      '--no-trunc',
      '--format',
      '{{.DesiredState}} {{.CurrentState}}: {{.Error}}',
      name,
    ]);
  const listContainers = async (name: string) => {
    const label = `label=com.docker.swarm.service.name=${name}`;
    return (await daemon.dockerOk(['ps', '-q', '--no-trunc', '--filter', label])).split('\n').filter((id) => id !== '');
  };
  /** Waits until each service has its expected replicas and every container belongs to a different running task. */
  const waitForConvergence = async (expected: Readonly<Record<string, number>>): Promise<void> => {
    for (const [name, replicas] of Object.entries(expected)) await waitForService(name, replicas);
    const total = Object.values(expected).reduce((sum, replicas) => sum + replicas, 0);
    await waitFor(
      'no extra containers remain',
      async () => (await daemon.dockerOk(['ps', '-q'])).split('\n').length === total,
    );
    const format = '{{.Label "com.docker.swarm.task.id"}}';
    const taskIds = (await daemon.dockerOk(['ps', '--format', format])).split('\n');
    expect(new Set(taskIds).size).toBe(total);
  };

  /** Asserts that `docker info` and `docker node ls` work without the engine, and that the info contains `warning`. */
  const expectInfoAndNodes = async (warning: RegExp): Promise<void> => {
    const { status, body } = await daemon.get('/info');
    expect(status).toBe(200);
    expect(body).toMatchObject({ Swarm: { LocalNodeState: 'active', ControlAvailable: true, Nodes: 1 } });
    expect(body).toMatchObject({ NCPU: expect.any(Number), Driver: expect.any(String) });
    expect((body as { readonly Warnings: readonly string[] }).Warnings[0]).toMatch(warning);
    expect(await daemon.dockerOk(['node', 'ls', '--format', '{{.Status}} {{.ManagerStatus}}'])).toBe('Ready Leader');
    const info = await daemon.docker(['info']);
    expect([info.status, info.stdout, info.stderr]).toEqual([
      0,
      expect.stringContaining('Is Manager: true'),
      expect.stringMatching(warning),
    ]);
  };

  test('serves the swarm API, reports why tasks are waiting and fails container requests after the engine is killed', async () => {
    await create('web', 2);
    await create('shrinking', 3);
    await create('leaving', 2);
    for (const [name, replicas] of [
      ['web', 2],
      ['shrinking', 3],
      ['leaving', 2],
    ] as const)
      await waitForService(name, replicas);
    await dockerd.crash();

    const proxied = await daemon.get('/containers/json');
    expect(proxied.status).toBe(503);
    expect(proxied.body).toMatchObject({ message: expect.stringMatching(/cannot connect|engine/i) });
    expect((await daemon.get('/services')).status).toBe(200);
    expect((await daemon.get('/tasks')).status).toBe(200);
    await expectInfoAndNodes(
      /WARNING: Cannot connect to the Docker Engine at unix:.*docker\.sock: (the socket does not exist|connection refused)/,
    );

    await create('newcomer', 2);
    await daemon.dockerOk(['service', 'scale', '-d', 'shrinking=1']);
    await daemon.dockerOk(['service', 'rm', 'leaving']);
    await daemon.dockerOk(['service', 'update', '-q', '--detach', '--no-resolve-image', '--env-add', 'A=2', 'web']);
    await waitFor('a task reports why it is waiting', async () =>
      /cannot connect|engine/i.test(await listTasks('newcomer')),
    );
  });

  test('applies the changes made during the outage exactly once after the engine restarts', async () => {
    await dockerd.restart();
    await waitForConvergence({ web: 2, shrinking: 1, newcomer: 2 });
    expect(await listContainers('leaving')).toEqual([]);
    const [first = ''] = await listContainers('web');
    await waitFor('the update is done', async () => {
      const ids = await listContainers('web');
      const envs = await Promise.all(
        ids.map(async (id) => (await daemon.docker(['inspect', '--format', '{{.Config.Env}}', id])).stdout),
      );
      return ids.length === 2 && envs.every((env) => env.includes('A=2'));
    });
    expect(first).not.toBe('');
    await waitForConvergence({ web: 2, shrinking: 1, newcomer: 2 });
  });

  test('returns 503 for engine requests but serves swarm reads and writes while the engine hangs', async () => {
    await dockerd.halt();
    try {
      const waiting = daemon.get('/containers/json');
      // A read that waited for the engine would time out after the earlier request.
      for (const path of ['/services', '/tasks'])
        expect((await Promise.race([waiting, daemon.get(path)])).status).toBe(200);
      await expectInfoAndNodes(
        /WARNING: Cannot connect to the Docker Engine at unix:.*docker\.sock: the engine is not responding \(GET \/info took longer than 2 s\)/,
      );
      expect((await daemon.get('/services')).status).toBe(200);
      await create('patient', 1);
      await daemon.dockerOk(['service', 'scale', '-d', 'newcomer=1']);
      await daemon.dockerOk(['service', 'rm', 'shrinking']);
      expect((await daemon.get('/tasks')).status).toBe(200);
      expect((await waiting).status).toBe(503);
    } finally {
      dockerd.resume();
    }
    await waitForConvergence({ web: 2, newcomer: 1, patient: 1 });
    expect(JSON.stringify((await daemon.get('/info')).body)).not.toContain('Cannot connect');
  });

  test('converges to one container per task when the engine is killed while it creates and stops containers', async () => {
    await create('burst', 8);
    await waitFor('some containers have started', async () => (await listContainers('burst')).length > 1);
    await dockerd.crash();
    await daemon.dockerOk(['service', 'scale', '-d', 'burst=4']);
    await dockerd.restart();
    await waitForConvergence({ web: 2, newcomer: 1, patient: 1, burst: 4 });
    expect(daemon.output).not.toContain('"level":"fatal"');
  });
});
