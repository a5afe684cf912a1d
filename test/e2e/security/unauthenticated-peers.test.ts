import { once } from 'node:events';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { issueNodeCertificate, type KeyedCertificate } from '../../../src/ca/index.ts';
import type { ClusterId, NodeId, NodeRole } from '../../../src/model/index.ts';
import {
  certificateRenew,
  clusterMethods,
  listenTls,
  nothing,
  type Peers,
  type StreamMethod,
} from '../../../src/rpc/index.ts';
import { agentSession } from '../../../src/rpc/protocol/agent-methods.ts';
import { serveAgentStreams } from '../../../src/rpc/transport/agent/stream-transport.ts';
import { clusterWithRoot, DAY, foreignRoot, member } from '../../support/ca/fixtures.ts';
import { Daemon } from '../../support/daemon.ts';
import { listenOptionsFor } from '../../support/rpc/tls-cluster.ts';
import { clock, connectAs, joinAs, startRecordingProxy, tcpFrom, tlsFrom } from '../../support/unauthenticated-peer.ts';

interface LogLine {
  readonly level: string;
  readonly msg: string;
  readonly address?: string;
  readonly nodeId?: string;
  readonly method?: string;
  readonly code?: string;
  readonly reason?: string;
  readonly repeated?: number;
}

const now = Date.now();
let daemon: Daemon;
/** The cluster's root CA. The attacker can sign with it, so its forged certificates are as convincing as possible. */
let root: KeyedCertificate;
let clusterId: ClusterId;
let managerId: NodeId;
let tokens: { readonly Worker: string; readonly Manager: string };
/** An ordinary worker node and its connection to the manager. */
let worker: Awaited<ReturnType<typeof joinAs>>;
let workerPeers: Peers;
const openPeers: Peers[] = [];

beforeAll(async () => {
  daemon = await Daemon.start({ engine: 'embedded' });
  root = await foreignRoot(now);
  const CAConfig = { SigningCACert: root.certificate, SigningCAKey: root.privateKey };
  const addresses = { ListenAddr: daemon.address, AdvertiseAddr: daemon.address };
  managerId = (await daemon.call('POST', '/swarm/init', { ...addresses, Spec: { CAConfig } })).body as NodeId;
  const swarm = (await daemon.get('/swarm')).body as { readonly ID: ClusterId; readonly JoinTokens: typeof tokens };
  clusterId = swarm.ID;
  tokens = swarm.JoinTokens;
  worker = await joinAs('worker', tokens.Worker, daemon.address);
  workerPeers = attacker(worker, daemon.address, worker.nodeId);
});
afterAll(async () => {
  for (const peers of openPeers) peers.close('test finished');
  await daemon?.dispose();
});

/** Returns the warnings that the daemon has logged so far, excluding summaries of repeated ones. */
const loggedWarnings = (): LogLine[] =>
  daemon.output
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line) as LogLine)
    .filter(({ level, repeated }) => level === 'warn' && repeated === undefined);

/**
 * Runs an attack and returns the warnings that the daemon logged for it.
 *
 * @param lines The minimum number of warnings to wait for.
 * @param from If set, only warnings about these addresses count.
 */
async function warningsDuring(attack: () => unknown, lines = 1, from?: readonly string[]): Promise<readonly LogLine[]> {
  // A busy machine causes warnings of its own, which name neither a peer nor an error.
  const isRelevant = ({ address = '', code }: LogLine) =>
    from?.includes(address) ?? (address !== '' || code !== undefined);
  const logged = () => loggedWarnings().filter(isRelevant);
  const before = logged().length;
  await attack();
  await expect.poll(() => logged().length).toBeGreaterThanOrEqual(before + lines);
  return logged().slice(before);
}

function attacker(...args: Parameters<typeof connectAs>): Peers {
  const peers = connectAs(...args);
  openPeers.push(peers);
  return peers;
}

const requestCertificate = (peers: Peers) => peers.call(managerId, certificateRenew, { request: 'x' });

/** Opens an agent session that claims to be from `nodeId`, and returns the manager's first message. */
async function openSession(peers: Peers, nodeId: NodeId) {
  const session = await peers.open(managerId, agentSession, { link: 'x' });
  await session.send({ kind: 'openSession', version: 1, nodeId, bootId: 'x', description: { Hostname: 'x' } });
  return await session.receive();
}

