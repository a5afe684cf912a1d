import { expect, test } from 'vitest';
import { AgentWorld, complete, task, template } from '../../../test/support/agent/world.ts';
import { isReady, probeProblem, type ReleaseCheck, type TaskStatus } from '../../model/index.ts';
import type { ProbeRequest, ProbeResult } from '../dependencies.ts';

const Requests = [{ Port: 80, Host: 'a.test', Scheme: 'https', Path: '/' }] as const;

/** Starts one task, which does not listen yet, and responds with status 500. */
async function start(initial: ReleaseCheck) {
  const app = { isListening: false, status: 500, isProberBroken: false, probes: 0 };
  const probe = async ({ target }: ProbeRequest): Promise<ProbeResult> => {
    app.probes++;
    if (app.isProberBroken) return { outcome: 'error', message: 'no helper' };
    if (target.protocol === 'listener') return { outcome: app.isListening ? 'success' : 'failure', message: 'no port' };
    const { status } = app;
    return { outcome: status < 400 ? 'success' : 'failure', message: `HTTP status ${status}`, status };
  };
  const world = new AgentWorld({ agent: { prober: { probe, release: () => undefined } } });
  let index = 0;
  const assign = (check: ReleaseCheck | undefined) =>
    world.manager.assign(complete(++index, [{ ...task('t1'), ...(check && { ReleaseCheck: check }) }], [template()]));
  /** Returns whether the task is ready after some time, and its problem. */
  const after = async (ms: number) => {
    await world.advance(ms);
    const status = world.manager.statusOf('t1') as TaskStatus;
    return [isReady(status), probeProblem(status)];
  };
  assign(initial);
  await world.start();
  await world.advance(5_000);
  return { world, app, assign, after };
}

test('a task is not ready until it listens, and is not probed afterward', async () => {
  const { world, app, after } = await start({ Listener: 'required' });
  expect(await after(60_000)).toEqual([false, expect.stringContaining('ruche.update.compare=false')]);
  app.isListening = true;
  expect(await after(1_200)).toEqual([true, undefined]);
  expect(world.manager.statusOf('t1')?.Probes).toBeUndefined();
  Object.assign(app, { isListening: false, probes: 0 });
  expect(await after(60_000)).toEqual([true, undefined]);
  expect(app.probes).toBe(0);
});

test('a container that exposes no port need not listen, unless its service publishes one', async () => {
  const { after } = await start({ Listener: 'if-exposed' });
  expect(await after(0)).toEqual([true, undefined]);
});

test('any status below 500 passes', async () => {
  const { app, after } = await start({ Requests });
  expect(await after(0)).toEqual([
    false,
    expect.stringMatching(/GET a.test\/ .* HTTP status 500.*ruche.probe.readiness/),
  ]);
  app.status = 404;
  expect(await after(1_200)).toEqual([true, undefined]);
});

test('a task becomes ready when the managers remove its check, but never once it is superseded', async () => {
  const { app, assign, after } = await start({ Requests });
  assign({ IsSuperseded: true });
  app.status = 200;
  expect(await after(10_000)).toEqual([false, expect.stringContaining('HTTP status 500')]);
  assign(undefined);
  expect(await after(100)).toEqual([true, undefined]);
});

test('a node that cannot run the check reports that, and then starts the task unchecked', async () => {
  const { app, after } = await start({ Listener: 'required' });
  app.isProberBroken = true;
  expect(await after(7_000)).toEqual([false, 'not ready: no helper']);
  expect(await after(6_000)).toEqual([true, undefined]);
});
