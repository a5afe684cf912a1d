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
import { serving } from '../../support/rpc/tls-cluster.ts';
import { clock, daemonAs, eavesdrop, joinAs, tcpFrom, tlsFrom } from '../../support/unauthenticated-peer.ts';

interface Line {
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
/** That of the cluster, which the attacker can sign with: what he shows is as good as it gets. */
let root: KeyedCertificate;
let clusterId: ClusterId;
let managerId: NodeId;
let tokens: { readonly Worker: string; readonly Manager: string };
/** A node like any other, and its connection. */
let worker: Awaited<ReturnType<typeof joinAs>>;
let daemonOfWorker: Peers;
const open: Peers[] = [];

beforeAll(async () => {
  daemon = await Daemon.start({ engine: 'embedded' });
  root = await foreignRoot(now);
  const CAConfig = { SigningCACert: root.certificate, SigningCAKey: root.privateKey };
  const place = { ListenAddr: daemon.address, AdvertiseAddr: daemon.address };
  managerId = (await daemon.call('POST', '/swarm/init', { ...place, Spec: { CAConfig } })).body as NodeId;
  const swarm = (await daemon.get('/swarm')).body as { readonly ID: ClusterId; readonly JoinTokens: typeof tokens };
  clusterId = swarm.ID;
  tokens = swarm.JoinTokens;
  worker = await joinAs('worker', tokens.Worker, daemon.address);
  daemonOfWorker = attacker(worker, daemon.address, worker.nodeId);
});
afterAll(async () => {
  for (const peers of open) peers.close('the test is over');
  await daemon?.dispose();
});

/** What the daemon has told of refusals so far, without the numbers of those that came again. */
const refusals = (): Line[] =>
  daemon.output
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line) as Line)
    .filter(({ level, repeated }) => level === 'warn' && repeated === undefined);

/** Makes an attack, and gives the lines that the daemon wrote of it: so many at least, and mostly no more. `from`: of these addresses alone. */
async function toldOf(attack: () => unknown, lines = 1, from?: readonly string[]): Promise<readonly Line[]> {
  const told = () => refusals().filter(({ address = '' }) => from?.includes(address) ?? true);
  const before = told().length;
  await attack();
  await expect.poll(() => told().length).toBeGreaterThanOrEqual(before + lines);
  return told().slice(before);
}

function attacker(...as: Parameters<typeof daemonAs>): Peers {
  const peers = daemonAs(...as);
  open.push(peers);
  return peers;
}

const askForCertificate = (peers: Peers) => peers.call(managerId, certificateRenew, { request: 'x' });

/** The manager's first word to an agent that says that it is this node's. */
async function openSession(peers: Peers, nodeId: NodeId) {
  const session = await peers.open(managerId, agentSession, { link: 'x' });
  await session.send({ kind: 'openSession', version: 1, nodeId, bootId: 'x', description: { Hostname: 'x' } });
  return await session.receive();
}

describe('a certificate that is none of a node is refused', () => {
  const issued = async (id: string, role: NodeRole, issuedAt: number) => ({
    own: await issueNodeCertificate(
      root,
      { nodeId: id as NodeId, clusterId, role },
      { now: issuedAt, expiryMs: 90 * DAY },
    ),
    roots: [root.certificate],
  });
  const ownWords = () => ({ subject: `O=${clusterId}, OU=swarm-manager, CN=${'s'.repeat(25)}` });
  test.each([
    [
      'of another authority',
      async () => await member(await clusterWithRoot(now), 'o', 'manager', now),
      'of the cluster',
    ],
    ['signed by itself', async () => ({ own: await foreignRoot(now, ownWords()), roots: [] }), 'there is no such node'],
    [
      'that has run out',
      () => issued(worker.nodeId, 'worker', now - 100 * DAY),
      'is not, or no more, that of the node',
    ],
    ['forged for the manager', () => issued(managerId, 'manager', now), 'is not, or no more, that of the node'],
  ])('%s', async (_name, make, problem) => {
    const identity = await make();
    const told = await toldOf(() =>
      expect(askForCertificate(attacker(identity, daemon.address))).rejects.toThrow(problem),
    );
    const reason = expect.stringContaining(problem);
    expect(told).toMatchObject([{ address: '127.0.0.1', code: 'certificate-refused', reason }]);
  });
});

test('a worker gets nothing of what is for managers, and no session of another node', async () => {
  for (const method of clusterMethods.filter(({ callers }) => !callers.includes('worker'))) {
    const asked = {
      ...method,
      kind: 'stream',
      up: nothing,
      down: nothing,
      request: nothing,
      limits: agentSession.limits,
    };
    const [told] = await toldOf(async () => {
      const stream = await daemonOfWorker.open(
        managerId,
        asked as StreamMethod<undefined, undefined, undefined>,
        undefined,
      );
      await expect(stream.receive()).rejects.toThrow();
    });
    expect(told).toMatchObject({ nodeId: worker.nodeId, method: method.name });
    expect(['method-forbidden', 'method-unknown']).toContain(told?.code);
  }
  const told = await toldOf(async () =>
    expect(await openSession(daemonOfWorker, managerId)).toMatchObject({ kind: 'sessionEnded', removed: false }),
  );
  expect(told).toMatchObject([{ nodeId: worker.nodeId, address: '127.0.0.1', code: 'session-of-other' }]);
});

