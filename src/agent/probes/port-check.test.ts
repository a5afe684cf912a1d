import { expect, test } from 'vitest';
import { AgentWorld, complete, task, template } from '../../../test/support/agent/world.ts';
import {
  isReady,
  type NetworkId,
  type NodeId,
  probeProblem,
  type TaskInNetwork,
  type TaskStatus,
} from '../../model/index.ts';
import type { ProbeRequest, ProbeResult } from '../dependencies.ts';

const attachment = { Network: 'ingress' as NetworkId, Addresses: ['10.0.0.5/24'] };
const READINESS = { 'ruche.probe.readiness': 'http://:9000/' };
const ROUTE = { 'ruche.http.host': 'a.test', 'ruche.http.port': '80', 'ruche.http.path': '/app' };
const SILENCE = { outcome: 'failure', message: 'no response', isSilent: true } as const;

type Request = Omit<NonNullable<TaskInNetwork['Http']>, 'Targets'>;

/** Starts one task, which listens on the ports in `app.open`. Without a request, no port is checked. */
async function start(
  request: Request | undefined,
  open: number[],
  Labels: Record<string, string> = {},
  ServiceLabels = {},
) {
  const app = {
    open,
    isProberBroken: false,
    hosts: ['localhost', 'a.test'],
    respond: (): ProbeResult | Promise<ProbeResult> => SILENCE,
    requests: [] as string[],
  };
  const probe = async ({ target, origin }: ProbeRequest): Promise<ProbeResult> => {
    const { port, protocol } = 'port' in target ? target : expect.unreachable();
    if (app.isProberBroken) return { outcome: 'error', message: 'no helper' };
    if (target.protocol === 'http' && target.path === '/app' && app.open.includes(port)) {
      app.requests.push(`${origin?.Host}${target.path}`);
      return await app.respond();
    }
    if (protocol === 'http' && !app.hosts.includes(origin?.Host ?? 'localhost'))
      return { outcome: 'failure', message: 'HTTP status 400' };
    return app.open.includes(port)
      ? { outcome: 'success', message: 'ok' }
      : { outcome: 'failure', message: `${port} is closed` };
  };
  const world = new AgentWorld({ agent: { prober: { probe, release: () => undefined } } });
  const assigned = { ...task('t1'), NetworksAttachments: [attachment] };
  const ids = { ID: assigned.ID, ServiceID: assigned.ServiceID, NodeID: 'node1' as NodeId };
  const record = { Kind: 'task', ...attachment, ...ids, Interface: 0, Slot: 1, IsServing: false } as const;
  const templates = [{ ...template({ Labels, EnabledLabels: Object.keys(Labels) }), ServiceLabels }];
  let index = 0;
  const route = (next: Request | undefined) => {
    const records = [{ ...record, ...(next && { Http: { ...next, Targets: [] } }) }];
    world.manager.assign({ ...complete(++index, [assigned], templates), records });
  };
  /** Returns whether the task is ready after some time, and its problem. */
  const after = async (ms: number) => {
    await world.advance(ms);
    const status = world.manager.statusOf('t1') as TaskStatus;
    return [isReady(status), probeProblem(status)];
  };
  route(request);
  await world.start();
  await world.advance(5_000);
  return { world, app, route, after };
}

const closed = (port: number) => `the proxy cannot connect: ${port} is closed`;

test('a task is ready only while the port of its route is open', async () => {
  const { app, after } = await start({ Ports: [80] }, []);
  expect(await after(60_000)).toEqual([false, closed(80)]);
  app.open = [80];
  expect(await after(1_200)).toEqual([true, undefined]);
  app.open = [];
  expect(await after(7_000)).toEqual([false, closed(80)]);
});

test('a new version is ready with its first HTTP response of any status, and then needs only an open port', async () => {
  const { app, after } = await start({ Ports: [80], NeedsAllPorts: true }, [80], {}, ROUTE);
  expect(await after(120_000)).toEqual([false, 'the proxy cannot connect: no response']);
  app.respond = () => ({ outcome: 'failure', message: 'HTTP status 500', status: 500 });
  expect(await after(1_200)).toEqual([true, undefined]);
  expect(new Set(app.requests.splice(0))).toEqual(new Set(['a.test/app']));
  expect([await after(60_000), app.requests]).toEqual([[true, undefined], []]);
});

