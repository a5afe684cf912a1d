import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { run, waitFor } from '../../support/command.ts';
import { createDaemonFixture, type DaemonFixture, engineKinds, runUntilStopped } from '../../support/engines.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { engineIndependent } from '../../support/skip.ts';

describe.each(engineKinds)('the docker CLI on the %s engine', (engine) => {
  let fixture: DaemonFixture;
  beforeAll(async () => {
    fixture = await createDaemonFixture(engine, { network: await NetworkNamespace.create() });
  });
  afterAll(() => fixture?.dispose());

  const docker = (...args: string[]) => fixture.daemon.dockerOk(args);
  const dockerError = async (...args: string[]): Promise<string> => {
    const { status, stderr } = await fixture.daemon.docker(args);
    expect(status).not.toBe(0);
    return stderr;
  };

  test('swarm commands explain what to do before swarm init', async () => {
    expect(await dockerError('service', 'ls')).toContain('This node is not a swarm manager. Use "docker swarm init"');
    expect(await docker('info', '--format', '{{.Swarm.LocalNodeState}}')).toBe('inactive');
  });

  test('swarm init creates a manager that appears in node ls', async () => {
    expect(await docker('swarm', 'init', '--advertise-addr', '127.0.0.1')).toContain(
      'docker swarm join --token SWMTKN-1-',
    );
    expect(await docker('node', 'ls', '--format', '{{.Status}} {{.Availability}} {{.ManagerStatus}}')).toBe(
      'Ready Active Leader',
    );
    expect(await dockerError('swarm', 'init')).toContain('This node is already part of a swarm');
    expect(await docker('swarm', 'join-token', '-q', 'worker')).toMatch(/^SWMTKN-1-[0-9a-z]{50}-[0-9a-z]{25}$/);
  });

  test('service create converges in the foreground, and the service appears in ls, ps and inspect', async () => {
    const out = await docker('service', 'create', '--name', 'web', '--replicas', '3', 'busybox', ...runUntilStopped());
    expect(out).toContain('converged');
    expect(await docker('service', 'ls', '--format', '{{.Name}} {{.Mode}} {{.Replicas}}')).toBe('web replicated 3/3');
    const tasks = await docker('service', 'ps', 'web', '--format', '{{.Name}} {{.DesiredState}} {{.CurrentState}}');
    expect(tasks.split('\n').sort()).toEqual(
      [1, 2, 3].map((slot) => expect.stringMatching(`^web.${slot} Running Running `)),
    );
    expect((await docker('ps', '--format', '{{.Names}} {{.Image}}')).split('\n').sort()).toEqual(
      [1, 2, 3].map((slot) => expect.stringMatching(`^web.${slot}.[0-9a-z]{25} busybox:latest$`)),
    );
    expect(await docker('service', 'inspect', 'web', '--format', '{{.Spec.Mode.Replicated.Replicas}}')).toBe('3');
    expect(await docker('service', 'inspect', '--pretty', 'web')).toContain('Replicas:	3');
  });

  test('serves API versions 1.24 to 1.51 and rejects all others', async () => {
    const paths = ['_ping', 'version', 'info', 'swarm', 'nodes', 'services', 'tasks', 'containers/json', 'images/json'];
    for (let minor = 24; minor <= 51; minor++) {
      for (const path of paths) {
        const { status, body } = await fixture.daemon.get(`/v1.${minor}/${path}`);
        expect(status, `${minor} ${path} ${JSON.stringify(body)}`).toBe(200);
        if (path === 'services' || path === 'containers/json') expect(body).not.toEqual([]);
      }
    }
    const unsupported = await Promise.all(
      ['1.23', '1.52'].map((version) => fixture.daemon.get(`/v${version}/services`)),
    );
    expect(unsupported).toMatchObject([
      { status: 400, body: { message: expect.stringContaining('Minimum supported API version is 1.24') } },
      { status: 400, body: { message: expect.stringContaining('Maximum supported API version is 1.51') } },
    ]);
  });

  test('returns service and task logs, with and without --tail', async () => {
    const lines = await waitFor('all three tasks have logged a line', async () => {
      const { stdout } = await fixture.daemon.docker(['service', 'logs', 'web']);
      return stdout.trim().split('\n').length === 3 && stdout;
    });
    expect(lines).toMatch(/web\.1\.[0-9a-z]+@\S+ +\| started/);
    const [task = ''] = (await docker('service', 'ps', '-q', 'web')).split('\n');
    expect(await docker('service', 'logs', '--raw', '--timestamps', task)).toMatch(
      /^\d{4}-\d\d-\d\dT[\d:.]+Z started$/,
    );
    expect(await docker('service', 'logs', '--raw', '--tail', '0', 'web')).toBe('');
  });

  test('exec in a task supports exit codes, stdin and a TTY', async () => {
    const container = (await docker('ps', '-q')).split('\n')[0] ?? '';
    expect(await docker('exec', container, 'echo', 'inside')).toBe('inside');
    expect((await fixture.daemon.docker(['exec', container, 'sh', '-c', 'exit 7'])).status).toBe(7);
    const piped = await fixture.daemon.docker(['exec', '-i', container, 'wc', '-c'], { input: 'x'.repeat(100_000) });
    expect(piped.stdout.trim()).toBe('100000');
    const env = { DOCKER_HOST: `unix://${fixture.daemon.socket}` };
    // busybox `stty size` prints "standard input" and succeeds while the terminal size is not set yet.
    const script = 'test -t 0 && test -t 1 && until stty size | grep "30 100"; do sleep 0.1; done; exit 3';
    const command = `stty rows 30 cols 100; docker exec -it ${container} sh -c '${script}'`;
    const terminal = await run('script', ['-qec', command, '/dev/null'], { env, input: { open: true } });
    expect(terminal.stdout).toContain('30 100');
    expect(terminal.status).toBe(3);
  });

  test('inspecting a container shows its service label', async () => {
    const container = (await docker('ps', '-q')).split('\n')[0] ?? '';
    const label = '{{index .Config.Labels "com.docker.swarm.service.name"}} {{.State.Status}}';
    expect(await docker('inspect', container, '--format', label)).toBe('web running');
  });

  test('scales a service up and down', async () => {
    expect(await docker('service', 'scale', 'web=5')).toContain('converged');
    expect(await docker('service', 'ls', '--format', '{{.Replicas}}')).toBe('5/5');
    expect(await docker('service', 'scale', 'web=2')).toContain('converged');
    await waitFor('two containers are left', async () => (await docker('ps', '-q')).split('\n').length === 2);
  });

  test('an update replaces tasks and keeps their history', async () => {
    // The CLI exits as soon as the update completes. With such a short monitor period, that can happen before it
    // reports convergence.
    await docker('service', 'update', '--update-monitor', '100ms', '--env-add', 'A=1', 'web');
    expect(await docker('service', 'inspect', 'web', '--format', '{{.UpdateStatus.State}}')).toBe('completed');
    const states = (await docker('service', 'ps', 'web', '--format', '{{.DesiredState}}')).split('\n');
    expect(states.filter((state) => state === 'Running')).toHaveLength(2);
    expect(states.filter((state) => state === 'Shutdown').length).toBeGreaterThanOrEqual(2);
    for (const id of (await docker('ps', '-q')).split('\n'))
      expect(await docker('exec', id, 'sh', '-c', 'echo $A')).toBe('1');
  });

  test('changing update settings or labels does not restart tasks', engineIndependent(engine), async () => {
    const before = await docker('ps', '-q', '--no-trunc');
    await docker('service', 'update', '--detach', '--update-delay', '1s', '--label-add', 'x=y', 'web');
    expect(await docker('service', 'inspect', 'web', '--format', '{{index .Spec.Labels "x"}}')).toBe('y');
    expect(await docker('ps', '-q', '--no-trunc')).toBe(before);
  });

  test('a failed task reports its exit code, is replaced, and keeps its logs', async () => {
    const flags = ['--detach', '--restart-delay', '100ms', '--restart-max-attempts', '1'];
    await docker('service', 'create', '--name', 'bad', ...flags, 'busybox', 'sh', '-c', 'echo going down; exit 42');
    const errors = await waitFor('both attempts have failed', async () => {
      const rows = (
        await docker('service', 'ps', '--no-trunc', 'bad', '--format', '{{.CurrentState}} {{.Error}}')
      ).split('\n');
      return rows.length === 2 && rows.every((row) => row.startsWith('Failed')) && rows;
    });
    for (const row of errors) expect(row).toContain('task: non-zero exit (42)');
    expect(await docker('service', 'logs', '--raw', 'bad')).toBe('going down\ngoing down');
    await docker('service', 'rm', 'bad');
  });

  test('replaces a killed container in the same slot', async () => {
    // This update replaces the tasks. The command returns when it has converged, so that the kill is the only cause left.
    await docker('service', 'update', '--quiet', '--restart-delay', '0s', '--update-monitor', '1s', 'web');
    const [target = ''] = (await docker('ps', '-q', '--no-trunc')).split('\n');
    // A container is named SERVICE.SLOT.TASK.
    const containers = async () =>
      (await docker('ps', '--no-trunc', '--format', '{{.Names}} {{.ID}}')).split('\n').sort();
    const slotOf = (container: string) => container.split('.').slice(0, 2).join('.');
    const before = await containers();
    await docker('kill', target);
    const after = await waitFor('a new container is running', async () => {
      const running = await containers();
      return running.length === 2 && !running.some((container) => container.endsWith(target)) && running;
    });
    expect(after.map(slotOf)).toEqual(before.map(slotOf));
    expect(after.filter((container) => before.includes(container))).toEqual(
      before.filter((container) => !container.endsWith(target)),
    );
  });

  test('waits for the stop grace period before killing a container', async () => {
    const ignoreSigterm = ['sh', '-c', 'trap "" TERM; trap "exit 0" USR1; while :; do sleep 1; done'];
    await docker('service', 'create', '--name', 'deaf', '--stop-grace-period', '1s', 'busybox', ...ignoreSigterm);
    const startedAt = performance.now();
    await docker('service', 'rm', 'deaf');
    await waitFor(
      'the container is removed',
      async () => (await docker('ps', '-aq', '--filter', 'name=deaf[.]')) === '',
    );
    expect(performance.now() - startedAt).toBeGreaterThan(900);
  });

  test('a task with no suitable node stays pending and reports the reason', engineIndependent(engine), async () => {
    const flags = ['--detach', '--constraint', 'node.labels.zone==moon'];
    await docker('service', 'create', '--name', 'lost', ...flags, 'busybox', ...runUntilStopped());
    await waitFor('the task reports the scheduling error', async () =>
      (await docker('service', 'ps', '--no-trunc', 'lost', '--format', '{{.CurrentState}} {{.Error}}')).includes(
        'no suitable node (scheduling constraints not satisfied on 1 node)',
      ),
    );
    const node = await docker('node', 'ls', '-q');
    await docker('node', 'update', '--label-add', 'zone=moon', node);
    await waitFor(
      'the task is running',
      async () => (await docker('service', 'ls', '--filter', 'name=lost', '--format', '{{.Replicas}}')) === '1/1',
    );
    await docker('service', 'rm', 'lost');
  });

  test('reports a missing image as a task error', async () => {
    await docker(
      'service',
      'create',
      '--detach',
      '--no-resolve-image',
      '--name',
      'imageless',
      'localhost:1/nosuch:1',
      'true',
    );
    await waitFor('the task is rejected', async () =>
      /Rejected.*(No such image|localhost:1)/s.test(await docker('service', 'ps', '--no-trunc', 'imageless')),
    );
    await docker('service', 'rm', 'imageless');
  });

  test('service rm removes the containers and frees the name immediately', async () => {
    await docker('service', 'rm', 'web');
    await docker('service', 'create', '--detach', '--name', 'web', 'busybox', ...runUntilStopped());
    await docker('service', 'rm', 'web');
    await waitFor('no container is left', async () => (await docker('ps', '-aq')) === '');
    expect(await docker('service', 'ls', '-q')).toBe('');
  });
});