describe('rejects a certificate that does not belong to a node', () => {
  const issued = async (id: string, role: NodeRole, issuedAt: number) => ({
    credentials: await issueNodeCertificate(
      root,
      { nodeId: id as NodeId, clusterId, role },
      { now: issuedAt, expiryMs: 90 * DAY },
    ),
    roots: [root.certificate],
  });
  const managerSubject = () => ({ subject: `O=${clusterId}, OU=swarm-manager, CN=${'s'.repeat(25)}` });
  test.each([
    [
      'issued by another CA',
      async () => await member(await clusterWithRoot(now), 'o', 'manager', now),
      'belongs to cluster',
    ],
    [
      'self-signed',
      async () => ({ credentials: await foreignRoot(now, managerSubject()), roots: [] }),
      'the node does not exist or was removed',
    ],
    [
      'expired',
      () => issued(worker.nodeId, 'worker', now - 100 * DAY),
      'was not issued to this node or has been replaced',
    ],
    [
      "forged for the manager's node ID",
      () => issued(managerId, 'manager', now),
      'was not issued to this node or has been replaced',
    ],
  ])('%s', async (_name, createIdentity, problem) => {
    const identity = await createIdentity();
    const logged = await warningsDuring(() =>
      expect(requestCertificate(attacker(identity, daemon.address))).rejects.toThrow(problem),
    );
    const reason = expect.stringContaining(problem);
    expect(logged).toMatchObject([{ address: '127.0.0.1', code: 'certificate-rejected', reason }]);
  });
});

test("a worker cannot call manager-only methods or open another node's session", async () => {
  for (const method of clusterMethods.filter(({ callers }) => !callers.includes('worker'))) {
    const streamMethod = {
      ...method,
      kind: 'stream',
      up: nothing,
      down: nothing,
      request: nothing,
      limits: agentSession.limits,
    };
    const [logged] = await warningsDuring(async () => {
      const stream = await workerPeers.open(
        managerId,
        streamMethod as StreamMethod<undefined, undefined, undefined>,
        undefined,
      );
      await expect(stream.receive()).rejects.toThrow();
    });
    expect(logged).toMatchObject({ nodeId: worker.nodeId, method: method.name });
    expect(['method-forbidden', 'method-unknown']).toContain(logged?.code);
  }
  const logged = await warningsDuring(async () =>
    expect(await openSession(workerPeers, managerId)).toMatchObject({ kind: 'sessionEnded', removed: false }),
  );
  expect(logged).toMatchObject([{ nodeId: worker.nodeId, address: '127.0.0.1', code: 'session-node-mismatch' }]);
});

test('a host without a certificate cannot call authenticated methods', async () => {
  const peers = attacker({ roots: [] }, daemon.address);
  const logged = await warningsDuring(() => expect(requestCertificate(peers)).rejects.toThrow('not by anonymous'));
  expect(logged).toMatchObject([{ address: '127.0.0.1', method: 'certificate.renew', code: 'method-forbidden' }]);
});

test('a man in the middle between a joining host and its manager does not receive the token', async () => {
  const impostor = await member(await clusterWithRoot(now), 'm', 'manager', now);
  const interceptor = attacker(impostor, daemon.address);
  const intercepted: unknown[] = [];
  serveAgentStreams(interceptor, clock, (connection) =>
    connection.onMessage((message) => {
      intercepted.push(message);
      // The root certificate is public, so an attacker can forward it.
      connection.send({ kind: 'trust', version: 1, rootCertificate: root.certificate });
    }),
  );
  const listener = await listenTls({ ...listenOptionsFor(impostor, clock), peers: interceptor });
  await expect(joinAs('victim', tokens.Worker, `127.0.0.1:${listener.port}`)).rejects.toThrow(
    'no manager certificate from a trusted root',
  );
  const victim = await Daemon.start({ engine: 'embedded' });
  try {
    const joining = await victim.docker(['swarm', 'join', '--token', tokens.Worker, `127.0.0.1:${listener.port}`]);
    expect(joining.stderr).toContain('no manager certificate from a trusted root');
    await expect
      .poll(() => victim.output)
      .toMatch(/no manager certificate from a trusted root.*failed to join the swarm/);
  } finally {
    await victim.dispose();
  }
  expect(intercepted).toEqual(Array(2).fill({ kind: 'trustRequest', version: 1 }));
  interceptor.close('test finished');
  await listener.close();
});

