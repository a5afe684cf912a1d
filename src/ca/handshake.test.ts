import { describe, expect, test } from 'vitest';
import { clusterWithRoot, DAY, HOUR, type Member, meet, member } from '../../test/support/ca/fixtures.ts';
import { judgeManager, judgePeer } from './verify-peer.ts';

/** Handshakes go by the machine's clock. */
const now = Date.now();

describe('a handshake', () => {
  test('tells both ends who the other is', async () => {
    const cluster = await clusterWithRoot(now);
    const manager = await member(cluster, 'm', 'manager', now);
    const worker = await member(cluster, 'w', 'worker', now);
    const { server, client } = await meet(manager, worker);
    expect(judgeManager(server, cluster.ID, now)).toEqual({ isAccepted: true, nodeId: manager.node.ID });
    const store = { cluster: () => cluster, get: () => worker.node };
    expect(judgePeer(client, store, { now })).toMatchObject({ isAccepted: true, nodeId: worker.node.ID });
  });

  test('lets a machine without a certificate ask to join, and does not let a worker pass for a manager', async () => {
    const cluster = await clusterWithRoot(now);
    const manager = await member(cluster, 'm', 'manager', now);
    const worker = await member(cluster, 'w', 'worker', now);
    const joining = await meet(manager, { roots: worker.roots });
    expect(joining.client).toBeUndefined();
    expect(judgeManager(joining.server, undefined, now)).toMatchObject({ isAccepted: true });
    const posing = await meet(worker, manager);
    expect(judgeManager(posing.server, cluster.ID, now)).toMatchObject({ why: 'untrusted' });
  });

  test('with a manager of another root is worth nothing, though that has the same name', async () => {
    const [cluster, other] = [await clusterWithRoot(now), await clusterWithRoot(now)];
    const stranger = await member(other, 'm', 'manager', now);
    const worker = await member(cluster, 'w', 'worker', now);
    const { server, client } = await meet(stranger, worker);
    expect(judgeManager(server, cluster.ID, now)).toMatchObject({ why: 'untrusted' });
    expect(client?.nodeId).toBe(worker.node.ID);
  });

  test('comes about with certificates that ended 10 days ago: managers find each other, workers renew', async () => {
    const then = now - 100 * DAY;
    const cluster = await clusterWithRoot(then);
    const [one, two] = [await member(cluster, 'a', 'manager', then), await member(cluster, 'b', 'manager', then)];
    const store = { cluster: () => cluster, get: () => two.node };
    const { server, client } = await meet(one, two);
    expect(judgePeer(client, store, { now })).toMatchObject({ why: 'expired' });
    expect(judgePeer(client, store, { now, isExpiryTolerated: true })).toMatchObject({
      isAccepted: true,
      mustRenew: true,
    });
    expect(judgeManager(server, cluster.ID, now)).toMatchObject({ why: 'expired' });
  });

  test('with a manager whose clock is 2 hours ahead is refused with both times', async () => {
    const cluster = await clusterWithRoot(now);
    const ahead = await member(cluster, 'm', 'manager', now + 2 * HOUR);
    const { server } = await meet(ahead, await member(cluster, 'w', 'worker', now));
    expect(judgeManager(server, cluster.ID, now)).toMatchObject({ why: 'not-yet-valid' });
    const behind = await member(cluster, 'm', 'manager', now - 2 * HOUR);
    const late = await meet(behind, await member(cluster, 'w', 'worker', now));
    expect(judgeManager(late.server, cluster.ID, now)).toMatchObject({ isAccepted: true });
  });

  test('fails for who has a certificate without its key', async () => {
    const cluster = await clusterWithRoot(now);
    const manager = await member(cluster, 'm', 'manager', now);
    const [worker, thief] = [await member(cluster, 'w', 'worker', now), await member(cluster, 't', 'worker', now)];
    const stolen: Member = { ...worker, own: { ...thief.own, certificate: worker.own.certificate } };
    await expect(meet(manager, stolen)).rejects.toThrow(/key values mismatch/);
  });
});
