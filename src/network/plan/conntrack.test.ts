import { expect, test } from 'vitest';
import { demoNetwork, knownNetworks } from '../../../test/support/network/plan.ts';
import type { NetworkId } from '../../model/index.ts';
import { endedConnections } from './conntrack.ts';

const remote = [{ addresses: ['10.0.1.4/24', 'fd00::4/64'], node: '192.0.2.2', gateway: ['10.0.1.1/24'] }];

test('connections to tasks that have ended are forgotten where balancers made them', () => {
  const before = knownNetworks(demoNetwork({ remote, published: [] }));
  const after = knownNetworks(demoNetwork({ remote: [], published: [] }));
  const text = ['ipv4 -r 10.0.1.4', 'ipv6 -r fd00::4'].map((what) => `conntrack -D -f ${what} > /dev/null 2>&1 || :\n`);
  expect(endedConnections(before, after)).toEqual(
    ['r-web1', 'r-net-demo'].map((namespace) => ({ program: 'sh', namespace, text: text.join('') })),
  );
});

test('those of tasks that live, of nodes, and of networks that are new or gone are left alone', () => {
  const known = knownNetworks(demoNetwork({ remote }));
  const other = knownNetworks(demoNetwork({ id: 'other' as NetworkId }));
  const withoutNode = knownNetworks(demoNetwork({ remote: [] }));
  expect(endedConnections(known, known)).toEqual([]);
  expect(endedConnections(known, other)).toEqual([]);
  expect(endedConnections(knownNetworks(demoNetwork()), withoutNode)).toEqual([]);
});

test('at the beginning those alone end that were translated to or from the port of networks', () => {
  expect(
    endedConnections(undefined, knownNetworks(demoNetwork({ remote }))).map(({ text }) => text),
  ).toMatchInlineSnapshot(`
    [
      "conntrack -D -f ipv4 -p udp --reply-port-src 4789 --dst-nat > /dev/null 2>&1 || :
    conntrack -D -f ipv4 -p udp --reply-port-dst 4789 --src-nat > /dev/null 2>&1 || :
    ",
    ]
  `);
});