test('replaying a recorded join does not create a second node', async () => {
  const { address, recorded, close } = await startRecordingProxy(daemon.address);
  await joinAs('heard', tokens.Worker, address);
  close();
  const count = async () => ((await daemon.get('/nodes')).body as unknown[]).length;
  const before = await count();
  const logged = await warningsDuring(async () => {
    for (const chunks of recorded) {
      const socket = await tcpFrom('127.0.0.7', daemon.address);
      const closed = once(socket, 'close');
      socket.resume().write(Buffer.concat(chunks));
      await closed;
    }
  });
  expect(recorded.length).toBeGreaterThan(1);
  expect(logged).toMatchObject([{ address: '127.0.0.7', code: 'handshake-failed' }]);
  expect(await count()).toBe(before);
});

test('a removed node is notified of its removal and denied everything else', async () => {
  const { nodeId, ...identity } = await joinAs('removed', tokens.Worker, daemon.address);
  expect((await daemon.call('DELETE', `/nodes/${nodeId}?force=true`)).status).toBe(200);
  const peers = attacker(identity, daemon.address, nodeId);
  const logged = await warningsDuring(() => expect(requestCertificate(peers)).rejects.toThrow('not by removed'));
  expect(logged).toMatchObject([{ nodeId, method: 'certificate.renew', code: 'method-forbidden' }]);
  expect(await openSession(peers, nodeId)).toMatchObject({ kind: 'sessionEnded', removed: true });
});

test('logs floods of malformed messages and invalid tokens in a few lines and keeps serving other clients', async () => {
  const logged = await warningsDuring(
    async () => {
      for (let round = 0; round < 20; round++) {
        const [plain, secure] = [
          await tcpFrom('127.0.0.8', daemon.address),
          await tlsFrom('127.0.0.9', daemon.address),
        ];
        // Data that is still in flight when the daemon closes the connection causes a reset.
        const closed = [plain, secure].map(
          (socket) => new Promise((resolve) => socket.resume().on('error', resolve).on('close', resolve)),
        );
        for (const socket of [plain, secure]) socket.write('GET / HTTP/1.1\r\nHost: example\r\n\r\n');
        await Promise.all(closed);
      }
      // Filter by address, because a late warning about the node that the previous test removed may still arrive.
    },
    2,
    ['127.0.0.8', '127.0.0.9'],
  );
  expect(logged.map(({ address, code }) => `${address} ${code}`).sort()).toEqual([
    '127.0.0.8 handshake-failed',
    '127.0.0.9 protocol-violation',
  ]);

  const wrong = `${tokens.Worker.slice(0, -4)}0000`;
  const results: string[] = [];
  const guesses = await warningsDuring(async () => {
    // The backoff grows with each invalid token, so even a slow host eventually hits it.
    while (!results.at(-1)?.includes('too many invalid join tokens'))
      results.push(
        await joinAs('guesser', wrong, daemon.address).then(
          () => 'in',
          ({ message }) => message,
        ),
      );
  }, 2);
  expect(results.slice(0, 11)).toEqual(Array(11).fill(expect.stringContaining('A valid join token is necessary')));
  expect(guesses.map(({ code }) => code)).toEqual(['join-token-invalid', 'join-attempts-too-many']);

  expect((await daemon.get('/nodes')).status).toBe(200);
  await expect(requestCertificate(workerPeers)).rejects.toMatchObject({ code: 'signing-request-invalid' });
});

test("the daemon's log contains no keys or tokens", () => {
  const secrets = [
    tokens.Worker.slice(-25),
    tokens.Manager.slice(-25),
    root.privateKey.split('\n')[1] ?? '',
    'PRIVATE KEY',
  ];
  expect(secrets.filter((secret) => secret === '' || daemon.output.includes(secret))).toEqual([]);
});
