import { expect, test } from 'vitest';
import { cluster, put, write } from '../../test/support/store/fixtures.ts';
import type { FloatingReport } from '../model/index.ts';
import { floatingAddressStatus } from './floating-address.ts';

const Address = '192.0.2.100';

/** Returns the status of a cluster with one node for each report. */
function statusOf(...reports: ReadonlyArray<Partial<FloatingReport> & { readonly isDown?: true }>) {
  const store = cluster({ nodes: reports.length });
  const swarm = store.cluster() ?? expect.unreachable();
  const Labels = { 'ruche.ingress.enabled': 'true', 'ruche.ingress.floating-address': Address };
  const nodes = Array.from(store.list('node'), (node, index) => {
    const { isDown, ...report } = reports[index] ?? {};
    const Internal = { Proxy: { Ports: [80, 443], Floating: { Address, IsHeld: false, ...report } } };
    return put('node', {
      ...node,
      Status: { ...node.Status, State: isDown ? 'down' : 'ready' },
      Description: { Hostname: node.ID, Internal },
    });
  });
  write(store, [put('cluster', { ...swarm, Spec: { ...swarm.Spec, Labels } }), ...nodes]);
  return floatingAddressStatus(store);
}

test('does not count the last report of a node that is down as a second holder', () => {
  expect(statusOf({ IsHeld: true, isDown: true }, { IsHeld: true })).toEqual({
    Address,
    Holders: ['node2'],
    Problems: [],
  });
});

test.for([
  [{}, {}, 'no node holds'],
  [{ IsHeld: true, Address: '192.0.2.99' }, {}, 'no node holds'],
  [{ IsHeld: true, isDown: true }, {}, 'it may still be on node1'],
  [{ IsHeld: true }, { IsHeld: true }, 'allow VRRP'],
  [{ IsHeld: true }, { Problem: 'keepalived is not installed' }, 'on node2: keepalived is not installed'],
] as const)('reports %j and %j as "%s"', ([first, second, problem]) => {
  expect(statusOf(first, second)?.Problems).toEqual([expect.stringContaining(problem)]);
});
