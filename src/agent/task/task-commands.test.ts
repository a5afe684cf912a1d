import { expect, test } from 'vitest';
import { AgentWorld, complete, task, template } from '../../../test/support/agent/world.ts';
import type { ContainerBehavior } from '../../../test/support/engine/simulated/index.ts';
import { sleep } from '../../base/index.ts';
import { DATABASE_DIRECTORY_LABEL, DATABASE_SERVER_LABEL } from '../../model/index.ts';
import type { Exec, Prober } from '../dependencies.ts';

const ServiceLabels = { 'ruche.startup': 'compose', 'ruche.may-complete': 'true' };
const hook = (kind: string, ...names: string[]) => ({
  [`ruche.hook.${kind}`]: JSON.stringify(names.map((name) => ({ Cmd: [name] }))),
});

/** Starts a task on a Docker Engine. A command takes 5 seconds, unless it is `hang`, and succeeds unless it is in `failing`. */
async function start(behavior: ContainerBehavior, Labels: Record<string, string> = {}) {
  const ran: string[] = [];
  const failing = new Set(['false', 'check']);
  const exec: Exec = async function* (_id, { Cmd: [name = ''] }, signal) {
    ran.push(name);
    await sleep(world.clock, name === 'hang' ? 3_600_000 : 5_000, signal);
    yield { bytes: Buffer.from('output') };
    return failing.has(name) ? 1 : 0;
  };
  const prober: Prober = {
    probe: async () => ({ outcome: failing.has('probe') ? 'failure' : 'success', message: 'result' }),
    release: () => undefined,
  };
  const world: AgentWorld = new AgentWorld({ behave: () => behavior, agent: { exec, prober } });
  Object.assign(world.engine, { kind: 'docker' });
  const spec = { Labels, EnabledLabels: Object.keys(Labels), Healthcheck: { Test: ['CMD', 'check'] } };
  const templates = [{ ...template(spec), ServiceLabels }];
  await world.start();
  await world.restart();
  world.manager.assign(complete(1, [task('t1')], templates));
  const after = async (seconds: number) => {
    await world.advance(seconds * 1_000);
    return world.manager.statusOf('t1');
  };
  const stop = () => world.manager.assign(complete(2, [task('t1', 'shutdown')], templates));
  return { world, ran, failing, after, stop };
}

test('failed checks count only after the first success, even if the engine never sees one', async () => {
  const { failing, after } = await start({ healthyAfterMs: 1e9 });
  expect(await after(900)).toMatchObject({ State: 'starting' });
  failing.clear();
  expect(await after(8)).toMatchObject({ State: 'running' });
  failing.add('check');
  expect(await after(110)).toMatchObject({ State: 'failed', ErrReason: 'exit-unhealthy' });
});

test('the first health check does not wait for a fixed time', async () => {
  const { world, ran } = await start({ healthyAfterMs: 1e9 });
  while (world.running().length === 0) await world.advance(10);
  await world.advance(200);
  expect(ran).toEqual(['check']);
});

test('a database is checked only at its regular interval until it listens', async () => {
  const { failing, ran, after } = await start({ healthyAfterMs: 1e9, isDatabase: true });
  failing.add('probe');
  await after(25);
  expect(ran).toEqual([]);
  await after(20);
  expect(ran).toEqual(['check']);
  failing.clear();
  expect(await after(8)).toMatchObject({ State: 'running' });
});

/** Starts a task on the embedded engine, which never finds it healthy. Its check allows 20 seconds. */
async function startWithFailingCheck(exitCode: number, output: string, labels = {}, StartPeriod = 0) {
  const server = { isListening: false, isReady: false };
  const exec: Exec = async function* (_id, { Cmd }) {
    yield { bytes: Buffer.from(output) };
    if (Cmd[0] === 'check') return exitCode;
    return server.isReady ? 0 : 1;
  };
  const prober: Prober = {
    probe: async () => ({ outcome: server.isListening ? 'success' : 'failure', message: 'result' }),
    release: () => undefined,
  };
  const world = new AgentWorld({ behave: () => ({ healthyAfterMs: 1e9 }), agent: { exec, prober } });
  const Healthcheck = { Test: ['CMD', 'check'], Interval: 5e9, Retries: 4, StartPeriod };
  const templates = [{ ...template({ Healthcheck }), ServiceLabels: { ...ServiceLabels, ...labels } }];
  await world.start();
  world.manager.assign(complete(1, [task('t1')], templates));
  const after = async (seconds: number) => {
    await world.advance(seconds * 1_000);
    return world.manager.statusOf('t1');
  };
  return { server, after };
}

const OVERDUE = 'health-check-overdue';

