import { afterEach, beforeEach, expect, test } from 'vitest';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { clusterWithRoot, member } from '../../../../test/support/ca/fixtures.ts';
import { basePeersOptions, memoryCluster } from '../../../../test/support/rpc/cluster.ts';
import { a, byteStream, bytesOf, w, waitForDelivery } from '../../../../test/support/rpc/sample-methods.ts';
import { idOf, listenOptionsFor, tlsCluster, tlsCredentialsOf } from '../../../../test/support/rpc/tls-cluster.ts';
import { rootAuthorizer } from '../../../node/identity/peer-authorization.ts';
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
/** The requests that managers received, with their callers. */
let requests: string[];

beforeEach(async () => {
  cluster = await tlsCluster({ m: 'manager', w: 'worker' });
  requests = [];
  manager = cluster.node('m');
  await cluster.listen('m', manager);
  serveJoins(manager, () => cluster.cluster.Internal.RootCACert);
});
afterEach(() => cluster.close());

/** Serves as a manager that reports this root and accepts every join request. */
function serveJoins(peers: Peers, root: () => string): void {
  serveAgentStreams(peers, cluster.clock, (connection, { caller }) => {
    connection.onMessage((message) => {
      requests.push(`${caller}: ${message.kind}`);
      const certificates = { certificate: 'pem', rootCertificates: ['pem'] };
      const joined = {
        kind: 'joined',
        nodeId: idOf('new'),
        address: '192.0.2.7',
        ...certificates,
        managers: [],
      } as const;
      if (message.kind === 'trustRequest') connection.send({ kind: 'trust', version: 1, rootCertificate: root() });
      else if (message.kind === 'join') connection.send(joined);
      else connection.close('node new is no longer part of this swarm');
    });
  });
}

function joiner(port: number) {
  return joinTransport({
    ...basePeersOptions(cluster.clock, 1, cluster),
    soon: cluster.soon,
    address: `127.0.0.1:${port}`,
    network: (roots) => tlsNetwork(tlsCredentialsOf({ roots }), cluster.clock),
    authorize: rootAuthorizer(undefined, cluster.clock),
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

function sendRequest(connection: AgentConnection, request: AgentMessage): Promise<ManagerMessage | string> {
  return new Promise((resolve) => {
    connection.onMessage(resolve);
    connection.onClose(resolve);
    connection.send(request);
  });
}

test('a host without a certificate fetches the root and joins a manager that is verified against it', async () => {
  const port = cluster.ports.get(m) ?? 0;
  const first = await joiner(port).connect(signal);
  expect(await sendRequest(first, { kind: 'trustRequest', version: 1 })).toMatchObject({
    rootCertificate: cluster.cluster.Internal.RootCACert,
  });
  first.close('enough');
  const connection = await joiner(port).connect(signal);
  expect(await sendRequest(connection, join)).toMatchObject({ kind: 'joined' });
  connection.close('the join request is finished');
  expect(requests.filter((request) => request === 'anonymous: join')).toHaveLength(1);
});

test('a man in the middle that relays the real root does not get the token', async () => {
  const other = await clusterWithRoot(Date.now());
  const impostor = await member(other, 'm', 'manager', Date.now());
  const attacker = cluster.daemon(impostor);
  serveJoins(attacker, () => cluster.cluster.Internal.RootCACert);
  const listener = await listenTls({ ...listenOptionsFor(impostor, cluster.clock), peers: attacker });
  await expect(joiner(listener.port).connect(signal)).rejects.toThrow('certificate rejected');
  expect(requests).toEqual(['anonymous: trustRequest']);
  attacker.close('the test is over');
  await listener.close();
});

test('a man in the middle that sends its own root first and the real root later does not get the token', async () => {
  const other = await clusterWithRoot(Date.now());
  const impostor = await member(other, 'm', 'manager', Date.now());
  const attacker = cluster.daemon(impostor);
  const roots = [other.Internal.RootCACert, cluster.cluster.Internal.RootCACert];
  serveJoins(attacker, () => roots.shift() ?? '');
  const listener = await listenTls({ ...listenOptionsFor(impostor, cluster.clock), peers: attacker });
  const connection = await joiner(listener.port).connect(signal);
  expect(await sendRequest(connection, { kind: 'trustRequest', version: 1 })).toBe(
    'the manager sent two different root certificates',
  );
  attacker.close('the test is over');
  await listener.close();
});

test('a removed node is notified of its removal, and its attempt is logged', async () => {
  const peers = cluster.node('w');
  cluster.nodes.delete(idOf('w'));
  const transport = agentTransport({ peers, clock: cluster.clock, random: new SeededRandom(1), manager: () => m });
  const connection = await transport.connect(signal);
  expect(await sendRequest(connection, { kind: 'heartbeat', sessionId: 's' })).toContain(
    'no longer part of this swarm',
  );
  expect(cluster.rejections).toMatchObject([{ nodeId: idOf('w'), method: 'agent.session', code: 'peer-removed' }]);
});

test('accepts a log stream only for an existing session of the same node', async () => {
  const peers = cluster.node('w');
  const stream = await peers.open(m, agentOutput, { link: 'another' });
  await expect(stream.receive()).rejects.toThrow('the session has ended');
});

test('a connection reports its send backlog and received bytes', async () => {
  const connection = await joiner(cluster.ports.get(m) ?? 0).connect(signal);
  const response = sendRequest(connection, join);
  expect(connection.backlog?.()).toBeDefined();
  await response;
  expect(connection.backlog?.()).toBeUndefined();
  expect(connection.receivedBytes?.()).toBeGreaterThan(0);
  connection.close('the test is over');
});

test('an agent closes the connection that its session has left, but not a transfer with that manager', async () => {
  const { node, clock } = memoryCluster({ a: 'manager', w: 'worker' });
  const [server, peers] = [node('a'), node('w')];
  const connectionsAfter = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      clock.advance(1_000);
      await waitForDelivery();
    }
    return server.connectionCount;
  };
  const transfer = { ...byteStream, channel: 'bulk' } as const;
  peers.handleStream(transfer, async (stream) => {
    for await (const message of stream) await stream.send(message);
  });
  serveAgentStreams(server, clock, (connection) => connection.onMessage(() => undefined));
  const session = await agentTransport({ peers, clock, random: new SeededRandom(1), manager: () => a }).connect(signal);
  await waitForDelivery();
  const stream = await server.open(w, transfer, bytesOf('x'));
  expect(await connectionsAfter(30)).toBe(2);

  session.close('the session has moved');
  // A node that waits for admission returns within this time.
  expect(await connectionsAfter(10)).toBe(2);
  expect(await connectionsAfter(20)).toBe(1);
  await stream.send(bytesOf('data'));
  expect(await stream.receive()).toHaveLength(4);
});
