import { expect, test } from 'vitest';
import { demoDesiredState, demoNetwork } from '../../../test/support/network/plan.ts';
import type { NetworkId } from '../../model/index.ts';
import { flushStaleConnections } from './conntrack.ts';

const remote = [{ addresses: ['10.0.1.4/24', 'fd00::4/64'], node: '192.0.2.2', gateway: ['10.0.1.1/24'] }];

test('flushes connections to removed tasks in the namespaces that load-balance', () => {
  const before = demoDesiredState(demoNetwork({ remote, published: [] }));
  const after = demoDesiredState(demoNetwork({ remote: [], published: [] }));
  const text = ['ipv4 -r 10.0.1.4', 'ipv6 -r fd00::4'].map((what) => `conntrack -D -f ${what} > /dev/null 2>&1 || :\n`);
  expect(flushStaleConnections(before, after)).toEqual(
    ['r-web1', 'r-net-demo'].map((namespace) => ({ program: 'sh', namespace, text: text.join('') })),
  );
});

test('keeps connections of running tasks, of nodes, and of added or removed networks', () => {
  const desired = demoDesiredState(demoNetwork({ remote }));
  const other = demoDesiredState(demoNetwork({ id: 'other' as NetworkId }));
  const withoutNode = demoDesiredState(demoNetwork({ remote: [] }));
  expect(flushStaleConnections(desired, desired)).toEqual([]);
  expect(flushStaleConnections(desired, other)).toEqual([]);
  expect(flushStaleConnections(demoDesiredState(demoNetwork()), withoutNode)).toEqual([]);
});

test('on startup, flushes only flows that were translated to or from the data path port', () => {
  expect(
    flushStaleConnections(undefined, demoDesiredState(demoNetwork({ remote }))).map(({ text }) => text),
  ).toMatchInlineSnapshot(`
    [
      "conntrack -D -f ipv4 -p udp --reply-port-src 4789 --dst-nat > /dev/null 2>&1 || :
    conntrack -D -f ipv4 -p udp --reply-port-dst 4789 --src-nat > /dev/null 2>&1 || :
    ",
    ]
  `);
});