test.each([
  [127, ''],
  [126, 'exec: "curl": executable file not found in $PATH'],
  [1, '/bin/sh: 1: curl: not found\n'],
  [1, 'bash: line 1: curl: command not found\n'],
])('a check that cannot run (%i, %j) is overdue once the container has listened for its retries', async (...result) => {
  const { server, after } = await startWithFailingCheck(...result);
  expect((await after(300))?.Reason).not.toBe(OVERDUE);
  server.isListening = true;
  expect((await after(19))?.Reason).not.toBe(OVERDUE);
  expect(await after(5)).toMatchObject({ Reason: OVERDUE, Message: expect.stringContaining('cannot run its command') });
  expect(await after(300)).toMatchObject({ State: 'starting', Reason: OVERDUE });
});

test.each(['LOADING', 'error: not found', 'sh: curl: not found\nwget: server returned error: 503'])(
  'a check that fails with %j may pass later, although the container listens',
  async (output) => {
    const { server, after } = await startWithFailingCheck(1, output);
    server.isListening = true;
    expect(await after(300)).toMatchObject({ State: 'starting', Reason: 'health-check-pending' });
  },
);

test.each([1, 127])("a database's check with the exit code %i is overdue only after the recovery", async (exitCode) => {
  const labels = { [DATABASE_SERVER_LABEL]: 'PostgreSQL 17', [DATABASE_DIRECTORY_LABEL]: '/data' };
  const { server, after } = await startWithFailingCheck(exitCode, '', labels);
  server.isListening = true;
  expect((await after(300))?.Reason).not.toBe(OVERDUE);
  server.isReady = true;
  expect((await after(19))?.Reason).not.toBe(OVERDUE);
  expect((await after(5))?.Reason).toBe(OVERDUE);
});

test('no check is overdue during its start period', async () => {
  const { server, after } = await startWithFailingCheck(127, '', {}, 120e9);
  server.isListening = true;
  expect((await after(135))?.Reason).not.toBe(OVERDUE);
  expect((await after(15))?.Reason).toBe(OVERDUE);
});

test.each([
  ['without a check', {}, 'completed'],
  ['that was never healthy', { healthyAfterMs: 1e9 }, 'completed'],
  ['that has been healthy', { healthyAfterMs: 1_000 }, undefined],
])('the clean exit of a container %s (%j) has the reason %s', async (_name, behavior, reason) => {
  const { after } = await start({ ...behavior, exitAfterMs: 20_000 });
  const status = await after(30);
  expect([status?.State, status?.Reason]).toEqual(['complete', reason]);
});

test.each([false, true])('a container that was stopped has not completed (agent down: %s)', async (isDown) => {
  const { world, after } = await start({ stopExitCode: 0 });
  await after(10);
  if (isDown) await world.crash();
  for (const container of world.engine.containers()) container.stop(1_000, () => undefined);
  await after(1);
  if (isDown) await world.start();
  const status = await after(5);
  expect([status?.State, status?.Reason]).toEqual(['complete', undefined]);
});

test('post_start hooks run in order before the task is ready, and only interrupted ones are repeated', async () => {
  const { world, ran, after } = await start({}, hook('post-start', 'a', 'b'));
  await after(4);
  await world.restart();
  expect(await after(8)).toMatchObject({ State: 'starting' });
  expect(await after(20)).toMatchObject({ State: 'running' });
  await world.restart();
  await after(20);
  expect(ran).toEqual(['a', 'a', 'b']);
});

test('a failed post_start hook fails the task', async () => {
  const { ran, after } = await start({ stopExitCode: 0 }, hook('post-start', 'false', 'b'));
  expect(await after(20)).toMatchObject({
    State: 'failed',
    Err: expect.stringContaining('post_start hook failed: the command exited with code 1: output'),
  });
  expect(ran).toEqual(['false']);
});

test.each([
  ['true', 5, undefined],
  ['false', 5, expect.stringContaining('the command exited with code 1')],
  ['hang', 30, expect.stringContaining('30 s')],
])('the pre_stop hook "%s" delays the stop by %i seconds', async (name, seconds, error) => {
  const { world, after, stop } = await start({}, hook('pre-stop', name));
  await after(5);
  stop();
  await after(seconds - 1);
  expect(world.count('stop')).toBe(0);
  const status = await after(3);
  expect([status?.State, status?.Err]).toEqual(['shutdown', error]);
});

test('only the primary probe continues during a pre_stop hook', async () => {
  const probes = { 'ruche.probe.primary': 'tcp://:80', 'ruche.probe.readiness': 'tcp://:80' };
  const { failing, after, stop } = await start({}, { ...hook('pre-stop', 'hang'), ...probes });
  await after(5);
  stop();
  expect((await after(5))?.Probes?.Primary?.State).toBe('passing');
  failing.add('probe');
  expect(await after(15)).toMatchObject({
    State: 'running',
    Probes: { Primary: { State: 'failing' }, Readiness: { State: 'passing' } },
  });
});