test('a machine without a certificate gets nothing but an answer to its token', async () => {
  const peers = attacker({ roots: [] }, daemon.address);
  const told = await toldOf(() => expect(askForCertificate(peers)).rejects.toThrow('not by stranger'));
  expect(told).toMatchObject([{ address: '127.0.0.1', method: 'certificate.renew', code: 'method-forbidden' }]);
});

test('who stands between a machine that joins and its manager hears no token', async () => {
  const posing = await member(await clusterWithRoot(now), 'm', 'manager', now);
  const between = attacker(posing, daemon.address);
  const heard: string[] = [];
  serveAgentStreams(between, clock, (connection) =>
    connection.onMessage((message) => {
      heard.push(JSON.stringify(message));
      // Anybody can pass the root on.
      connection.send({ kind: 'trust', version: 1, rootCertificate: root.certificate });
    }),
  );
  const listener = await listenTls({ ...serving(posing, clock), peers: between });
  await expect(joinAs('victim', tokens.Worker, `127.0.0.1:${listener.port}`)).rejects.toThrow(
    'no root that this node trusts',
  );
  const victim = await Daemon.start({ engine: 'embedded' });
  try {
    const joining = await victim.docker(['swarm', 'join', '--token', tokens.Worker, `127.0.0.1:${listener.port}`]);
    expect(joining.stderr).toContain('no root that this node trusts');
    await expect.poll(() => victim.output).toMatch(/no root that this node trusts.*swarm not joined/);
  } finally {
    await victim.dispose();
  }
  expect(heard).toEqual(Array(2).fill('{"kind":"askTrust","version":1}'));
  between.close('the test is over');
  await listener.close();
});

test('what was heard of a join makes no second node', async () => {
  const { address, said, close } = await eavesdrop(daemon.address);
  await joinAs('heard', tokens.Worker, address);
  close();
  const count = async () => ((await daemon.get('/nodes')).body as unknown[]).length;
  const before = await count();
  const told = await toldOf(async () => {
    for (const pieces of said) {
      const socket = await tcpFrom('127.0.0.7', daemon.address);
      const closed = once(socket, 'close');
      socket.resume().write(Buffer.concat(pieces));
      await closed;
    }
  });
  expect(said.length).toBeGreaterThan(1);
  expect(told).toMatchObject([{ address: '127.0.0.7', code: 'handshake-failed' }]);
  expect(await count()).toBe(before);
});

test('a node that was removed hears so, and gets nothing else', async () => {
  const { nodeId, ...identity } = await joinAs('removed', tokens.Worker, daemon.address);
  expect((await daemon.call('DELETE', `/nodes/${nodeId}?force=true`)).status).toBe(200);
  const peers = attacker(identity, daemon.address, nodeId);
  const told = await toldOf(() => expect(askForCertificate(peers)).rejects.toThrow('not by removed'));
  expect(told).toMatchObject([{ nodeId, method: 'certificate.renew', code: 'method-forbidden' }]);
  expect(await openSession(peers, nodeId)).toMatchObject({ kind: 'sessionEnded', removed: true });
});

test('floods of what is no message, and of wrong tokens, are told of in a few lines, and others are served', async () => {
  const told = await toldOf(
    async () => {
      for (let round = 0; round < 20; round++) {
        const [plain, secure] = [
          await tcpFrom('127.0.0.8', daemon.address),
          await tlsFrom('127.0.0.9', daemon.address),
        ];
        // What is still on its way when the other side closes makes that a reset.
        const closed = [plain, secure].map(
          (socket) => new Promise((resolve) => socket.resume().on('error', resolve).on('close', resolve)),
        );
        for (const socket of [plain, secure]) socket.write('GET / HTTP/1.1\r\nHost: example\r\n\r\n');
        await Promise.all(closed);
      }
      // Of the node that was removed before there may be a last word.
    },
    2,
    ['127.0.0.8', '127.0.0.9'],
  );
  expect(told.map(({ address, code }) => `${address} ${code}`).sort()).toEqual([
    '127.0.0.8 handshake-failed',
    '127.0.0.9 frame-refused',
  ]);

  const wrong = `${tokens.Worker.slice(0, -4)}0000`;
  const answers: string[] = [];
  const guesses = await toldOf(async () => {
    // The pause grows with each wrong one: a slow machine finds it too.
    while (!answers.at(-1)?.includes('too many wrong join tokens'))
      answers.push(
        await joinAs('guesser', wrong, daemon.address).then(
          () => 'in',
          ({ message }) => message,
        ),
      );
  }, 2);
  expect(answers.slice(0, 11)).toEqual(Array(11).fill(expect.stringContaining('A valid join token is necessary')));
  expect(guesses.map(({ code }) => code)).toEqual(['join-token-wrong', 'join-too-often']);

  expect((await daemon.get('/nodes')).status).toBe(200);
  await expect(askForCertificate(daemonOfWorker)).rejects.toMatchObject({ code: 'signing-request-invalid' });
});

test('no line of the log holds a key or a token', () => {
  const secrets = [
    tokens.Worker.slice(-25),
    tokens.Manager.slice(-25),
    root.privateKey.split('\n')[1] ?? '',
    'PRIVATE KEY',
  ];
  expect(secrets.filter((secret) => secret === '' || daemon.output.includes(secret))).toEqual([]);
});
