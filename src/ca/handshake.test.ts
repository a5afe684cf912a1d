import { describe, expect, test } from 'vitest';
import {
  type CertifiedNode,
  clusterWithRoot,
  DAY,
  HOUR,
  member,
  runHandshake,
} from '../../test/support/ca/fixtures.ts';
import { verifyManager, verifyPeer } from './verify-peer.ts';

/** TLS handshakes use the system clock. */
const now = Date.now();

describe('TLS handshake', () => {
  test('identifies both ends', async () => {
    const cluster = await clusterWithRoot(now);
    const manager = await member(cluster, 'm', 'manager', now);
    const worker = await member(cluster, 'w', 'worker', now);
    const { server, client } = await runHandshake(manager, worker);
    expect(verifyManager(server, cluster.ID, now)).toEqual({ isAccepted: true, nodeId: manager.node.ID });
    const store = { cluster: () => cluster, get: () => worker.node };
    expect(verifyPeer(client, store, { now })).toMatchObject({ isAccepted: true, nodeId: worker.node.ID });
  });

  test('admits a joining node without a certificate, and does not let a worker impersonate a manager', async () => {
    const cluster = await clusterWithRoot(now);
    const manager = await member(cluster, 'm', 'manager', now);
    const worker = await member(cluster, 'w', 'worker', now);
    const joining = await runHandshake(manager, { roots: worker.roots });
    expect(joining.client).toBeUndefined();
    expect(verifyManager(joining.server, undefined, now)).toMatchObject({ isAccepted: true });
    const posing = await runHandshake(worker, manager);
    expect(verifyManager(posing.server, cluster.ID, now)).toMatchObject({ reason: 'untrusted' });
  });

  test('does not trust a manager of another root with the same name', async () => {
    const [cluster, other] = [await clusterWithRoot(now), await clusterWithRoot(now)];
    const foreignManager = await member(other, 'm', 'manager', now);
    const worker = await member(cluster, 'w', 'worker', now);
    const { server, client } = await runHandshake(foreignManager, worker);
    expect(verifyManager(server, cluster.ID, now)).toMatchObject({ reason: 'untrusted' });
    expect(client?.nodeId).toBe(worker.node.ID);
  });

  test('completes with certificates that expired 10 days ago, so that nodes can renew them', async () => {
    const issuedAt = now - 100 * DAY;
    const cluster = await clusterWithRoot(issuedAt);
    const [one, two] = [
      await member(cluster, 'a', 'manager', issuedAt),
      await member(cluster, 'b', 'manager', issuedAt),
    ];
    const store = { cluster: () => cluster, get: () => two.node };
    const { server, client } = await runHandshake(one, two);
    expect(verifyPeer(client, store, { now })).toMatchObject({ reason: 'expired' });
    expect(verifyPeer(client, store, { now, isExpiryTolerated: true })).toMatchObject({
      isAccepted: true,
      mustRenew: true,
    });
    expect(verifyManager(server, cluster.ID, now)).toMatchObject({ reason: 'expired' });
  });

  test('rejects a manager whose clock is 2 hours ahead, and accepts one that is 2 hours behind', async () => {
    const cluster = await clusterWithRoot(now);
    const ahead = await member(cluster, 'm', 'manager', now + 2 * HOUR);
    const { server } = await runHandshake(ahead, await member(cluster, 'w', 'worker', now));
    expect(verifyManager(server, cluster.ID, now)).toMatchObject({ reason: 'not-yet-valid' });
    const behind = await member(cluster, 'm', 'manager', now - 2 * HOUR);
    const late = await runHandshake(behind, await member(cluster, 'w', 'worker', now));
    expect(verifyManager(late.server, cluster.ID, now)).toMatchObject({ isAccepted: true });
  });

  test('fails when a certificate is used without its key', async () => {
    const cluster = await clusterWithRoot(now);
    const manager = await member(cluster, 'm', 'manager', now);
    const [worker, thief] = [await member(cluster, 'w', 'worker', now), await member(cluster, 't', 'worker', now)];
    const stolen: CertifiedNode = {
      ...worker,
      credentials: { ...thief.credentials, certificate: worker.credentials.certificate },
    };
    await expect(runHandshake(manager, stolen)).rejects.toThrow(/key values mismatch/);
  });
});
