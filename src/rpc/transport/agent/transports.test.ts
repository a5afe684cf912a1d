// @slow

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { idOf, tlsCluster } from '../../../../test/support/rpc/tls-cluster.ts';
import { testTransport } from '../../../../test/support/rpc/transport-suite.ts';
import { PEER_CLOSED } from '../link.ts';
import { memoryTransport } from './memory-transport.ts';
import { agentTransport, serveAgentStreams } from './stream-transport.ts';
import type { AgentConnection, ManagerConnection } from './transport.ts';

testTransport('memory', async (accept) => ({
  transport: memoryTransport(accept),
  unreachable: memoryTransport(() => {
    throw new Error('no manager is listening');
  }),
  close: async () => undefined,
}));

testTransport('TLS', async (accept) => {
  const { node, listen, clock, close } = await tlsCluster({ m: 'manager', w: 'worker' });
  const manager = node('m');
  await listen('m', manager);
  serveAgentStreams(manager, clock, accept);
  const peers = node('w');
  const to = (name: string) => agentTransport({ peers, clock, random: new SeededRandom(1), manager: () => idOf(name) });
  return { transport: to('m'), unreachable: to('gone'), close };
});

test.each<[string, boolean, (socket: Socket, agent: AgentConnection) => unknown]>([
  ['the end of the socket', true, (socket) => socket.end()],
  ['a reset of the socket', true, (socket) => socket.resetAndDestroy()],
  ['a close with the same words', false, (_socket, agent) => agent.close(PEER_CLOSED)],
])('after %s, the manager knows that the host is alive: %s', async (_name, expected, end) => {
  const { node, listen, clock, ports, close } = await tlsCluster({ m: 'manager', w: 'worker' });
  const manager = node('m');
  const { port } = await listen('m', manager);
  const accepted = Promise.withResolvers<ManagerConnection>();
  serveAgentStreams(manager, clock, accepted.resolve);
  const upstream = connect(port, '127.0.0.1');
  const relay = createServer((client) => {
    client.pipe(upstream).pipe(client);
    client.on('error', () => upstream.destroy());
    upstream.on('error', () => client.destroy()).on('close', () => client.destroy());
  });
  onTestFinished(() => {
    upstream.destroy();
    relay.close();
    return close();
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  ports.set(idOf('m'), (relay.address() as AddressInfo).port);
  const transport = agentTransport({ peers: node('w'), clock, random: new SeededRandom(1), manager: () => idOf('m') });
  const agent = await transport.connect(new AbortController().signal);
  const connection = await accepted.promise;
  connection.onMessage(() => undefined);
  const closed = new Promise((resolve) => connection.onClose((_reason, isHostAlive) => resolve(isHostAlive)));
  end(upstream, agent);
  expect(await closed).toBe(expected);
});
