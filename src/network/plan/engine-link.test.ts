import { expect, test } from 'vitest';
import { batchLines } from '../../../test/support/network/batches.ts';
import { demoDesiredState, demoNetwork } from '../../../test/support/network/plan.ts';
import { diffPlan } from './diff.ts';
import { engineLink } from './engine-link.ts';
import { HOST_NAMESPACE } from './names.ts';
import { planNode } from './plan.ts';

const desired = demoDesiredState(demoNetwork());
const dnsRoutes = ['169.254.255.53/32', '127.0.0.11/32'].map((to) => ({ to, via: '10.0.1.2' }));

test("creates a task's link with its end in the host namespace and returns the planned routes", () => {
  const { creation, removal, ...rest } = engineLink(desired, '10.0.1.3', 'rd1') ?? {};
  expect(rest).toEqual({ gateway: '10.0.1.2', routes: dnsRoutes });
  expect(creation).toMatchObject([
    { namespace: 'r-net-demo', requests: [{ kind: { peer: { namespace: HOST_NAMESPACE } } }] },
  ]);
  expect(creation?.flatMap(batchLines)).toEqual([
    'link add tweb1 mtu 1450 master br0 up type veth peer name rd1 mtu 1450 address 02:42:0a:00:01:03',
  ]);
  expect(removal).toMatchObject([{ namespace: 'r-net-demo', isDeletion: true }]);
  expect(removal?.flatMap(batchLines)).toEqual(['link delete tweb1']);
  expect(engineLink(desired, '10.0.1.4', 'rd1')).toBeUndefined();
});

test('gives a task without a default route only routes to the DNS server', () => {
  const [task] = demoNetwork().tasks;
  const internal = demoNetwork({
    isInternal: true,
    tasks: task ? [{ ...task, hasDefaultRoute: false, hasDnsRoute: true }] : [],
  });
  const { gateway, routes } = engineLink(demoDesiredState(internal), '10.0.1.3', 'rd1') ?? {};
  expect([gateway, routes]).toEqual([undefined, dnsRoutes]);
});

test("keeps the engine's resolver reachable for a task that needs it", () => {
  const tasks = demoNetwork().tasks.map((task) => ({ ...task, needsEngineResolver: true as const }));
  expect(engineLink(demoDesiredState(demoNetwork({ tasks })), '10.0.1.3', 'rd1')?.routes).toEqual([dnsRoutes[0]]);
});

test('leaves a link alone until the engine has moved its peer into the container', () => {
  const plan = planNode(desired);
  const state = new Map([...plan].filter(([name]) => name !== 'r-web1'));
  const isSandbox = (name: string) => name.startsWith('r-net-');
  expect(diffPlan(plan, state, isSandbox)).toEqual([]);
  const without = new Map([
    ...state,
    ['r-net-demo', (state.get('r-net-demo') ?? []).filter((item) => !('peer' in item) || item.name === 'gw')],
  ]);
  expect(diffPlan(plan, without, isSandbox)).toEqual([]);
  expect(state.has(HOST_NAMESPACE)).toBe(true);
});
