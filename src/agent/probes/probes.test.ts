import { expect, test, vi } from 'vitest';
import { AgentWorld, complete, task, template } from '../../../test/support/agent/world.ts';
import { isReady, probeProblem, type TaskStatus } from '../../model/index.ts';
import type { ProbeResult } from '../dependencies.ts';
import { ProbeTracker } from './tracker.ts';

const OK: ProbeResult = { outcome: 'success', message: 'HTTP status 200' };
const BUSY: ProbeResult = { outcome: 'failure', message: 'HTTP status 503' };
const READINESS = { 'ruche.probe.readiness': 'http://:80/', 'ruche.probe.readiness.interval': '1s' };
const LIVENESS = { 'ruche.probe.liveness': 'http://:80/', 'ruche.probe.liveness.interval': '1s' };

/** Starts one task, whose probes get `app.result`. */
async function start(Labels: Record<string, string>, result: ProbeResult) {
  const app = { result, probes: 0, releases: 0, next: (): ProbeResult => app.result };
  const prober = {
    probe: async () => {
      app.probes++;
      return app.next();
    },
    release: () => void app.releases++,
  };
  const world = new AgentWorld({ agent: { prober } });
  const templates = [template({ Labels, EnabledLabels: Object.keys(Labels) })];
  world.manager.assign(complete(1, [task('t1')], templates));
  await world.start();
  await world.advance(5_000);
  const status = () => world.manager.statusOf('t1') as TaskStatus;
  const answer = (next: ProbeResult, ms: number) => {
    app.result = next;
    return world.advance(ms);
  };
  return { world, app, status, answer, templates };
}

test('a task starts until it is first ready, however long that takes', async () => {
  const { world, status, answer } = await start(READINESS, BUSY);
  await world.advance(900_000);
  expect([status().State, probeProblem(status())]).toEqual(['starting', 'not ready: HTTP status 503']);
  await answer(OK, 1_000);
  expect(isReady(status())).toBe(true);
  expect(world.manager.statuses.filter((report) => report.status.State === 'running')).toHaveLength(1);
});

test('a starting task is probed early, and less often the longer it takes', () => {
  const thresholds = { failureThreshold: 1, successThreshold: 2 };
  const tracker = new ProbeTracker({ kind: 'Readiness', intervalMs: 5_000, startPeriodMs: 0, ...thresholds }, 0);
  expect(tracker.record(BUSY, 0)?.State).toBe('pending');
  expect([0, 2_000, 60_000].map((now) => tracker.delayMs(now))).toEqual([100, 500, 1_000]);
  // Successes in quick succession would defeat the purpose of their threshold.
  tracker.record(OK, 100);
  expect(tracker.delayMs(100)).toBe(1_000);
  tracker.record(OK, 1_100);
  expect(tracker.delayMs(1_100)).toBe(5_000);
});

test('a task loses and regains its readiness at the thresholds, and keeps running', async () => {
  const { world, status, answer } = await start({ ...READINESS, 'ruche.probe.readiness.success-threshold': '2' }, OK);
  const { Timestamp } = status();
  await answer(BUSY, 2_000);
  expect(isReady(status())).toBe(true);
  await answer(BUSY, 1_000);
  expect(status()).toMatchObject({ State: 'running', Timestamp, Probes: { Readiness: { State: 'failing' } } });
  await answer(OK, 1_000);
  expect(isReady(status())).toBe(false);
  await answer(OK, 1_000);
  expect(isReady(status())).toBe(true);
  expect(world.count('stop')).toBe(0);
  expect(world.running()).toHaveLength(1);
});

test('a container that exits before it is ready never counts as running', async () => {
  const Labels = READINESS;
  const world = new AgentWorld({ behave: () => ({ exitAfterMs: 2_000, exitCode: 1 }) });
  world.manager.assign(complete(1, [task('t1')], [template({ Labels, EnabledLabels: Object.keys(Labels) })]));
  await world.start();
  await world.advance(5_000);
  expect(world.manager.statesOf('t1').slice(-2)).toEqual(['starting', 'failed']);
});

