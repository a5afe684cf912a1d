import { expect, test } from 'vitest';
import { AgentWorld, complete, task, template } from '../../../test/support/agent/world.ts';
import {
  BRIEF_LISTENER_WAIT_MS,
  isReady,
  probeProblem,
  REDIRECT_LOOP_STATUS,
  type ReleaseCheck,
  type TaskStatus,
} from '../../model/index.ts';
import type { ProbeRequest, ProbeResult } from '../dependencies.ts';

const Requests = [{ Port: 80, Host: 'a.test', Scheme: 'https', Path: '/', Status: 200 }] as const;

/** Starts one task, which does not listen yet, and responds with status 500. */
async function start(initial: ReleaseCheck, isDatabase = false) {
  const app = { ports: [] as number[], status: 500, isProberBroken: false, probes: 0 };
  const probe = async ({ target }: ProbeRequest): Promise<ProbeResult> => {
    app.probes++;
    if (app.isProberBroken) return { outcome: 'error', message: 'no helper' };
    const { status, ports } = app;
    if (target.protocol === 'listener')
      return { outcome: ports.length > 0 ? 'success' : 'failure', message: 'no port', ports };
    return { outcome: status < 400 ? 'success' : 'failure', message: `HTTP status ${status}`, status };
  };
  const world = new AgentWorld({
    behave: () => ({ isDatabase }),
    agent: { prober: { probe, release: () => undefined } },
  });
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

test('a task is not ready until it listens on its published ports, and is not probed afterward', async () => {
  const { world, app, after } = await start({ Ports: [80, 443] });
  app.ports = [443, 8080];
  expect(await after(60_000)).toEqual([false, expect.stringContaining('does not listen on port 80 ')]);
  app.ports = [80, 443];
  expect(await after(1_200)).toEqual([true, undefined]);
  expect(world.manager.statusOf('t1')?.Probes).toBeUndefined();
  Object.assign(app, { ports: [], probes: 0 });
  expect(await after(60_000)).toEqual([true, undefined]);
  expect(app.probes).toBe(0);
});

test('a container that exposes no port need not listen, unless its service publishes one', async () => {
  const { after } = await start({ Listener: 'if-exposed' });
  expect(await after(0)).toEqual([true, undefined]);
});

test.each([
  ['as soon as it listens', [5432], 1_200],
  ['after a while if it never listens', [], BRIEF_LISTENER_WAIT_MS],
])('a server with a new command is ready %s', async (_name, ports, waitMs) => {
  const { app, after } = await start({ Listener: 'briefly' }, true);
  expect((await after(0))[0]).toBe(false);
  app.ports = ports;
  expect(await after(waitMs)).toEqual([true, undefined]);
});

test.each([
  [200, 500, 'ruche.update.deadline'],
  [200, 403, '--accept-status 403'],
  [302, 404, '--accept-status 404'],
  [200, REDIRECT_LOOP_STATUS, 'redirects in a loop'],
  [404, 500, 'HTTP status 500'],
  [404, 403, undefined],
  [200, 302, undefined],
  [200, 401, undefined],
  [200, 410, undefined],
])('after status %i, status %i has the problem %s if 410 is accepted', async (Status, status, problem) => {
  const { app, after } = await start({ Requests: [{ ...Requests[0], Status }], AcceptedStatus: 410 });
  app.status = status;
  expect(await after(1_200)).toEqual([problem === undefined, problem && expect.stringContaining(problem)]);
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
  const { app, after } = await start({ Ports: [80, 443] });
  app.isProberBroken = true;
  expect(await after(7_000)).toEqual([false, 'not ready: no helper']);
  expect(await after(6_000)).toEqual([true, undefined]);
});
