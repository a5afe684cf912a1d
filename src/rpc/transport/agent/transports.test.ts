import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { idOf, tlsCluster } from '../../../../test/support/rpc/tls-cluster.ts';
import { testTransport } from '../../../../test/support/rpc/transport-suite.ts';
import { memoryTransport } from './memory-transport.ts';
import { agentTransport, serveAgentStreams } from './stream-transport.ts';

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
