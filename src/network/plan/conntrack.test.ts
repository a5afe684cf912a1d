import { expect, test } from 'vitest';
import { demoDesiredState, demoNetwork } from '../../../test/support/network/plan.ts';
import type { NetworkId } from '../../model/index.ts';
import { flushStaleConnections } from './conntrack.ts';

const remoteTask = { addresses: ['10.0.1.4/24', 'fd00::4/64'], node: '192.0.2.2', gateway: ['10.0.1.1/24'] };
const remote = [remoteTask];

test('flushes connections to a removed task in the sandbox only', () => {
  const before = demoDesiredState(demoNetwork({ remote: [{ ...remoteTask, addresses: ['10.0.1.4/24'] }] }));
  expect(flushStaleConnections(before, demoDesiredState(demoNetwork({ remote: [] })))).toEqual([
    { program: 'conntrack', namespace: 'r-net-demo', text: '-D -f ipv4 -r 10.0.1.4\n' },
  ]);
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
