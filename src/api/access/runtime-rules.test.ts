import { afterEach, beforeEach, expect, test } from 'vitest';
import { type AccessApi, stackService, startAccessApi } from '../../../test/support/access.ts';
import { commit } from '../manager/manager-access.ts';

let api: AccessApi;
beforeEach(async () => {
  api = await startAccessApi();
});
afterEach(() => api.stop());

async function installRunc(Version: string): Promise<void> {
  await commit(api.swarm, new AbortController().signal, 'the node', (view) => {
    const [node = expect.unreachable()] = view.list('node');
    const Internal = { ...node.Description?.Internal, Runc: { Version, Engine: 'embedded' as const } };
    const object = { ...node, Description: { ...node.Description, Internal } };
    return { preconditions: [], changes: [{ kind: 'put', table: 'node', object }] };
  });
}

test('with an old runc, an operator can scale and restart, but run nothing new until an administrator allows it', async () => {
  const operator = await api.user('olga', { Role: 'operator', Stack: 'shop' });
  const update = async (change: (spec: typeof Spec) => object) => {
    const { Version, Spec: current } = await api.root('GET', '/services/shop_web');
    return (await api.send(operator, 'POST', `/services/shop_web/update?version=${Version.Index}`, change(current)))
      .status;
  };
  const { Spec } = await api.root('GET', '/services/shop_web');
  const deployment = { Services: [{ Spec: stackService('shop_web') }] };
  const statusesOfNewCode = async (name: string) => [
    (await api.send(operator, 'POST', '/services/create', stackService(name))).status,
    (await api.send(operator, 'POST', '/ruche/v1/stacks/shop/deploy?dry-run=true', deployment)).status,
    await update((spec) => ({ ...spec, TaskTemplate: stackService('shop_web', { Args: [name] }).TaskTemplate })),
  ];

  await installRunc('1.4.3');
  expect(await statusesOfNewCode('shop_a')).toEqual([201, 200, 200]);
  await installRunc('1.1.5');
  expect(await statusesOfNewCode('shop_b')).toEqual([403, 403, 403]);
  expect(await update((spec) => ({ ...spec, Mode: { Replicated: { Replicas: 2 } } }))).toBe(200);
  expect(await update((spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: 1 } }))).toBe(200);

  const swarm = await api.root('GET', '/swarm');
  const Labels = { 'ruche.limits.old-runc': 'allow' };
  await api.root('POST', `/swarm/update?version=${swarm.Version.Index}`, { ...swarm.Spec, Labels });
  expect(await statusesOfNewCode('shop_c')).toEqual([201, 200, 200]);
});
