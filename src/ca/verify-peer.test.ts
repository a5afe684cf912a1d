import { beforeAll, describe, expect, test } from 'vitest';
import { clusterWithRoot, DAY, foreignRoot, HOUR, member } from '../../test/support/ca/fixtures.ts';
import type { Cluster, ClusterId, Node, NodeId } from '../model/index.ts';
import type { KeyedCertificate } from './authority.ts';
import { parseNodeCertificate } from './certificate-info.ts';
import type { PeerCertificate } from './handshake.ts';
import { type VerifyOptions, verifyManager, verifyPeer } from './verify-peer.ts';

const NOW = Date.UTC(2026, 0, 2);

let cluster: Cluster;
let worker: { node: Node; credentials: KeyedCertificate };
let presented: PeerCertificate;
beforeAll(async () => {
  cluster = await clusterWithRoot(NOW);
  worker = await member(cluster, 'w', 'worker', NOW);
  const certificateInfo = parseNodeCertificate(worker.credentials.certificate);
  if (certificateInfo === undefined) throw new Error('expected a node certificate');
  presented = { ...certificateInfo, isSigned: true };
});

const storeWith = (...nodes: readonly Node[]) => ({
  cluster: () => cluster,
  get: (_table: 'node', id: NodeId) => nodes.find(({ ID }) => ID === id),
});
const verify = (
  certificateInfo: PeerCertificate | undefined,
  options: Partial<VerifyOptions> = {},
  node = worker.node,
) => verifyPeer(certificateInfo, storeWith(node), { now: NOW, ...options });

describe('verifyPeer', () => {
  test('accepts a listed certificate and takes the role from the store', () => {
    expect(verify(presented)).toEqual({ isAccepted: true, nodeId: worker.node.ID, role: 'worker', mustRenew: false });
    const promoted: Node = { ...worker.node, Internal: { ...worker.node.Internal, Role: 'manager' } };
    expect(verify(presented, { requiredRole: 'manager' }, promoted)).toMatchObject({
      role: 'manager',
      mustRenew: true,
    });
  });

  test('rejects a node that lacks the required role, regardless of its certificate', () => {
    const certificateInfo = { ...presented, role: 'manager' } as const;
    expect(verify(certificateInfo, { requiredRole: 'manager' })).toEqual({
      isAccepted: false,
      reason: 'wrong-role',
      nodeId: worker.node.ID,
      text: 'the node is a worker, not a manager',
    });
  });

  test('rejects a missing certificate, another cluster, an unknown node and an unlisted certificate', () => {
    expect(verify(undefined)).toMatchObject({ reason: 'no-node-certificate' });
    expect(verify({ ...presented, clusterId: 'd'.repeat(25) as ClusterId })).toMatchObject({ reason: 'other-cluster' });
    expect(verify({ ...presented, nodeId: 'x'.repeat(25) as NodeId })).toMatchObject({ reason: 'unknown-node' });
    expect(verify({ ...presented, fingerprint: '00' })).toMatchObject({ reason: 'unlisted-certificate' });
  });

  test('accepts a newer, root-signed certificate when the store is stale', () => {
    const newer = { ...presented, fingerprint: '00', validFrom: presented.validFrom + 1 };
    const isStoreStale = true;
    expect(verify(newer)).toMatchObject({ reason: 'unlisted-certificate' });
    expect(verify(newer, { isStoreStale })).toMatchObject({ isAccepted: true });
    expect(verify({ ...newer, isSigned: false }, { isStoreStale })).toMatchObject({ reason: 'unlisted-certificate' });
    expect(verify({ ...presented, fingerprint: '00' }, { isStoreStale })).toMatchObject({
      reason: 'unlisted-certificate',
    });
  });

  test('accepts an expired certificate only for renewal', () => {
    const now = NOW + 100 * DAY;
    expect(verify(presented, { now })).toMatchObject({
      reason: 'expired',
      text: 'the certificate expired at 2026-04-02T01:00:00Z; the local time is 2026-04-12T00:00:00Z',
    });
    expect(verify(presented, { now, isExpiryTolerated: true })).toMatchObject({ isAccepted: true, mustRenew: true });
  });

  test('tolerates one hour of clock skew, and reports both times beyond that', () => {
    expect(verify(presented, { now: NOW - HOUR })).toMatchObject({ isAccepted: true });
    expect(verify(presented, { now: NOW + 2 * HOUR })).toMatchObject({ isAccepted: true });
    const behind = verify(presented, { now: NOW - 2 * HOUR, isExpiryTolerated: true });
    expect(behind).toMatchObject({ reason: 'not-yet-valid' });
    expect(!behind.isAccepted && behind.text).toBe(
      "the certificate was issued at 2026-01-02T00:00:00Z according to a manager's clock; " +
        'the local time is 2026-01-01T22:00:00Z. Correct the clock that is wrong',
    );
  });
});

describe('verifyManager', () => {
  test('accepts only a manager of this cluster with a certificate from a trusted root', async () => {
    const manager = await member(cluster, 'm', 'manager', NOW);
    const info = parseNodeCertificate(manager.credentials.certificate);
    const trusted = { isTrusted: true, info };
    expect(verifyManager(trusted, cluster.ID, NOW)).toEqual({ isAccepted: true, nodeId: manager.node.ID });
    expect(verifyManager(trusted, undefined, NOW)).toMatchObject({ isAccepted: true });
    expect(verifyManager(trusted, 'd'.repeat(25) as ClusterId, NOW)).toMatchObject({ reason: 'other-cluster' });
    const unknown = { isTrusted: false, problem: 'SELF_SIGNED_CERT_IN_CHAIN', info };
    expect(verifyManager(unknown, cluster.ID, NOW)).toMatchObject({ reason: 'untrusted' });
    expect(verifyManager({ isTrusted: true, info: presented }, cluster.ID, NOW)).toMatchObject({ reason: 'untrusted' });
  });

  test('rejects a certificate that is not yet valid and reports both times', async () => {
    const { credentials } = await member(cluster, 'm', 'manager', NOW + 2 * HOUR);
    const early = {
      isTrusted: false,
      problem: 'CERT_NOT_YET_VALID',
      info: parseNodeCertificate(credentials.certificate),
    };
    const verdict = verifyManager(early, cluster.ID, NOW);
    expect(verdict).toMatchObject({ reason: 'not-yet-valid' });
    expect(!verdict.isAccepted && verdict.text).toMatch(
      /issued at 2026-01-02T02:00:00Z .* local time is 2026-01-02T00:00:00Z/,
    );
  });
});

test('parses only node certificates', async () => {
  const { certificate } = await foreignRoot(NOW);
  const asNode = await foreignRoot(NOW, { subject: 'O=a, OU=swarm-manager, CN=b' });
  for (const text of ['', 'x', certificate, asNode.certificate]) expect(parseNodeCertificate(text)).toBeUndefined();
  expect({ ...parseNodeCertificate(worker.credentials.certificate + certificate), isSigned: true }).toEqual(presented);
});
