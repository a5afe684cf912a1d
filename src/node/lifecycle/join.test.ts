import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { createJoinToken } from '../../ca/index.ts';
import type { NodeId } from '../../model/index.ts';
import { type AgentMessage, type ManagerMessage, memoryTransport, rpcError } from '../../rpc/index.ts';
import { joinCluster } from './join.ts';

const rootCertificate = '-----BEGIN CERTIFICATE-----\nroot\n-----END CERTIFICATE-----\n';
const token = createJoinToken(rootCertificate, new SeededRandom(1));
const joined = {
  kind: 'joined',
  nodeId: 'node2' as NodeId,
  address: '192.0.2.2',
  certificate: 'pem',
  rootCertificates: [rootCertificate],
  managers: [{ nodeId: 'node1' as NodeId, address: '192.0.2.1:2377' }],
} as const;
const trust = { kind: 'trust', version: 1, rootCertificate } as const;

type Answers = (question: AgentMessage) => ManagerMessage | undefined;

const honest: Answers = (question) => (question.kind === 'askTrust' ? trust : joined);

/** Joins a manager that answers so; with what it was asked. */
function join(answers: Answers, given = token) {
  const asked: AgentMessage[] = [];
  const clock = new ManualClock();
  const transport = memoryTransport((connection) => {
    connection.onMessage((question) => {
      asked.push(question);
      const answer = answers(question);
      if (answer !== undefined) connection.send(answer);
    });
  });
  const asks = { token: given, request: 'pem', availability: 'active', description: {} } as const;
  const message = { kind: 'join', version: 1, ...asks } as const;
  const { signal } = new AbortController();
  return { asked, clock, result: joinCluster({ clock, transport, address: '192.0.2.1:2377', message }, signal) };
}

test('the token is told once the cluster has shown that it is the one that made it', async () => {
  const { asked, result } = join(honest);
  expect(await result).toEqual(joined);
  expect(asked.map(({ kind }) => kind)).toEqual(['askTrust', 'join']);
});

test('another cluster never sees the token', async () => {
  const { asked, result } = join(() => ({ ...trust, rootCertificate: 'another' }));
  await expect(result).rejects.toMatchObject({ code: 'join-other-cluster', kind: 'internal' });
  expect(asked.map(({ kind }) => kind)).toEqual(['askTrust']);
});

test.each([
  [
    rpcError('connection-refused', { address: '192.0.2.9:2377 (no route)' }),
    'no manager answers at 192.0.2.9:2377 (no route)',
  ],
  [new Error('its certificate ended'), 'no manager of a swarm can be joined at 192.0.2.9:2377: its certificate ended'],
])('where nobody can be reached the address is told, once, and why: %s', async (error, text) => {
  const transport = { connect: () => Promise.reject(error) };
  const message = { kind: 'join', version: 1, token, request: 'pem', availability: 'active', description: {} } as const;
  const options = { clock: new ManualClock(), transport, address: '192.0.2.9:2377', message };
  await expect(joinCluster(options, new AbortController().signal)).rejects.toMatchObject({ message: text });
});

test.each([
  [{ kind: 'joinRefused', why: 'token', text: 'x' }, 'join-token-wrong'],
  [{ kind: 'joinRefused', why: 'other', text: 'disk full' }, 'join-refused'],
  [{ kind: 'sessionEnded', reason: 'this manager does not lead', removed: false }, 'join-refused'],
  [{ kind: 'heartbeatAck', heartbeatPeriodMs: 1 }, 'join-refused'],
] as const)('%j is an error', async (answer, code) => {
  await expect(join((question) => (question.kind === 'askTrust' ? trust : answer)).result).rejects.toMatchObject({
    code,
  });
});

test('a manager that says nothing is not waited for', async () => {
  const { asked, clock, result } = join(() => undefined);
  const failed = expect(result).rejects.toMatchObject({ code: 'deadline-passed' });
  while (asked.length === 0) await undefined;
  clock.advance(10_000);
  await failed;
});

test('a token that is none is refused before anybody is called', async () => {
  const { asked, result } = join(honest, 'SWMTKN-1-x-y');
  await expect(result).rejects.toMatchObject({ code: 'join-token-malformed' });
  expect(asked).toEqual([]);
});
