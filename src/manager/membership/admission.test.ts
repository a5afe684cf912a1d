import { expect, test, vi } from 'vitest';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { clusterWithRoot } from '../../../test/support/ca/fixtures.ts';
import { description, node, setUp } from '../../../test/support/manager/dispatcher.ts';
import { settle } from '../../../test/support/replication/fixtures.ts';
import { write } from '../../../test/support/store/fixtures.ts';
import { certificateFacts, newSigningRequest } from '../../ca/index.ts';
import type { AgentMessage } from '../../rpc/index.ts';
import { Admission } from './admission.ts';

type Join = Extract<AgentMessage, { kind: 'join' }>;

/** A manager whose cluster has tokens, and what it answers to a machine that wants to join. */
async function door() {
  const { request } = await newSigningRequest();
  const world = setUp({ nodes: 1 });
  const cluster = world.store.cluster();
  if (cluster === undefined) throw new Error('no cluster');
  const withRoot = await clusterWithRoot(world.clock.now());
  write(world.store, [
    { kind: 'remove', table: 'cluster', id: cluster.ID },
    { kind: 'put', table: 'cluster', object: withRoot },
  ]);
  const ask = async (message: AgentMessage) => {
    const agent = world.connect({ address: '192.0.2.7' });
    agent.send(message);
    await expect.poll(() => agent.heard.length).toBe(1);
    await settle();
    return { answer: agent.heard[0], closed: agent.closed };
  };
  const join = (fields: Partial<Join> = {}) =>
    ask({ kind: 'join', version: 1, token: 'worker', request, availability: 'active', description, ...fields });
  return { ...world, ask, join, rootCertificate: withRoot.Internal.RootCACert };
}

test('the root is told to anybody, before a token is', async () => {
  const { ask, rootCertificate } = await door();
  const { answer, closed } = await ask({ kind: 'askTrust', version: 1 });
  expect(answer).toEqual({ kind: 'trust', version: 1, rootCertificate });
  expect(closed).toBeUndefined();
});

test('who knows the worker token becomes a node, unknown until it opens a session', async () => {
  const { join, store, connect, rootCertificate } = await door();
  const { answer, closed } = await join({ availability: 'drain' });
  expect(answer).toMatchObject({
    kind: 'joined',
    address: '192.0.2.7',
    rootCertificates: [rootCertificate],
    managers: [{ address: '192.0.2.1:2377' }],
  });
  expect(closed).toBe('the question is answered');
  const { nodeId: id, certificate } = answer?.kind === 'joined' ? answer : expect.unreachable('not let in');
  const facts = certificateFacts(certificate);
  expect(facts).toMatchObject({ nodeId: id, role: 'worker' });
  expect(node(store, id)).toMatchObject({
    Spec: { Role: 'worker', Availability: 'drain' },
    Description: description,
    Status: { State: 'unknown', Addr: '192.0.2.7' },
    Internal: { Role: 'worker', Membership: 'accepted', Certificates: [{ Fingerprint: facts?.fingerprint }] },
  });
  const agent = connect();
  agent.open(id);
  await settle();
  expect(node(store, id).Status.State).toBe('ready');
});

test('an address that the node tells is its address', async () => {
  const { join } = await door();
  expect((await join({ address: '192.0.2.9' })).answer).toMatchObject({ kind: 'joined', address: '192.0.2.9' });
});

test.each([
  ['none', '', 'token', 'A valid join token is necessary to join this cluster'],
  ['a wrong one', 'wrong', 'token', 'A valid join token is necessary to join this cluster'],
])('a token that is %s makes no node', async (_name, token, why, text) => {
  const { join, store } = await door();
  const { answer } = await join({ token });
  expect(answer).toMatchObject({ kind: 'joinRefused', why, text: expect.stringContaining(text) });
  expect(store.count('node')).toBe(1);
});

test('a manager that can not write says so', async () => {
  const { join, proposer } = await door();
  proposer.mood = 'refused';
  expect((await join()).answer).toMatchObject({ kind: 'joinRefused', why: 'other' });
});

