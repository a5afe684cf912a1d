import { expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { type CertifiedNode, clusterWithRoot, DAY, member, runHandshake } from '../../test/support/ca/fixtures.ts';
import type { Node, NodeId } from '../model/index.ts';
import { certify, recordCertificateUse } from './issue.ts';
import { createJoinToken, isRootOfToken } from './join-token.ts';
import { newSigningRequest } from './signing-request.ts';
import { type VerifyOptions, verifyManager, verifyPeer } from './verify-peer.ts';

/** TLS handshakes use the system clock. */
const now = Date.now();

test('recovers after 100 days offline: managers connect with expired certificates and renew, then workers renew', async () => {
  const issuedAt = now - 100 * DAY;
  const cluster = await clusterWithRoot(issuedAt);
  const nodes = new Map<NodeId, Node>();
  const addMember = async (letter: string, role: 'manager' | 'worker') => {
    const created = await member(cluster, letter, role, issuedAt);
    nodes.set(created.node.ID, created.node);
    return created;
  };
  const store = { cluster: () => cluster, get: (_table: 'node', id: NodeId) => nodes.get(id) };
  const [first, second, worker] = [
    await addMember('a', 'manager'),
    await addMember('b', 'manager'),
    await addMember('w', 'worker'),
  ];

  /** Performs a handshake and returns how the manager `server` verifies the caller. */
  const call = async (server: CertifiedNode, caller: CertifiedNode, context: Partial<VerifyOptions> = {}) => {
    const handshake = await runHandshake(server, caller);
    return { ...handshake, verdict: verifyPeer(handshake.client, store, { now, ...context }) };
  };
  /** Issues a new certificate to the caller and returns the caller with that certificate installed. */
  const renew = async (
    caller: CertifiedNode,
    { client: presented }: Awaited<ReturnType<typeof call>>,
  ): Promise<CertifiedNode> => {
    const { request, privateKey } = await newSigningRequest();
    const node = nodes.get(caller.node.ID) ?? caller.node;
    const issued = await certify({ cluster, node, request, now, ...(presented && { presented }) });
    nodes.set(node.ID, issued.node);
    return { ...caller, credentials: { certificate: issued.certificate, privateKey } };
  };

  // There is no leader yet, so no certificate can be renewed.
  const isExpiryTolerated = true;
  const firstAttempt = await call(first, second, { requiredRole: 'manager' });
  expect(firstAttempt.verdict).toMatchObject({ reason: 'expired' });
  const retry = await call(first, second, { requiredRole: 'manager', isExpiryTolerated });
  expect(retry.verdict).toMatchObject({ isAccepted: true, mustRenew: true });
  expect(verifyManager((await call(first, worker)).server, cluster.ID, now)).toMatchObject({ reason: 'expired' });

  // Once there is a leader, managers renew their own certificates.
  const manager = await renew(second, retry);
  const late = await call(manager, worker, { isExpiryTolerated });
  expect(verifyManager(late.server, cluster.ID, now)).toMatchObject({ isAccepted: true });
  expect(late.verdict).toMatchObject({ isAccepted: true, mustRenew: true });

  const renewed = await call(manager, await renew(worker, late));
  expect(renewed.verdict).toMatchObject({ isAccepted: true, mustRenew: false });
  const stored = nodes.get(worker.node.ID);
  if (stored === undefined || renewed.client === undefined) throw new Error('the worker or its certificate is missing');
  nodes.set(stored.ID, recordCertificateUse(stored, renewed.client));
  expect((await call(manager, worker, { isExpiryTolerated })).verdict).toMatchObject({
    reason: 'unlisted-certificate',
  });
});

test('does not trust a server that only relays the root certificate to a joining node', async () => {
  const cluster = await clusterWithRoot(now);
  const root = cluster.Internal.RootCACert;
  const token = createJoinToken(root, new SeededRandom(1));
  const manager = await member(cluster, 'm', 'manager', now);
  const impostor = await member(await clusterWithRoot(now), 'm', 'manager', now);
  expect(isRootOfToken(token, root)).toBe(true);
  const isManager = async (server: CertifiedNode) =>
    verifyManager((await runHandshake(server, { roots: [root] })).server, undefined, now).isAccepted;
  expect(await isManager(impostor)).toBe(false);
  expect(await isManager(manager)).toBe(true);
});