test.each([
  ['its outcome', (count: number) => (count % 2 === 0 ? OK : BUSY)],
  ['its message', (count: number) => ({ ...BUSY, message: `HTTP status ${400 + (count % 199)}` })],
])('a probe that changes %s every second causes few reports, and recovers', async (_what, resultOf) => {
  const { world, app, status, answer } = await start(
    { ...READINESS, 'ruche.probe.readiness.failure-threshold': '1' },
    OK,
  );
  app.next = () => resultOf(app.probes);
  await world.advance(600_000);
  const before = world.manager.statuses.length;
  await world.advance(600_000);
  expect(world.manager.statuses.length - before).toBeLessThanOrEqual(16);
  app.next = () => app.result;
  await answer(OK, 121_000);
  expect(isReady(status())).toBe(true);
  await answer(BUSY, 1_000);
  expect(isReady(status())).toBe(false);
});

test('a failed liveness probe stops the task, but not during the start period', async () => {
  const { world, app, status } = await start(LIVENESS, BUSY);
  await world.advance(50_000);
  expect(isReady(status())).toBe(true);
  await world.advance(20_000);
  expect(status().State).toBe('failed');
  expect(status().Err).toContain('unhealthy container: the liveness probe failed: HTTP status 503');
  expect(world.manager.statuses.some((report) => report.status.IsFailing)).toBe(true);
  expect(app.releases).toBe(1);
});

test('the first success ends the start period of a liveness probe', async () => {
  const { status, answer } = await start(LIVENESS, OK);
  await answer(BUSY, 5_000);
  expect(status().State).toBe('failed');
});

test('a liveness probe does not stop a task while its container is paused', async () => {
  const { world, status, answer } = await start(LIVENESS, OK);
  const inspect = world.engine.inspectContainer.bind(world.engine);
  const paused = vi.spyOn(world.engine, 'inspectContainer').mockImplementation(async (...request) => {
    const container = await inspect(...request);
    return container && { ...container, State: { ...container.State, Paused: true } };
  });
  await answer(BUSY, 120_000);
  expect(status().State).toBe('running');
  paused.mockRestore();
  await answer(BUSY, 10_000);
  expect(status().State).toBe('failed');
});

test('a node that cannot run probes says so, and neither stops the task nor takes its traffic', async () => {
  const { status, answer } = await start({ ...READINESS, ...LIVENESS }, OK);
  await answer({ outcome: 'error', message: 'no helper' }, 120_000);
  expect([isReady(status()), probeProblem(status())]).toEqual([true, 'readiness probe cannot run: no helper']);
  await answer(OK, 5_000);
  expect(probeProblem(status())).toBeUndefined();
});

test.each([OK, BUSY])('a restart of the agent keeps the readiness after $message', async (result) => {
  const { world, status, answer } = await start(READINESS, OK);
  await answer(result, 20_000);
  const [before, reported] = [isReady(status()), world.manager.statuses.length];
  await world.restart();
  await world.advance(10_000);
  expect(world.manager.statuses.slice(reported).filter((report) => isReady(report.status) !== before)).toEqual([]);
  await answer(result === OK ? BUSY : OK, 5_000);
  expect(isReady(status())).toBe(!before);
});

test('reports the loss of readiness of a task that only the managers remember as running', async () => {
  const { world, status, templates } = await start(READINESS, BUSY);
  const Probes = { Readiness: { State: 'passing', Message: OK.message } } as const;
  world.manager.assign(complete(2, [{ ...task('t1'), Status: { ...status(), State: 'running', Probes } }], templates));
  await world.advance(5_000);
  expect([status().State, isReady(status())]).toEqual(['running', false]);
});

test('a container that is started again after a reboot must become ready again', async () => {
  const { world, app } = await start(READINESS, OK);
  await world.advance(10_000);
  world.manager.goDown();
  app.result = BUSY;
  await world.reboot();
  await world.advance(15_500);
  expect(world.running()).toHaveLength(1);
  expect([...world.agent.statuses().values()].map(isReady)).toEqual([false]);
});

test('a standby runs, and repeated failovers delay neither its role nor its readiness', async () => {
  const PRIMARY = { 'ruche.probe.primary': 'http://:80/' };
  const standby = (await start(PRIMARY, BUSY)).status();
  expect([isReady(standby), probeProblem(standby)]).toEqual([true, undefined]);
  const { status, answer } = await start({ ...PRIMARY, ...READINESS }, OK);
  for (let failovers = 0; failovers < 10; failovers++) {
    await answer(BUSY, 3_000);
    expect(status().Probes).toMatchObject({ Primary: { State: 'failing' }, Readiness: { State: 'failing' } });
    await answer(OK, 1_000);
    expect(status().Probes).toMatchObject({ Primary: { State: 'passing' }, Readiness: { State: 'passing' } });
  }
});