test('who guesses tokens has to wait between two tries, and fills no log', async () => {
  const { join, clock, log } = await door();
  const warn = vi.spyOn(log, 'warn');
  for (let tries = 0; tries < 11; tries++)
    expect((await join({ token: 'wrong' })).answer).toMatchObject({ why: 'token' });
  for (let tries = 0; tries < 10; tries++)
    expect((await join()).answer).toMatchObject({ text: expect.stringContaining('try again in 1 s') });
  const told = warn.mock.calls.map(([fields]) => fields);
  expect(told).toMatchObject([{ code: 'join-token-wrong', address: '192.0.2.7' }, { code: 'join-too-often' }]);
  clock.advance(1_000);
  expect((await join()).answer).toMatchObject({ kind: 'joined' });
});

test('one machine with a token makes some nodes in a row, then one in a while; others are let in', async () => {
  const world = await door();
  const joins = { burst: 2, pauseMs: 1_000 };
  const ports = { view: world.store, wall: world.clock, random: new SeededRandom(1), managers: () => [] };
  const admission = new Admission({ ...world, ...ports, joins });
  const { request } = await newSigningRequest();
  const message = { kind: 'join', version: 1, token: 'worker', request, availability: 'active', description } as const;
  const answers = [];
  for (const address of ['2001:db8::1', '2001:db8::2', '2001:db8::3', '192.0.2.1'])
    answers.push((await admission.join(message, address)).kind);
  expect(answers).toEqual(['joined', 'joined', 'joinRefused', 'joined']);
  world.clock.advance(1_000);
  expect(await admission.join(message, '2001:db8::3')).toMatchObject({ kind: 'joined' });
  admission.stop();
});

test('a request that is none makes no node', async () => {
  const { join, store } = await door();
  expect((await join({ request: 'x' })).answer).toMatchObject({ kind: 'joinRefused', why: 'other' });
  expect(store.count('node')).toBe(1);
});

test('a token that was replaced while the machine asked lets it in no more', async () => {
  const { join, store, proposer } = await door();
  const cluster = store.cluster() ?? expect.unreachable('no cluster');
  const submit = proposer.submit.bind(proposer);
  vi.spyOn(proposer, 'submit').mockImplementationOnce((...proposed) => {
    const Internal = { ...cluster.Internal, WorkerJoinToken: 'another' };
    write(store, [{ kind: 'put', table: 'cluster', object: { ...cluster, Internal } }]);
    return submit(...proposed);
  });
  expect((await join()).answer).toMatchObject({ kind: 'joinRefused', why: 'token' });
  expect(store.count('node')).toBe(1);
});

test('a version that does not know the feature level of the cluster is let in neither to join nor to come back', async () => {
  const { join, connect, store, log } = await door();
  const cluster = store.cluster() ?? expect.unreachable('no cluster');
  const Internal = { ...cluster.Internal, FeatureLevel: 3, FeatureVersion: '0.3.0' };
  write(store, [{ kind: 'put', table: 'cluster', object: { ...cluster, Internal } }]);
  const running = (Version: string, OldestLevel: number, NewestLevel: number) => ({
    ...description,
    Internal: { Ruche: { Version, OldestLevel, NewestLevel } },
  });
  const old =
    'this swarm works with feature level 3, and Ruche 0.2.0 knows levels up to 2 only: install Ruche 0.3.0 or';
  const refused = { kind: 'joinRefused', why: 'other', text: expect.stringContaining(old) };
  expect((await join({ description: running('0.2.0', 1, 2) })).answer).toMatchObject(refused);
  expect((await join({ description: running('0.3.0', 2, 3) })).answer).toMatchObject({ kind: 'joined' });

  const [late, early, right] = [connect(), connect(), connect()];
  late.open('node1', running('0.2.0', 1, 2));
  await settle();
  expect(late.closed).toContain(old);
  early.open('node1', running('0.9.0', 8, 9));
  await settle();
  expect(early.closed).toContain('bring all nodes to a version between 0.3.0 and 0.9.0 first');
  right.open('node1', running('0.3.0', 2, 3));
  await settle();
  expect(right.closed).toBeUndefined();
  expect(log.events).toContain('warn node not let in');
});
