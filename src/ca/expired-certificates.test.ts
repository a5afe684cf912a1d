import { expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { clusterWithRoot, DAY, type Member, meet, member } from '../../test/support/ca/fixtures.ts';
import type { Node, NodeId } from '../model/index.ts';
import { certificateSeen, certify } from './issue.ts';
import { createJoinToken, isRootOfToken } from './join-token.ts';
import { newSigningRequest } from './signing-request.ts';
import { judgeManager, judgePeer, type Occasion } from './verify-peer.ts';

/** Handshakes go by the machine's clock. */
const now = Date.now();

test('a cluster that was off for 100 days comes back: managers by their old certificates, then workers by new ones of theirs', async () => {
  const then = now - 100 * DAY;
  const cluster = await clusterWithRoot(then);
  const nodes = new Map<NodeId, Node>();
  const begin = async (letter: string, role: 'manager' | 'worker') => {
    const made = await member(cluster, letter, role, then);
    nodes.set(made.node.ID, made.node);
    return made;
  };
  const store = { cluster: () => cluster, get: (_table: 'node', id: NodeId) => nodes.get(id) };
  const [first, second, worker] = [
    await begin('a', 'manager'),
    await begin('b', 'manager'),
    await begin('w', 'worker'),
  ];

  /** What the manager at `server` says of who calls. */
  const call = async (server: Member, caller: Member, occasion: Partial<Occasion> = {}) => {
    const met = await meet(server, caller);
    return { ...met, judged: judgePeer(met.client, store, { now, ...occasion }) };
  };
  /** The caller gets a certificate from the manager that it has called, and shows it. */
  const renew = async (caller: Member, { client: shown }: Awaited<ReturnType<typeof call>>): Promise<Member> => {
    const { request, privateKey } = await newSigningRequest();
    const node = nodes.get(caller.node.ID) ?? caller.node;
    const issued = await certify({ cluster, node, request, now, ...(shown && { shown }) });
    nodes.set(node.ID, issued.node);
    return { ...caller, own: { certificate: issued.certificate, privateKey } };
  };

  // No leader yet: nobody could renew anything.
  const isExpiryTolerated = true;
  const hello = await call(first, second, { needs: 'manager' });
  expect(hello.judged).toMatchObject({ why: 'expired' });
  const again = await call(first, second, { needs: 'manager', isExpiryTolerated });
  expect(again.judged).toMatchObject({ isAccepted: true, mustRenew: true });
  expect(judgeManager((await call(first, worker)).server, cluster.ID, now)).toMatchObject({ why: 'expired' });

  // With one, managers sign for themselves.
  const manager = await renew(second, again);
  const late = await call(manager, worker, { isExpiryTolerated });
  expect(judgeManager(late.server, cluster.ID, now)).toMatchObject({ isAccepted: true });
  expect(late.judged).toMatchObject({ isAccepted: true, mustRenew: true });

  const back = await call(manager, await renew(worker, late));
  expect(back.judged).toMatchObject({ isAccepted: true, mustRenew: false });
  const listed = nodes.get(worker.node.ID);
  if (listed === undefined || back.client === undefined) throw new Error('the worker is gone');
  nodes.set(listed.ID, certificateSeen(listed, back.client));
  expect((await call(manager, worker, { isExpiryTolerated })).judged).toMatchObject({ why: 'unlisted-certificate' });
});

test('a joiner tells its token to no one who only passes the root on', async () => {
  const cluster = await clusterWithRoot(now);
  const root = cluster.Internal.RootCACert;
  const token = createJoinToken(root, new SeededRandom(1));
  const manager = await member(cluster, 'm', 'manager', now);
  const between = await member(await clusterWithRoot(now), 'm', 'manager', now);
  expect(isRootOfToken(token, root)).toBe(true);
  const isManager = async (server: Member) =>
    judgeManager((await meet(server, { roots: [root] })).server, undefined, now).isAccepted;
  expect(await isManager(between)).toBe(false);
  expect(await isManager(manager)).toBe(true);
});
