import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { importImages } from '../../support/busybox.ts';
import { until } from '../../support/command.ts';
import { type Bed, type EngineKind, makeBed } from '../../support/engines.ts';
import { untilRunning } from '../../support/services.ts';

/** Runs until SIGTERM, which ends it as one without a handler. Healthy while `/tmp/ok` is there. */
const SLIP = 'CMD ["sh", "-c", "trap \\"exit 143\\" TERM; touch /tmp/ok; sleep 9999 & wait"]';
const CHECK = 'HEALTHCHECK --interval=200ms --timeout=10s --retries=2 CMD test -f /tmp/ok';
const UNHEALTHY_TEXT = 'task: non-zero exit (143): dockerexec: unhealthy container';

describe('health of services on the embedded engine', () => testHealth('embedded'));
describe('health of services on the docker engine', () => testHealth('docker'));

function testHealth(engine: EngineKind): void {
  let bed: Bed;
  beforeAll(async () => {
    bed = await makeBed(engine);
    await importImages(bed.daemon, {
      'slip:v1.0.0': [SLIP, CHECK],
      'slip:v2.0.0': [SLIP, CHECK],
      'slip:v3.0.0': [SLIP, 'HEALTHCHECK --interval=200ms --timeout=10s --retries=2 CMD echo no answer; false'],
      'slip:unchecked': [SLIP, 'HEALTHCHECK NONE'],
      'slip:spelled': [
        SLIP,
        'HEALTHCHECK --interval=30s --timeout=30s --retries=3 --start-period=1s CMD test -f /tmp/ok',
      ],
      'slip:defaults': [SLIP, 'HEALTHCHECK CMD ["test", "-f", "/tmp/ok"]'],
    });
    await bed.daemon.initSwarm();
  });
  afterAll(() => bed?.dispose());

  const docker = (...args: string[]) => bed.daemon.dockerOk(args);
  const quick = ['--restart-delay', '0s', '--update-monitor', '200ms'];
  const create = (name: string, ...flags: string[]) =>
    docker('service', 'create', '-q', '--no-resolve-image', ...quick, '--name', name, ...flags);
  const statusOf = (service: string) =>
    docker('container', 'ls', '--filter', `label=com.docker.swarm.service.name=${service}`, '--format', '{{.Status}}');
  const containerOf = (service: string) =>
    docker('ps', '-q', '--filter', `label=com.docker.swarm.service.name=${service}`);
  const psOf = (service: string) =>
    docker(
      'service',
      'ps',
      '--no-trunc',
      service,
      '--format',
      '{{.Image}} {{.DesiredState}} {{.CurrentState}} {{.Error}}',
    );

  test("an image's check: the service converges once it is healthy, and docker container ls shows it", async () => {
    await create('plain', 'slip:v1.0.0');
    expect(await statusOf('plain')).toMatch(/^Up .*\(healthy\)$/);
    expect(await docker('inspect', await containerOf('plain'), '--format', '{{.State.Health.Status}}')).toBe('healthy');
    await docker('service', 'rm', 'plain');
  });

  test('HEALTHCHECK NONE and --no-healthcheck switch the check off', async () => {
    await create('none', 'slip:unchecked');
    await create('off', '--no-healthcheck', 'slip:v3.0.0');
    for (const service of ['none', 'off']) expect(await statusOf(service)).toMatch(/^Up (?!.*health)/);
    await docker('service', 'rm', 'none', 'off');
  });

  test('without options a check comes after half a minute: until then the task is starting', async () => {
    for (const [image, check] of [
      [
        'slip:spelled',
        { Test: ['CMD-SHELL', 'test -f /tmp/ok'], Interval: 3e10, Timeout: 3e10, StartPeriod: 1e9, Retries: 3 },
      ],
      ['slip:defaults', { Test: ['CMD', 'test', '-f', '/tmp/ok'] }],
    ] as const) {
      await create('slow', '--detach', image);
      await until('the container runs', async () => (await statusOf('slow')).endsWith('(health: starting)'));
      const shown = await docker('inspect', await containerOf('slow'), '--format', '{{json .Config.Healthcheck}}');
      expect(JSON.parse(shown)).toEqual(check);
      await until('the task says what it waits for', async () => {
        const id = await docker('service', 'ps', '-q', '--no-trunc', 'slow');
        return (await docker('inspect', id, '--format', '{{.Status.State}} {{.Status.Message}}')).startsWith(
          'starting starting: the health check has not succeeded yet',
        );
      });
      expect(await docker('service', 'ls', '--filter', 'name=slow', '--format', '{{.Replicas}}')).toBe('0/1');
      await docker('service', 'rm', 'slow');
      await until('it is gone', async () => (await containerOf('slow')) === '');
    }
  });

  test("options of the service override the image's check", async () => {
    const check = ['--health-cmd', 'test -f /tmp/ok', '--health-interval', '100ms', '--health-retries', '4'];
    await create('own', ...check, '--health-timeout', '9s', '--health-start-period', '20s', 'slip:v3.0.0');
    expect(await statusOf('own')).toContain('(healthy)');
    const shown = await docker('inspect', await containerOf('own'), '--format', '{{json .Config.Healthcheck}}');
    expect(JSON.parse(shown)).toEqual({
      Test: ['CMD-SHELL', 'test -f /tmp/ok'],
      Interval: 100_000_000,
      Timeout: 9_000_000_000,
      StartPeriod: 20_000_000_000,
      Retries: 4,
    });
    await docker('service', 'rm', 'own');
  });

  test('a task whose container turns unhealthy is stopped, fails with the reason, and is replaced', async () => {
    await create('sick', 'slip:v1.0.0');
    const container = await containerOf('sick');
    await docker('exec', container, 'rm', '/tmp/ok');
    await until('the unhealthy task has failed', async () => (await psOf('sick')).includes('Failed'));
    await untilRunning(bed.daemon, 'sick');
    const [now = '', before = ''] = (await psOf('sick')).split('\n');
    expect(now).toMatch(/^slip:v1.0.0 Running Running /);
    expect(before).toMatch(/^slip:v1.0.0 Shutdown Failed /);
    expect(before).toContain(`"${UNHEALTHY_TEXT}"`);
    expect(await containerOf('sick')).not.toBe(container);
    const [, failed = ''] = (await docker('service', 'ps', '-q', '--no-trunc', 'sick')).split('\n');
    const status = JSON.parse(await docker('inspect', failed, '--format', '{{json .Status}}'));
    expect(status.Message).toBe('the health check failed 2 times in a row, at last with exit code 1');
    await docker('service', 'rm', 'sick');
  });

  test('a task that never becomes healthy never runs', async () => {
    await create('never', '--detach', '--restart-condition', 'none', 'slip:v3.0.0');
    await until('the task has failed', async () => (await psOf('never')).includes('Failed'));
    expect(await psOf('never')).toContain(UNHEALTHY_TEXT);
    const events = (await bed.daemon.get('/tasks')).body as ReadonlyArray<{
      readonly Status: { readonly Message: string };
    }>;
    expect(events.map(({ Status }) => Status.Message)).toContainEqual(
      'the health check failed 2 times in a row, at last with exit code 1: no answer',
    );
    await docker('service', 'rm', 'never');
  });

  test('start-first: the old task goes only once the new one is healthy', async () => {
    const order = ['--update-order', 'start-first', '--update-monitor', '100ms', '--health-start-period', '30s'];
    await create('hand', ...order, '--env', 'V=1', 'slip:v1.0.0');
    const old = await containerOf('hand');
    const slow = ['--health-cmd', 'test -f /tmp/go', '--health-interval', '100ms', '--detach'];
    await docker('service', 'update', ...slow, '--env-add', 'V=2', 'hand');
    const both = await until('both containers are there', async () => {
      const ids = (await containerOf('hand')).split('\n');
      return ids.length === 2 && ids;
    });
    const fresh = both.find((id) => id !== old) ?? '';
    await until('the new task is starting', async () => (await psOf('hand')).includes(' Running Starting '));
    expect(await docker('ps', '--format', '{{.ID}} {{.Status}}')).toMatch(new RegExp(`${fresh} .*health: starting`));
    await docker('exec', fresh, 'touch', '/tmp/go');
    await until('the old one is gone', async () => (await containerOf('hand')) === fresh);
    expect(await statusOf('hand')).toContain('(healthy)');
    await docker('service', 'rm', 'hand');
  });

  test('an unhealthy version is rolled back by itself', async () => {
    const update = ['--update-parallelism', '1', '--update-order', 'start-first', '--update-delay', '200ms'];
    await create('slip', ...update, '--replicas', '3', '--detach=true', 'slip:v1.0.0');
    await untilRunning(bed.daemon, 'slip', 3);
    await docker(
      'service',
      'update',
      '-q',
      '--no-resolve-image',
      '--image',
      'slip:v2.0.0',
      '--update-monitor',
      '200ms',
      'slip',
    );
    const action = ['--update-failure-action', 'rollback', '--rollback-monitor', '200ms', '--detach'];
    await docker('service', 'update', ...action, '--no-resolve-image', '--image', 'slip:v3.0.0', 'slip');
    const stateOf = () => docker('service', 'inspect', 'slip', '--format', '{{.UpdateStatus.State}}');
    await until('the update is rolled back', async () => (await stateOf()) === 'rollback_completed', 40_000);
    expect(await docker('service', 'inspect', 'slip', '--format', '{{.Spec.TaskTemplate.ContainerSpec.Image}}')).toBe(
      'slip:v2.0.0',
    );
    await untilRunning(bed.daemon, 'slip', 3);
    const tasks = (await psOf('slip')).split('\n');
    expect(tasks.filter((line) => line.startsWith('slip:v2.0.0 Running Running'))).toHaveLength(3);
    expect(tasks).toContainEqual(
      expect.stringMatching(
        /^slip:v3\.0\.0 Shutdown Failed .* "task: non-zero exit \(143\): dockerexec: unhealthy container"$/,
      ),
    );
    await docker('service', 'rm', 'slip');
  });

  test('a daemon that is killed while a task is checked goes on with it', async () => {
    const slow = ['--health-cmd', 'test -f /tmp/go', '--health-interval', '100ms', '--health-start-period', '5m'];
    await create('cut', '--detach', ...slow, 'slip:v1.0.0');
    const container = await until('the container runs', async () => (await containerOf('cut')) || undefined);
    await until('the task is starting', async () => (await psOf('cut')).includes(' Running Starting '));
    await bed.daemon.kill();
    await bed.daemon.launch();
    expect(await psOf('cut')).toContain(' Running Starting ');
    await docker('exec', container, 'touch', '/tmp/go');
    await untilRunning(bed.daemon, 'cut');
    await bed.daemon.kill();
    await bed.daemon.launch();
    await docker('exec', container, 'rm', '/tmp/go');
    await until('the unhealthy task has failed', async () => (await psOf('cut')).includes('Failed'));
    expect(await psOf('cut')).toContain(UNHEALTHY_TEXT);
    await docker('service', 'rm', 'cut');
  });
}
