import { expect, test, vi } from 'vitest';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { clusterWithRoot } from '../../../test/support/ca/fixtures.ts';
import { description, node, setUp } from '../../../test/support/manager/dispatcher.ts';
import { settle } from '../../../test/support/replication/fixtures.ts';
import { write } from '../../../test/support/store/fixtures.ts';
import { newSigningRequest, parseNodeCertificate } from '../../ca/index.ts';
import type { AgentMessage } from '../../rpc/index.ts';
import { Admission } from './admission.ts';

type Join = Extract<AgentMessage, { kind: 'join' }>;

/** Sets up a manager whose cluster has join tokens, with helpers that send requests as a joining host. */
async function setUpAdmission(Labels: Readonly<Record<string, string>> = {}) {
  const { request } = await newSigningRequest();
  const world = setUp({ nodes: 1 });
  const cluster = world.store.cluster();
  if (cluster === undefined) throw new Error('no cluster');
  const withRoot = await clusterWithRoot(world.clock.now());
  write(world.store, [
    { kind: 'remove', table: 'cluster', id: cluster.ID },
    { kind: 'put', table: 'cluster', object: { ...withRoot, Spec: { ...withRoot.Spec, Labels } } },
  ]);
  const sendRequest = async (message: AgentMessage) => {
    const agent = world.connect({ address: '192.0.2.7' });
    agent.send(message);
    await expect.poll(() => agent.received.length).toBe(1);
    await settle();
    return { response: agent.received[0], closed: agent.closed };
  };
  const join = (fields: Partial<Join> = {}) =>
    sendRequest({ kind: 'join', version: 1, token: 'worker', request, availability: 'active', description, ...fields });
  return { ...world, sendRequest, join, rootCertificate: withRoot.Internal.RootCACert };
}

test('returns the root certificate without requiring a token', async () => {
  const { sendRequest, rootCertificate } = await setUpAdmission();
  const { response, closed } = await sendRequest({ kind: 'trustRequest', version: 1 });
  expect(response).toEqual({ kind: 'trust', version: 1, rootCertificate });
  expect(closed).toBeUndefined();
});

test('creates a node for a valid worker token, in state unknown until it opens a session', async () => {
  const { join, store, connect, rootCertificate } = await setUpAdmission();
  const { response, closed } = await join({ availability: 'drain' });
  expect(response).toMatchObject({
    kind: 'joined',
    address: '192.0.2.7',
    rootCertificates: [rootCertificate],
    managers: [{ address: '192.0.2.1:2377' }],
  });
  expect(closed).toBe('request completed');
  const { nodeId: id, certificate } =
    response?.kind === 'joined' ? response : expect.unreachable('the join was rejected');
  const info = parseNodeCertificate(certificate);
  expect(info).toMatchObject({ nodeId: id, role: 'worker' });
  expect(node(store, id)).toMatchObject({
    Spec: { Role: 'worker', Availability: 'drain' },
    Description: description,
    Status: { State: 'unknown', Addr: '192.0.2.7' },
    Internal: { Role: 'worker', Membership: 'accepted', Certificates: [{ Fingerprint: info?.fingerprint }] },
  });
  const agent = connect();
  agent.open(id);
  await settle();
  expect(node(store, id).Status.State).toBe('ready');
});

test.each([
  { before: '1500', probedMtu: 1280, kind: 'joined', after: '1280' },
  { before: '1500', probedMtu: 0, kind: 'joinRejected', after: '1500' },
  { before: '1000', probedMtu: 1000, kind: 'joined', after: '1000' },
  { before: '1000', probedMtu: 800, kind: 'joinRejected', after: '1000' },
])(
  'lets no node lower the path MTU below 1280: from $before to $probedMtu',
  async ({ before, probedMtu, kind, after }) => {
    const { join, store } = await setUpAdmission({
      'ruche.network.encryption': 'true',
      'ruche.network.path-mtu': before,
    });
    expect((await join({ probedMtu })).response?.kind).toBe(kind);
    expect(store.cluster()?.Spec.Labels?.['ruche.network.path-mtu']).toBe(after);
  },
);

test('uses the address that the node advertises', async () => {
  const { join } = await setUpAdmission();
  expect((await join({ address: '192.0.2.9' })).response).toMatchObject({ kind: 'joined', address: '192.0.2.9' });
});

test.each([
  ['missing', '', 'token', 'A valid join token is necessary to join this cluster'],
  ['wrong', 'wrong', 'token', 'A valid join token is necessary to join this cluster'],
])('rejects a join when the token is %s', async (_name, token, reason, text) => {
  const { join, store } = await setUpAdmission();
  const { response } = await join({ token });
  expect(response).toMatchObject({ kind: 'joinRejected', reason, text: expect.stringContaining(text) });
  expect(store.count('node')).toBe(1);
});

