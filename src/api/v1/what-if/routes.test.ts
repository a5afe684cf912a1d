import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { startApi } from '../../../../test/conformance/harness/start-api.ts';
import { type AccessApi, startAccessApi } from '../../../../test/support/access.ts';
import { gateOnly } from '../../../../test/support/skip.ts';
import { cluster, initialMetadata, put, write } from '../../../../test/support/store/fixtures.ts';
import { resilienceSchema, whatIfSchema } from '../../../contract/index.ts';
import { cloneId, findViolation, WRITABLE_FILES_LABEL } from '../../../model/index.ts';
import type { Change } from '../../../store/index.ts';

async function serve(nodes: number, replicas: number, spec = {}, changes: Change[] = []) {
  const tasks = Array.from({ length: replicas }, (_, index) => ({
    slot: index + 1,
    node: `node${1 + (index % nodes)}`,
    state: 'running' as const,
  }));
  const store = cluster({ nodes, service: { name: 'web', replicas, spec }, tasks, storeTime: Date.now() });
  if (changes.length > 0) write(store, changes);
  const api = await startApi(store);
  onTestFinished(api.stop);
  return (path: string) => api.request('GET', `/ruche/v1/${path}`);
}

const placed = (Placement: object) => ({ TaskTemplate: { ContainerSpec: { Image: 'web' }, Placement } });

test('lists the node that a service is pinned to as a single point of failure', async () => {
  const get = await serve(3, 1, placed({ Constraints: ['node.id==node1'] }));
  const { body } = await get('resilience');
  expect(findViolation(resilienceSchema, body)).toBeUndefined();
  expect(body).toMatchObject({ Survives: false, NodesTried: 3, Nodes: [{ ID: 'node1', Risks: [{ Kind: 'down' }] }] });
});

test("does not call a clone's node a single point of failure", async () => {
  const Name = 'shop--clone-0a1b2c';
  const clone = put('clone', {
    ...initialMetadata,
    Internal: { Revision: 0 },
    ID: cloneId(Name),
    Spec: { Name, Stack: 'shop', Purpose: 'exec' },
    Status: { State: 'open', Stage: 0, StartedAt: 0, Snapshots: [], Notes: [], Results: [] },
  });
  const Labels = { 'com.docker.stack.namespace': Name };
  const get = await serve(3, 1, { ...placed({ Constraints: ['node.id==node1'] }), Labels }, [clone]);
  expect((await get('resilience')).body).toMatchObject({ Survives: true, Nodes: [] });
  expect((await get('what-if?lose=node1')).body).toMatchObject({ Survives: true, Services: [], Risks: [] });
});

test('reports missing replicas without calling them an outage', async () => {
  const get = await serve(3, 3, placed({ MaxReplicas: 1 }));
  const { body } = await get('what-if?lose=node2');
  expect(findViolation(whatIfSchema, body)).toBeUndefined();
  expect(body).toMatchObject({
    Survives: true,
    Services: [{ Name: 'web', Before: 3, After: 2, Unplaced: 1 }],
    Risks: [{ Kind: 'unplaced', Critical: false }],
  });
});

test('names the services that do not run yet', async () => {
  const api = await startApi(cluster({ nodes: 2, service: { name: 'web', replicas: 1 }, storeTime: Date.now() }));
  onTestFinished(api.stop);
  for (const path of ['resilience', 'what-if?lose=node1'])
    expect((await api.request('GET', `/ruche/v1/${path}`)).body.Unconverged).toEqual(['web']);
});

test('combines a drain with scaling', async () => {
  const get = await serve(2, 2);
  expect((await get('what-if?drain=node1&scale=web=5')).body.Services).toMatchObject([
    { Before: 2, After: 5, Moved: 1, Started: 3, Destinations: [{ ID: 'node2', Tasks: 4 }] },
  ]);
  expect((await get('nodes/node1/drain-preview')).body).toMatchObject([{ Tasks: 1, Outcome: 'moves' }]);
});

test('the preview of a drain names the single files whose writes would be lost', async () => {
  const Labels = { [WRITABLE_FILES_LABEL]: '/app/settings.json' };
  const get = await serve(2, 2, { TaskTemplate: { ContainerSpec: { Image: 'web', Labels } } });
  expect((await get('nodes/node1/drain-preview')).body).toMatchObject([
    { Outcome: 'moves-without-data', Reason: expect.stringContaining('written to /app/settings.json') },
  ]);
});

test('scales an autoscaled service within its bounds', async () => {
  const get = await serve(2, 2, {
    Labels: { 'ruche.autoscale.max': '6', 'ruche.autoscale.cpu': '50' },
    TaskTemplate: { ContainerSpec: { Image: 'web' }, Resources: { Limits: { NanoCPUs: 1e9 } } },
  });
  expect((await get('what-if?scale=web=5')).body.Services).toMatchObject([{ Before: 2, After: 5, Started: 3 }]);
  expect(await get('what-if?scale=web=7')).toMatchObject({
    status: 400,
    body: { message: expect.stringContaining('bounds of 1 to 6') },
  });
});

test('answers a scenario while others wait for the loss of each node to be tried', gateOnly, async () => {
  const get = await serve(150, 300);
  const finished: string[] = [];
  const paths = ['resilience', 'resilience', 'nodes/node1/drain-preview'];
  await Promise.all(paths.map((path) => get(path).then(() => finished.push(path))));
  expect(finished[0]).toBe('nodes/node1/drain-preview');
});

test.each([
  ['', 400, 'the scenario is empty'],
  ['lose=missing', 404, 'not found'],
  ['lose-label=zone', 400, 'is not a node label'],
  ['lose-label=zone=x', 400, 'no node has the label'],
  ['scale=web=-1', 400, 'is not a replica count'],
  ['scale=web=3&scale=web=5', 400, 'more than one replica count for web'],
  ['scale=web=20000', 400, 'at most 10000 replicas'],
])('rejects the scenario %j', async (query, status, message) => {
  const get = await serve(1, 1);
  expect(await get(`what-if?${query}`)).toMatchObject({ status, body: { message: expect.stringContaining(message) } });
});

describe('an operator of one stack', () => {
  let api: AccessApi;
  beforeAll(async () => {
    api = await startAccessApi();
  });
  afterAll(() => api.stop());

  test('learns nothing of the services of another', async () => {
    const operator = await api.user('olivia', { Role: 'operator', Stack: 'shop' });
    const [{ ID }] = await api.root('GET', '/nodes');
    const blog = (await api.root('GET', '/services/blog_web')).ID;
    for (const path of [`what-if?drain=${ID}`, `what-if?lose=${ID}`, 'resilience', `nodes/${ID}/drain-preview`]) {
      expect(JSON.stringify(await api.root('GET', `/ruche/v1/${path}`))).toContain(blog);
      const { status, raw } = await api.send(operator, 'GET', `/ruche/v1/${path}`);
      expect(status).toBe(200);
      expect(raw).not.toContain(blog);
      expect(raw).not.toContain('blog');
    }
    expect(await api.send(operator, 'GET', '/ruche/v1/what-if?scale=blog_web=2')).toMatchObject({ status: 404 });
  });
});
