import { afterEach, beforeEach, expect, test } from 'vitest';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { clusterWithRoot, member } from '../../../../test/support/ca/fixtures.ts';
import { basics } from '../../../../test/support/rpc/cluster.ts';
import { idOf, meansOf, serving, tlsCluster } from '../../../../test/support/rpc/tls-cluster.ts';
import { judgeByRoot } from '../../../node/identity/peer-authorization.ts';
import { agentOutput } from '../../protocol/agent-methods.ts';
import type { AgentMessage, ManagerMessage } from '../../protocol/messages.ts';
import type { Peers } from '../peers/peers.ts';
import { listenTls } from '../tls/listen.ts';
import { tlsNetwork } from '../tls/network.ts';
import { agentTransport, joinTransport, serveAgentStreams } from './stream-transport.ts';
import type { AgentConnection } from './transport.ts';

const { signal } = new AbortController();
const m = idOf('m');

let cluster: Awaited<ReturnType<typeof tlsCluster>>;
let manager: Peers;
/** What managers were asked, and by whom. */
let asked: string[];

beforeEach(async () => {
  cluster = await tlsCluster({ m: 'manager', w: 'worker' });
  asked = [];
  manager = cluster.node('m');
  await cluster.listen('m', manager);
  answer(manager, () => cluster.cluster.Internal.RootCACert);
});
afterEach(() => cluster.close());

/** A manager that trusts this root, and lets everybody join. */
function answer(peers: Peers, root: () => string): void {
  serveAgentStreams(peers, cluster.clock, (connection, { caller }) => {
    connection.onMessage((message) => {
      asked.push(`${caller}: ${message.kind}`);
      const certificates = { certificate: 'pem', rootCertificates: ['pem'] };
      const joined = {
        kind: 'joined',
        nodeId: idOf('new'),
        address: '192.0.2.7',
        ...certificates,
        managers: [],
      } as const;
      if (message.kind === 'askTrust') connection.send({ kind: 'trust', version: 1, rootCertificate: root() });
      else if (message.kind === 'join') connection.send(joined);
      else connection.close('node new is not part of this swarm any more');
    });
  });
}

function joiner(port: number) {
  return joinTransport({
    ...basics(cluster.clock, 1, cluster),
    soon: cluster.soon,
    address: `127.0.0.1:${port}`,
    network: (roots) => tlsNetwork(meansOf({ roots }), cluster.clock),
    judge: judgeByRoot(undefined, cluster.clock),
  });
}

const join: AgentMessage = {
  kind: 'join',
  version: 1,
  token: 't',
  request: 'pem',
  availability: 'active',
  description: {},
};

function ask(connection: AgentConnection, question: AgentMessage): Promise<ManagerMessage | string> {
  return new Promise((resolve) => {
    connection.onMessage(resolve);
    connection.onClose(resolve);
    connection.send(question);
  });
}

test('a machine without a certificate asks for the root, and joins where that is proved', async () => {
  const port = cluster.ports.get(m) ?? 0;
  const first = await joiner(port).connect(signal);
  expect(await ask(first, { kind: 'askTrust', version: 1 })).toMatchObject({
    rootCertificate: cluster.cluster.Internal.RootCACert,
  });
  first.close('enough');
  const connection = await joiner(port).connect(signal);
  expect(await ask(connection, join)).toMatchObject({ kind: 'joined' });
  connection.close('joining is over');
  expect(asked.filter((question) => question === 'stranger: join')).toHaveLength(1);
});

test('whoever stands in the middle and passes the true root on gets no token', async () => {
  const other = await clusterWithRoot(Date.now());
  const posing = await member(other, 'm', 'manager', Date.now());
  const middle = cluster.daemon(posing);
  answer(middle, () => cluster.cluster.Internal.RootCACert);
  const listener = await listenTls({ ...serving(posing, cluster.clock), peers: middle });
  await expect(joiner(listener.port).connect(signal)).rejects.toThrow('the certificate is refused');
  expect(asked).toEqual(['stranger: askTrust']);
  middle.close('the test is over');
  await listener.close();
});

test('whoever names his own root first, and on his own connection the true one, gets no token', async () => {
  const other = await clusterWithRoot(Date.now());
  const posing = await member(other, 'm', 'manager', Date.now());
  const middle = cluster.daemon(posing);
  const named = [other.Internal.RootCACert, cluster.cluster.Internal.RootCACert];
  answer(middle, () => named.shift() ?? '');
  const listener = await listenTls({ ...serving(posing, cluster.clock), peers: middle });
  const connection = await joiner(listener.port).connect(signal);
  expect(await ask(connection, { kind: 'askTrust', version: 1 })).toBe('the manager names two roots');
  middle.close('the test is over');
  await listener.close();
});

test('a node that was removed is told so, and that it came is told to the log', async () => {
  const peers = cluster.node('w');
  cluster.nodes.delete(idOf('w'));
  const transport = agentTransport({ peers, clock: cluster.clock, random: new SeededRandom(1), manager: () => m });
  const connection = await transport.connect(signal);
  expect(await ask(connection, { kind: 'heartbeat', sessionId: 's' })).toContain('not part of this swarm any more');
  expect(cluster.refusals).toMatchObject([{ nodeId: idOf('w'), method: 'agent.session', code: 'peer-removed' }]);
});

test('output is taken only beside a session of the same node', async () => {
  const peers = cluster.node('w');
  const stream = await peers.open(m, agentOutput, { link: 'another' });
  await expect(stream.receive()).rejects.toThrow('the session has ended');
});

test('a connection tells what waits to leave, and how much has come', async () => {
  const connection = await joiner(cluster.ports.get(m) ?? 0).connect(signal);
  const answered = ask(connection, join);
  expect(connection.backlog?.()).toBeDefined();
  await answered;
  expect(connection.backlog?.()).toBeUndefined();
  expect(connection.arrivedBytes?.()).toBeGreaterThan(0);
  connection.close('the test is over');
});
