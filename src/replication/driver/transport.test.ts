import { expect, test } from 'vitest';
import { memoryCluster } from '../../../test/support/rpc/cluster.ts';
import { arrived } from '../../../test/support/rpc/sample-methods.ts';
import type { NodeId } from '../../model/index.ts';
import { peerTransport } from './transport.ts';

/** Two managers and a worker; what each member hears is noted as text. */
function members() {
  const cluster = memoryCluster({ a: 'manager', b: 'manager', w: 'worker' });
  const heard: string[] = [];
  const member = (name: string) => {
    const peers = cluster.node(name);
    const transport = peerTransport(peers, (by) => heard.push(`${name} is no manager for ${by}`));
    transport.listen({
      received: (from, message) =>
        heard.push(`${name} from ${from}: ${message.length < 20 ? Buffer.from(message) : message.length}`),
      disconnected: (id) => heard.push(`${name} lost ${id}`),
    });
    return { peers, transport };
  };
  return { ...cluster, heard, member };
}

test('messages arrive in order, also those that were sent before there was a connection', async () => {
  const { member, heard } = members();
  const { transport } = member('a');
  member('b');
  for (const text of ['vote', 'again', 'append']) transport.send('b', 'control', Buffer.from(text));
  await arrived();
  transport.send('b', 'bulk', new Uint8Array(1024 * 1024));
  transport.send('b', 'control', Buffer.from('heartbeat'));
  await arrived();
  await arrived();
  expect(heard.slice(0, 3)).toEqual(['b from a: vote', 'b from a: again', 'b from a: append']);
  expect(heard.slice(3).sort()).toEqual(['b from a: 1048576', 'b from a: heartbeat']);
});

test('a lost connection is told, and the next message opens another', async () => {
  const { member, heard, clock } = members();
  const { transport } = member('a');
  const other = member('b');
  transport.send('b', 'control', Buffer.from('one'));
  await arrived();
  other.peers.disconnect('a' as NodeId, 'a test');
  await arrived();
  transport.send('b', 'control', Buffer.from('two'));
  await arrived();
  clock.advance(50);
  await arrived();
  expect(heard).toEqual(['b from a: one', 'a lost b', 'b from a: two']);
});

test('what is sent to nobody is lost, and a worker is not heard', async () => {
  const { member, heard, refusals } = members();
  const { transport } = member('a');
  transport.send('gone', 'control', Buffer.from('x'));
  member('w').transport.send('a', 'control', Buffer.from('x'));
  await arrived();
  expect(heard.filter((line) => line.includes('from'))).toEqual([]);
  expect(heard).toContain('w is no manager for a');
  expect(refusals).toMatchObject([{ nodeId: 'w', method: 'raft.messages', code: 'method-forbidden' }]);
});
