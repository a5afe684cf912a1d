import { expect, test } from 'vitest';
import { demoNetwork, knownNetworks } from '../../../test/support/network/plan.ts';
import { differences } from './diff.ts';
import { handedLink, rulesFor } from './engine-link.ts';
import { MACHINE } from './names.ts';
import { planNode } from './plan.ts';

const known = knownNetworks(demoNetwork());

test('the link of a task is made with its end beside the engine, and leads where it is planned to', () => {
  const { stages, ...rest } = handedLink(known, '10.0.1.3', 'rd1') ?? {};
  expect(rest).toEqual({ gateway: '10.0.1.2', routes: [] });
  expect(stages?.flat().map(({ namespace = 'machine', text }) => `${namespace}: ${text}`)).toMatchInlineSnapshot(`
    [
      "r-net-demo: ip link delete tweb1 2> /dev/null || true
    ",
      "machine: link add tweb1 netns r-net-demo mtu 1450 type veth peer name rd1
    link set dev rd1 mtu 1450 address 02:42:0a:00:01:03
    ",
      "r-net-demo: link set dev tweb1 mtu 1450 master br0 up
    ",
    ]
  `);
  expect(handedLink(known, '10.0.1.4', 'rd1')).toBeUndefined();
});

test('who has no way out is led to names alone', () => {
  const [task] = demoNetwork().tasks;
  const inner = demoNetwork({
    isInternal: true,
    tasks: task ? [{ ...task, isWayOut: false, isWayToNames: true }] : [],
  });
  const { gateway, routes } = handedLink(knownNetworks(inner), '10.0.1.3', 'rd1') ?? {};
  expect([gateway, routes]).toEqual([undefined, [{ to: '169.254.255.53/32', via: '10.0.1.2' }]]);
});

test('the rules of a container lead to the services of the networks that it is on', () => {
  expect(rulesFor(known, ['10.0.1.3'])).toContain('elements = { 10.0.1.9 : goto to_demo_web_4 }');
  expect(rulesFor(known, [])).not.toContain('10.0.1.9');
});

test('a link whose other end an engine has not put into its place yet is left alone', () => {
  const plan = planNode(known);
  const there = new Map([...plan].filter(([name]) => name !== 'r-web1'));
  const isSandbox = (name: string) => name.startsWith('r-net-');
  expect(differences(plan, there, isSandbox)).toEqual([]);
  const without = new Map([
    ...there,
    ['r-net-demo', (there.get('r-net-demo') ?? []).filter((item) => !('peer' in item) || item.name === 'gw')],
  ]);
  expect(differences(plan, without, isSandbox)).toEqual([]);
  expect(there.has(MACHINE)).toBe(true);
});