test('rejects a join when the manager cannot write', async () => {
  const { join, proposer } = await setUpAdmission();
  proposer.mode = 'rejected';
  expect((await join()).response).toMatchObject({ kind: 'joinRejected', reason: 'other' });
});

test('rate-limits token guessing without flooding the log', async () => {
  const { join, clock, log } = await setUpAdmission();
  const warn = vi.spyOn(log, 'warn');
  for (let tries = 0; tries < 11; tries++)
    expect((await join({ token: 'wrong' })).response).toMatchObject({ reason: 'token' });
  for (let tries = 0; tries < 10; tries++)
    expect((await join()).response).toMatchObject({ text: expect.stringContaining('try again in 1 s') });
  const warnings = warn.mock.calls.map(([fields]) => fields);
  expect(warnings).toMatchObject([
    { code: 'join-token-invalid', address: '192.0.2.7' },
    { code: 'join-attempts-too-many' },
  ]);
  clock.advance(1_000);
  expect((await join()).response).toMatchObject({ kind: 'joined' });
});

test('rate-limits joins per address without affecting other addresses', async () => {
  const world = await setUpAdmission();
  const joins = { burst: 2, intervalMs: 1_000 };
  const dependencies = { view: world.store, wall: world.clock, random: new SeededRandom(1), managers: () => [] };
  const admission = new Admission({ ...world, ...dependencies, joins });
  const { request } = await newSigningRequest();
  const message = { kind: 'join', version: 1, token: 'worker', request, availability: 'active', description } as const;
  const responses = [];
  for (const address of ['2001:db8::1', '2001:db8::2', '2001:db8::3', '192.0.2.1'])
    responses.push((await admission.join(message, address)).kind);
  expect(responses).toEqual(['joined', 'joined', 'joinRejected', 'joined']);
  world.clock.advance(1_000);
  expect(await admission.join(message, '2001:db8::3')).toMatchObject({ kind: 'joined' });
  admission.stop();
});

test('rejects a join with an invalid certificate signing request', async () => {
  const { join, store } = await setUpAdmission();
  expect((await join({ request: 'x' })).response).toMatchObject({ kind: 'joinRejected', reason: 'other' });
  expect(store.count('node')).toBe(1);
});

test('rejects a join when the token is rotated during the request', async () => {
  const { join, store, proposer } = await setUpAdmission();
  const cluster = store.cluster() ?? expect.unreachable('no cluster');
  const submit = proposer.submit.bind(proposer);
  vi.spyOn(proposer, 'submit').mockImplementationOnce((...proposed) => {
    const Internal = { ...cluster.Internal, WorkerJoinToken: 'another' };
    write(store, [{ kind: 'put', table: 'cluster', object: { ...cluster, Internal } }]);
    return submit(...proposed);
  });
  expect((await join()).response).toMatchObject({ kind: 'joinRejected', reason: 'token' });
  expect(store.count('node')).toBe(1);
});

test("rejects joins and sessions from versions that do not support the cluster's feature level", async () => {
  const { join, connect, store, log } = await setUpAdmission();
  const cluster = store.cluster() ?? expect.unreachable('no cluster');
  const Internal = { ...cluster.Internal, FeatureLevel: 3, FeatureVersion: '0.3.0' };
  write(store, [{ kind: 'put', table: 'cluster', object: { ...cluster, Internal } }]);
  const descriptionWithVersion = (Version: string, OldestLevel: number, NewestLevel: number) => ({
    ...description,
    Internal: { Ruche: { Version, OldestLevel, NewestLevel } },
  });
  const tooOldMessage =
    'this swarm uses feature level 3, but Ruche 0.2.0 only supports levels up to 2: install Ruche 0.3.0 or';
  const rejection = { kind: 'joinRejected', reason: 'other', text: expect.stringContaining(tooOldMessage) };
  expect((await join({ description: descriptionWithVersion('0.2.0', 1, 2) })).response).toMatchObject(rejection);
  expect((await join({ description: descriptionWithVersion('0.3.0', 2, 3) })).response).toMatchObject({
    kind: 'joined',
  });

  const [tooOld, tooNew, compatible] = [connect(), connect(), connect()];
  tooOld.open('node1', descriptionWithVersion('0.2.0', 1, 2));
  await settle();
  expect(tooOld.closed).toContain(tooOldMessage);
  tooNew.open('node1', descriptionWithVersion('0.9.0', 8, 9));
  await settle();
  expect(tooNew.closed).toContain('upgrade all nodes to a version between 0.3.0 and 0.9.0 first');
  compatible.open('node1', descriptionWithVersion('0.3.0', 2, 3));
  await settle();
  expect(compatible.closed).toBeUndefined();
  expect(log.events).toContain('warn node rejected');
});
