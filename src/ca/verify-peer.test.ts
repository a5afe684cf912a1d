import { beforeAll, describe, expect, test } from 'vitest';
import { clusterWithRoot, DAY, foreignRoot, HOUR, member } from '../../test/support/ca/fixtures.ts';
import type { Cluster, ClusterId, Node, NodeId } from '../model/index.ts';
import type { KeyedCertificate } from './authority.ts';
import { certificateFacts } from './certificate-info.ts';
import type { ShownCertificate } from './handshake.ts';
import { judgeManager, judgePeer, type Occasion } from './verify-peer.ts';

const NOW = Date.UTC(2026, 0, 2);

let cluster: Cluster;
let worker: { node: Node; own: KeyedCertificate };
let shown: ShownCertificate;
beforeAll(async () => {
  cluster = await clusterWithRoot(NOW);
  worker = await member(cluster, 'w', 'worker', NOW);
  const facts = certificateFacts(worker.own.certificate);
  if (facts === undefined) throw new Error('no facts');
  shown = { ...facts, isSigned: true };
});

const storeWith = (...nodes: readonly Node[]) => ({
  cluster: () => cluster,
  get: (_table: 'node', id: NodeId) => nodes.find(({ ID }) => ID === id),
});
const judge = (facts: ShownCertificate | undefined, occasion: Partial<Occasion> = {}, node = worker.node) =>
  judgePeer(facts, storeWith(node), { now: NOW, ...occasion });

describe('a peer', () => {
  test('is the node that lists its certificate, in the role that the store says', () => {
    expect(judge(shown)).toEqual({ isAccepted: true, nodeId: worker.node.ID, role: 'worker', mustRenew: false });
    const promoted: Node = { ...worker.node, Internal: { ...worker.node.Internal, Role: 'manager' } };
    expect(judge(shown, { needs: 'manager' }, promoted)).toMatchObject({ role: 'manager', mustRenew: true });
  });

  test('is refused for what it needs and is not any more, whatever its certificate says', () => {
    const facts = { ...shown, role: 'manager' } as const;
    expect(judge(facts, { needs: 'manager' })).toEqual({
      isAccepted: false,
      why: 'wrong-role',
      nodeId: worker.node.ID,
      text: 'it is a worker, not a manager',
    });
  });

  test('is refused without a certificate, from another cluster, when its node is gone or has another certificate', () => {
    expect(judge(undefined)).toMatchObject({ why: 'no-node-certificate' });
    expect(judge({ ...shown, clusterId: 'd'.repeat(25) as ClusterId })).toMatchObject({ why: 'other-cluster' });
    expect(judge({ ...shown, nodeId: 'x'.repeat(25) as NodeId })).toMatchObject({ why: 'unknown-node' });
    expect(judge({ ...shown, fingerprint: '00' })).toMatchObject({ why: 'unlisted-certificate' });
  });

  test('with a newer certificate than a restored store lists is accepted if a root signed it', () => {
    const newer = { ...shown, fingerprint: '00', validFrom: shown.validFrom + 1 };
    const isStoreOld = true;
    expect(judge(newer)).toMatchObject({ why: 'unlisted-certificate' });
    expect(judge(newer, { isStoreOld })).toMatchObject({ isAccepted: true });
    expect(judge({ ...newer, isSigned: false }, { isStoreOld })).toMatchObject({ why: 'unlisted-certificate' });
    expect(judge({ ...shown, fingerprint: '00' }, { isStoreOld })).toMatchObject({ why: 'unlisted-certificate' });
  });

  test('that was off for 100 days may only renew', () => {
    const now = NOW + 100 * DAY;
    expect(judge(shown, { now })).toMatchObject({
      why: 'expired',
      text: 'its certificate ended at 2026-04-02T01:00:00Z; the clock here says 2026-04-12T00:00:00Z',
    });
    expect(judge(shown, { now, isExpiryTolerated: true })).toMatchObject({ isAccepted: true, mustRenew: true });
  });

  test('with a new certificate is good for a clock that is an hour behind, and no more: both times are told', () => {
    expect(judge(shown, { now: NOW - HOUR })).toMatchObject({ isAccepted: true });
    expect(judge(shown, { now: NOW + 2 * HOUR })).toMatchObject({ isAccepted: true });
    const behind = judge(shown, { now: NOW - 2 * HOUR, isExpiryTolerated: true });
    expect(behind).toMatchObject({ why: 'not-yet-valid' });
    expect(!behind.isAccepted && behind.text).toBe(
      'its certificate was issued at 2026-01-02T00:00:00Z by the clock of a manager; ' +
        'the clock here says 2026-01-01T22:00:00Z. Set the clock that is wrong',
    );
  });
});

describe('a server', () => {
  test('is a manager of the cluster when a trusted root says so', async () => {
    const manager = await member(cluster, 'm', 'manager', NOW);
    const facts = certificateFacts(manager.own.certificate);
    const trusted = { isTrusted: true, facts };
    expect(judgeManager(trusted, cluster.ID, NOW)).toEqual({ isAccepted: true, nodeId: manager.node.ID });
    expect(judgeManager(trusted, undefined, NOW)).toMatchObject({ isAccepted: true });
    expect(judgeManager(trusted, 'd'.repeat(25) as ClusterId, NOW)).toMatchObject({ why: 'other-cluster' });
    const unknown = { isTrusted: false, problem: 'SELF_SIGNED_CERT_IN_CHAIN', facts };
    expect(judgeManager(unknown, cluster.ID, NOW)).toMatchObject({ why: 'untrusted' });
    expect(judgeManager({ isTrusted: true, facts: shown }, cluster.ID, NOW)).toMatchObject({ why: 'untrusted' });
  });

  test('whose certificate comes from the future is refused with both times', async () => {
    const { own } = await member(cluster, 'm', 'manager', NOW + 2 * HOUR);
    const early = { isTrusted: false, problem: 'CERT_NOT_YET_VALID', facts: certificateFacts(own.certificate) };
    const judged = judgeManager(early, cluster.ID, NOW);
    expect(judged).toMatchObject({ why: 'not-yet-valid' });
    expect(!judged.isAccepted && judged.text).toMatch(/issued at 2026-01-02T02:00:00Z .* says 2026-01-02T00:00:00Z/);
  });
});

test('only certificates of nodes say who a node is', async () => {
  const { certificate } = await foreignRoot(NOW);
  const asNode = await foreignRoot(NOW, { subject: 'O=a, OU=swarm-manager, CN=b' });
  for (const text of ['', 'x', certificate, asNode.certificate]) expect(certificateFacts(text)).toBeUndefined();
  expect({ ...certificateFacts(worker.own.certificate + certificate), isSigned: true }).toEqual(shown);
});
