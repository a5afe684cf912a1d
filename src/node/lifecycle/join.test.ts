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

type Responder = (request: AgentMessage) => ManagerMessage | undefined;

const acceptJoin: Responder = (request) => (request.kind === 'trustRequest' ? trust : joined);

/** Joins a fake manager that responds with `respond`, and records the requests that it receives. */
function join(respond: Responder, joinToken = token) {
  const requests: AgentMessage[] = [];
  const clock = new ManualClock();
  const transport = memoryTransport((connection) => {
    connection.onMessage((request) => {
      requests.push(request);
      const response = respond(request);
      if (response !== undefined) connection.send(response);
    });
  });
  const fields = { token: joinToken, request: 'pem', availability: 'active', description: {} } as const;
  const message = { kind: 'join', version: 1, ...fields } as const;
  const { signal } = new AbortController();
  return { requests, clock, result: joinCluster({ clock, transport, address: '192.0.2.1:2377', message }, signal) };
}

test("sends the token only after the cluster's root CA matches it", async () => {
  const { requests, result } = join(acceptJoin);
  expect(await result).toEqual(joined);
  expect(requests.map(({ kind }) => kind)).toEqual(['trustRequest', 'join']);
});

test('never sends the token to another cluster', async () => {
  const { requests, result } = join(() => ({ ...trust, rootCertificate: 'another' }));
  await expect(result).rejects.toMatchObject({ code: 'join-ca-mismatch', kind: 'internal' });
  expect(requests.map(({ kind }) => kind)).toEqual(['trustRequest']);
});

test.each([
  [
    rpcError('connection-refused', { address: '192.0.2.9:2377 (no route)' }),
    'failed to connect to a manager at 192.0.2.9:2377 (no route)',
  ],
  [new Error('its certificate expired'), 'failed to reach a swarm manager at 192.0.2.9:2377: its certificate expired'],
])('reports the address once, with the reason, if the manager is unreachable: %s', async (error, text) => {
  const transport = { connect: () => Promise.reject(error) };
  const message = { kind: 'join', version: 1, token, request: 'pem', availability: 'active', description: {} } as const;
  const options = { clock: new ManualClock(), transport, address: '192.0.2.9:2377', message };
  await expect(joinCluster(options, new AbortController().signal)).rejects.toMatchObject({ message: text });
});

test.each([
  [{ kind: 'joinRejected', reason: 'token', text: 'x' }, 'join-token-invalid'],
  [{ kind: 'joinRejected', reason: 'other', text: 'disk full' }, 'join-rejected'],
  [{ kind: 'sessionEnded', reason: 'this manager does not lead', removed: false }, 'join-rejected'],
  [{ kind: 'heartbeatAck', heartbeatPeriodMs: 1 }, 'join-rejected'],
] as const)('rejects on the response %j', async (response, code) => {
  await expect(join((request) => (request.kind === 'trustRequest' ? trust : response)).result).rejects.toMatchObject({
    code,
  });
});

test('times out if the manager does not respond', async () => {
  const { requests, clock, result } = join(() => undefined);
  const failed = expect(result).rejects.toMatchObject({ code: 'deadline-exceeded' });
  while (requests.length === 0) await undefined;
  clock.advance(10_000);
  await failed;
});

test('rejects a malformed token before it connects', async () => {
  const { requests, result } = join(acceptJoin, 'SWMTKN-1-x-y');
  await expect(result).rejects.toMatchObject({ code: 'join-token-malformed' });
  expect(requests).toEqual([]);
});