test('a task says that it waits for a slow first response, and gets no second request meanwhile', async () => {
  const { app, after } = await start({ Ports: [80], NeedsAllPorts: true }, [], {}, ROUTE);
  const response = Promise.withResolvers<ProbeResult>();
  Object.assign(app, { open: [80], respond: () => response.promise });
  expect(await after(5_000)).toEqual([false, expect.stringContaining('no HTTP response from port 80 yet')]);
  response.resolve({ outcome: 'success', message: 'HTTP status 200', status: 200 });
  expect([await after(100), app.requests.length]).toEqual([[true, undefined], 1]);
});

test('a restart brings back a server that never responds to the request of its route', async () => {
  const { after } = await start({ Ports: [80] }, [80], {}, ROUTE);
  expect((await after(20_000))[0]).toBe(false);
  expect(await after(10_000)).toEqual([true, undefined]);
});

test('an HTTP probe replaces the first request', async () => {
  const { app, after } = await start({ Ports: [80], NeedsAllPorts: true }, [80, 9000], READINESS, ROUTE);
  expect([await after(1_000), app.requests]).toEqual([[true, undefined], []]);
});

test('a new port applies at once, however often it changes', async () => {
  const { world, route, after } = await start({ Ports: [81] }, [80]);
  for (let round = 0; round < 5; round++) {
    route({ Ports: [80] });
    expect(await after(500)).toEqual([true, undefined]);
    route({ Ports: [81] });
    expect(await after(500)).toEqual([false, closed(81)]);
  }
  route(undefined);
  expect(await after(500)).toEqual([true, undefined]);
  expect(world.count('stop')).toBe(0);
});

test.each([[[]], [[80]], [[80, 81]]])('an upgrade and a restart keep a task ready that listens on %j', async (open) => {
  const { world, route, after } = await start(undefined, open);
  const reported = world.manager.statuses.length;
  route({ Ports: [80, 81], NeedsAllPorts: true });
  await after(60_000);
  await world.restart();
  expect(await after(60_000)).toEqual([true, [closed(80), closed(81), undefined][open.length]]);
  expect(world.manager.statuses.slice(reported).filter(({ status }) => !isReady(status))).toEqual([]);
});

test.each([{}, READINESS])(
  'only a new version waits for a second port that never opens, with the labels %j',
  async (labels) => {
    const restarted = await start({ Ports: [80, 81] }, [80, 9000], labels);
    expect(await restarted.after(35_000)).toEqual([true, closed(81)]);
    const updated = await start({ Ports: [80, 81], NeedsAllPorts: true }, [80, 9000], labels);
    expect(await updated.after(120_000)).toEqual([false, closed(81)]);
  },
);

test('a node that cannot check ports starts the task, and says so', async () => {
  const { app, after } = await start({ Ports: [80] }, []);
  app.isProberBroken = true;
  expect(await after(15_000)).toEqual([true, 'port check cannot run: no helper']);
});

const routedAs = (Host: string): Request => ({ Ports: [9000], ProbeOrigins: [{ Port: 9000, Host, Scheme: 'https' }] });
const REJECTED = [false, 'not ready: HTTP status 400'];

test('a new task must pass its probe with the host name of its route', async () => {
  const { app, after } = await start(routedAs('b.test'), [9000], READINESS);
  expect(await after(60_000)).toEqual(REJECTED);
  app.hosts = ['b.test'];
  expect(await after(2_000)).toEqual([true, undefined]);
});

test.each(['an upgrade', 'a new label'])(
  'after %s, a probe may use its old host name until the new one passes',
  async (change) => {
    const isUpgrade = change === 'an upgrade';
    const { world, app, route, after } = await start(isUpgrade ? undefined : routedAs('a.test'), [9000], READINESS);
    route(routedAs('b.test'));
    await after(5_000);
    if (isUpgrade) await world.restart();
    expect(await after(180_000)).toEqual([true, undefined]);
    expect(world.manager.statusOf('t1')?.Probes?.Readiness?.Message).toContain('previous Host header');
    app.hosts.push('b.test');
    await after(5_000);
    app.hosts.pop();
    expect(await after(10_000)).toEqual(REJECTED);
  },
);
