import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { startApi } from '../../../../test/conformance/harness/start-api.ts';
import { type AccessApi, startAccessApi } from '../../../../test/support/access.ts';
import { cluster } from '../../../../test/support/store/fixtures.ts';
import { rebalanceListSchema, rebalancePlanSchema } from '../../../contract/index.ts';
import { findViolation } from '../../../model/index.ts';

/** Serves a cluster of two nodes in which both tasks of `web` are on the first. */
async function serve() {
  const tasks = [1, 2].map((slot) => ({ slot, node: 'node1', state: 'running' as const }));
  const api = await startApi(
    cluster({ nodes: 2, service: { name: 'web', replicas: 2 }, tasks, storeTime: Date.now() }),
  );
  onTestFinished(api.stop);
  const plan = async () => (await api.request('GET', '/ruche/v1/rebalance/plan')).body;
  const [{ Task, To }] = (await plan()).Services[0].Moves;
  const post = (path: string, body = {}) => api.request('POST', `/ruche/v1/services/web/${path}`, body);
  return { api, plan, post, move: { Task, To } };
}

test('plans, starts, lists and cancels a rebalancing', async () => {
  const { api, plan, post, move } = await serve();
  expect(findViolation(rebalancePlanSchema, await plan())).toBeUndefined();
  expect(await plan()).toMatchObject({ Services: [{ Name: 'web', Moves: [{ Slot: 2, To: 'node2' }] }], Skipped: [] });
  expect(await post('rebalance', { Moves: [move] })).toMatchObject({ status: 200, body: { State: 'moving' } });
  expect(await plan()).toMatchObject({ Services: [], Skipped: [{ Reason: 'it is being rebalanced' }] });
  expect(await post('rebalance', { Moves: [move] })).toMatchObject({ status: 409 });
  expect(await post('rebalance/cancel')).toMatchObject({ status: 200, body: { State: 'canceled' } });
  expect(await post('rebalance/cancel')).toMatchObject({ status: 409 });
  const { body } = await api.request('GET', '/ruche/v1/rebalance');
  expect(findViolation(rebalanceListSchema, body)).toBeUndefined();
  expect(body).toMatchObject([{ ServiceName: 'web', State: 'canceled', Planned: 1, Moved: 0 }]);
});

test('rejects moves that are malformed or do not match the cluster', async () => {
  const { post, move } = await serve();
  for (const Moves of [[], [{ ...move, Replacement: move.Task }], [{ Task: move.Task }]])
    expect(await post('rebalance', { Moves })).toMatchObject({ status: 400 });
  for (const Moves of [[move, move], [{ ...move, To: 'missing' }], [{ ...move, Task: 'missing' }]])
    expect(await post('rebalance', { Moves })).toMatchObject({ status: 409 });
});

describe('users', () => {
  let api: AccessApi;
  beforeAll(async () => {
    api = await startAccessApi();
  });
  afterAll(() => api.stop());

  test("can neither see nor move another stack's services, and viewers can move none", async () => {
    const operator = await api.user('olivia', { Role: 'operator', Stack: 'shop' });
    const viewer = await api.user('victor', { Role: 'viewer' });
    expect((await api.send(operator, 'GET', '/ruche/v1/rebalance/plan')).raw).not.toContain('blog');
    expect(await api.send(operator, 'GET', '/ruche/v1/rebalance/plan?service=blog_web')).toMatchObject({ status: 404 });
    for (const path of ['rebalance', 'rebalance/cancel']) {
      expect(await api.send(operator, 'POST', `/ruche/v1/services/blog_web/${path}`, {})).toMatchObject({
        status: 404,
      });
      expect(await api.send(viewer, 'POST', `/ruche/v1/services/blog_web/${path}`, {})).toMatchObject({ status: 403 });
    }
  });
});
