import { expect, test } from 'vitest';
import { memoryCluster } from '../../../test/support/rpc/cluster.ts';
import { waitForDelivery } from '../../../test/support/rpc/sample-methods.ts';
import type { NodeId } from '../../model/index.ts';
import { peerTransport } from './transport.ts';

/** Creates two managers and a worker, and records their transport events as strings. */
function members() {
  const cluster = memoryCluster({ a: 'manager', b: 'manager', w: 'worker' });
  const events: string[] = [];
  const member = (name: string) => {
    const peers = cluster.node(name);
    const transport = peerTransport(peers, (by) => events.push(`${name} is forbidden by ${by}`));
    transport.listen({
      received: (from, message) =>
        events.push(`${name} from ${from}: ${message.length < 20 ? Buffer.from(message) : message.length}`),
      disconnected: (id) => events.push(`${name} lost ${id}`),
    });
    return { peers, transport };
  };
  return { ...cluster, events, member };
}

test('delivers messages in order, including those sent before the connection was open', async () => {
  const { member, events } = members();
  const { transport } = member('a');
  member('b');
  for (const text of ['vote', 'again', 'append']) transport.send('b', 'control', Buffer.from(text));
  await waitForDelivery();
  transport.send('b', 'bulk', new Uint8Array(1024 * 1024));
  transport.send('b', 'control', Buffer.from('heartbeat'));
  await waitForDelivery();
  await waitForDelivery();
  expect(events.slice(0, 3)).toEqual(['b from a: vote', 'b from a: again', 'b from a: append']);
  expect(events.slice(3).sort()).toEqual(['b from a: 1048576', 'b from a: heartbeat']);
});

test('reports a lost connection, and reconnects on the next message', async () => {
  const { member, events, clock } = members();
  const { transport } = member('a');
  const other = member('b');
  transport.send('b', 'control', Buffer.from('one'));
  await waitForDelivery();
  other.peers.disconnect('a' as NodeId, 'a test');
  await waitForDelivery();
  transport.send('b', 'control', Buffer.from('two'));
  await waitForDelivery();
  clock.advance(50);
  await waitForDelivery();
  expect(events).toEqual(['b from a: one', 'a lost b', 'b from a: two']);
});

test('drops messages to unknown nodes and rejects messages from a worker', async () => {
  const { member, events, rejections } = members();
  const { transport } = member('a');
  transport.send('gone', 'control', Buffer.from('x'));
  member('w').transport.send('a', 'control', Buffer.from('x'));
  await waitForDelivery();
  expect(events.filter((line) => line.includes('from'))).toEqual([]);
  expect(events).toContain('w is forbidden by a');
  expect(rejections).toMatchObject([{ nodeId: 'w', method: 'raft.messages', code: 'method-forbidden' }]);
});

test('sends on the connection that it has opened in advance, and ignores an unreachable member', async () => {
  const { member, events } = members();
  const { transport } = member('a');
  const other = member('b');
  for (const to of ['b', 'b', 'gone']) transport.preconnect?.(to);
  await waitForDelivery();
  expect(other.peers.connectionCount).toBe(1);
  transport.send('b', 'control', Buffer.from('vote'));
  await waitForDelivery();
  expect(events).toEqual(['b from a: vote']);
  expect(other.peers.connectionCount).toBe(1);
});
