import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { clusterWithRoot, DAY, member } from '../../../test/support/ca/fixtures.ts';
import { certificateFacts, certify, renewalTime } from '../../ca/index.ts';
import { createLog } from '../../daemon/log.ts';
import type { NodeRole } from '../../model/index.ts';
import { rpcError } from '../../rpc/index.ts';
import { Renewer } from './certificate-renewer.ts';

/** A node with a certificate of 90 days, and what becomes of its requests. */
async function node(role: NodeRole = 'worker', aheadMs = 0) {
  const clock = new ManualClock(Date.UTC(2026, 0, 1));
  const cluster = await clusterWithRoot(clock.now());
  const made = await member(cluster, 'w', role, clock.now());
  let stored = { nodeId: made.node.ID as string, ...made.own };
  let current = made.node;
  const factsOf = (certificate: string) => certificateFacts(certificate) ?? expect.unreachable('no certificate');
  const state = { asked: 0, isReachable: true, role, aheadMs, signerAheadMs: 0 };
  const identity = {
    facts: factsOf(stored.certificate),
    tlsInfo: cluster.TLSInfo,
    identity: () => stored,
    renew: async (renewed: { certificate: string; privateKey: string }) => {
      stored = { nodeId: stored.nodeId, ...renewed };
      identity.facts = factsOf(stored.certificate);
    },
  };
  const ask = async (request: string) => {
    state.asked++;
    if (!state.isReachable) throw rpcError('peer-unreachable', { reason: 'cut off' });
    current = { ...current, Internal: { ...current.Internal, Role: state.role } };
    const now = clock.now() + state.signerAheadMs;
    const { certificate, node: listed } = await certify({ cluster, node: current, request, now });
    current = listed;
    return { certificate, rootCertificates: made.roots };
  };
  const random = new SeededRandom(1);
  const wall = { now: () => clock.now() + state.aheadMs };
  const renewer = new Renewer({ identity, ask, clock, wall, random, log: createLog('silent') });
  return { clock, identity, renewer, state };
}

test('a certificate is renewed at its time, before it ends, and not earlier', async () => {
  const { clock, identity, renewer, state } = await node();
  const first = identity.facts;
  const renewAt = renewalTime(first, clock.now(), new SeededRandom(1));
  expect(renewAt).toBeLessThan(first.validUntil - 15 * DAY);
  renewer.look();
  clock.advance(renewAt - clock.now() - 1);
  await new Promise((resolve) => setImmediate(resolve));
  expect(state.asked).toBe(0);
  clock.advance(2);
  await expect.poll(() => identity.facts.validUntil).toBeGreaterThan(first.validUntil);
  expect(state.asked).toBe(1);
  renewer.stop();
});

test('one that has ended is renewed at once, as soon as a manager answers', async () => {
  const { clock, identity, renewer, state } = await node();
  clock.advance(100 * DAY);
  state.isReachable = false;
  renewer.look();
  await expect.poll(() => state.asked).toBe(1);
  state.isReachable = true;
  await expect
    .poll(() => {
      // Past the pause after the failure.
      clock.advance(5_000);
      return identity.facts.validUntil > clock.now();
    })
    .toBe(true);
  expect(state.asked).toBe(2);
  renewer.stop();
});

test('another role, or another root, is a reason too; what is as it should be is none', async () => {
  const { identity, renewer, state } = await node();
  renewer.told('worker', identity.tlsInfo.CertIssuerPublicKey);
  expect(state.asked).toBe(0);
  state.role = 'manager';
  renewer.told('manager', undefined);
  await expect.poll(() => identity.facts.role).toBe('manager');
  expect(state.asked).toBe(1);
  renewer.stop();
});

test('a role that changes back while its certificate is made gets the next one without a pause', async () => {
  const { clock, identity, renewer, state } = await node();
  const { renew } = identity;
  identity.renew = (renewed) => {
    state.role = 'worker';
    renewer.told('worker', undefined);
    return renew(renewed);
  };
  state.role = 'manager';
  renewer.told('manager', undefined);
  await expect
    .poll(() => {
      clock.advance(0);
      return [state.asked, identity.facts.role];
    })
    .toEqual([2, 'worker']);
  renewer.stop();
});

test('a node whose clock is far ahead does not ask without end', async () => {
  const { clock, identity, renewer, state } = await node('worker', 80 * DAY);
  renewer.look();
  await expect.poll(() => state.asked).toBe(1);
  for (let sessions = 0; sessions < 20; sessions++) {
    await new Promise((resolve) => setTimeout(resolve, 2));
    clock.advance(10);
    renewer.told('worker', identity.tlsInfo.CertIssuerPublicKey);
  }
  expect(state.asked).toBeLessThanOrEqual(2);
  renewer.stop();
});

test('a manager that signed for itself while its clock was a year behind has a good certificate soon after the clock is set', async () => {
  const { clock, identity, renewer, state } = await node('manager', -365 * DAY);
  state.signerAheadMs = state.aheadMs;
  renewer.look();
  await expect.poll(() => identity.facts.validUntil).toBeLessThan(clock.now());
  clock.advance(1);
  state.aheadMs = 0;
  state.signerAheadMs = 0;
  clock.advance(15_000);
  await expect.poll(() => identity.facts.validUntil).toBeGreaterThan(clock.now());
  renewer.stop();
});
