import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { clusterWithRoot, DAY, member } from '../../../test/support/ca/fixtures.ts';
import { certify, parseNodeCertificate, renewalTime } from '../../ca/index.ts';
import { createLog } from '../../daemon/log.ts';
import type { NodeRole } from '../../model/index.ts';
import { rpcError } from '../../rpc/index.ts';
import { CertificateRenewer } from './certificate-renewer.ts';

/** Sets up a node with a 90-day certificate and a fake manager that handles its renewal requests. */
async function setUp(role: NodeRole = 'worker', aheadMs = 0) {
  const clock = new ManualClock(Date.UTC(2026, 0, 1));
  const cluster = await clusterWithRoot(clock.now());
  const created = await member(cluster, 'w', role, clock.now());
  let stored = { nodeId: created.node.ID as string, ...created.credentials };
  let current = created.node;
  const parseInfo = (certificate: string) => parseNodeCertificate(certificate) ?? expect.unreachable('no certificate');
  const state = { requests: 0, isReachable: true, role, aheadMs, signerAheadMs: 0 };
  const identity = {
    certificateInfo: parseInfo(stored.certificate),
    tlsInfo: cluster.TLSInfo,
    identity: () => stored,
    renew: async (renewed: { certificate: string; privateKey: string }) => {
      stored = { nodeId: stored.nodeId, ...renewed };
      identity.certificateInfo = parseInfo(stored.certificate);
    },
  };
  const requestCertificate = async (request: string) => {
    state.requests++;
    if (!state.isReachable) throw rpcError('peer-unreachable', { reason: 'cut off' });
    current = { ...current, Internal: { ...current.Internal, Role: state.role } };
    const now = clock.now() + state.signerAheadMs;
    const { certificate, node: listed } = await certify({ cluster, node: current, request, now });
    current = listed;
    return { certificate, rootCertificates: created.roots };
  };
  const random = new SeededRandom(1);
  const wall = { now: () => clock.now() + state.aheadMs };
  const renewer = new CertificateRenewer({
    identity,
    requestCertificate,
    clock,
    wall,
    random,
    log: createLog('silent'),
  });
  return { clock, identity, renewer, state };
}

test('renews a certificate at its renewal time, well before expiry, and not earlier', async () => {
  const { clock, identity, renewer, state } = await setUp();
  const first = identity.certificateInfo;
  const renewAt = renewalTime(first, clock.now(), new SeededRandom(1));
  expect(renewAt).toBeLessThan(first.validUntil - 15 * DAY);
  renewer.check();
  clock.advance(renewAt - clock.now() - 1);
  await new Promise((resolve) => setImmediate(resolve));
  expect(state.requests).toBe(0);
  clock.advance(2);
  await expect.poll(() => identity.certificateInfo.validUntil).toBeGreaterThan(first.validUntil);
  expect(state.requests).toBe(1);
  renewer.stop();
});

test('renews an expired certificate as soon as a manager responds', async () => {
  const { clock, identity, renewer, state } = await setUp();
  clock.advance(100 * DAY);
  state.isReachable = false;
  renewer.check();
  await expect.poll(() => state.requests).toBe(1);
  state.isReachable = true;
  await expect
    .poll(() => {
      // Advance past the backoff after the failure.
      clock.advance(5_000);
      return identity.certificateInfo.validUntil > clock.now();
    })
    .toBe(true);
  expect(state.requests).toBe(2);
  renewer.stop();
});

test('renews when the role changes, but not when the role and issuer already match', async () => {
  const { identity, renewer, state } = await setUp();
  renewer.setDesired('worker', identity.tlsInfo.CertIssuerPublicKey);
  expect(state.requests).toBe(0);
  state.role = 'manager';
  renewer.setDesired('manager', undefined);
  await expect.poll(() => identity.certificateInfo.role).toBe('manager');
  expect(state.requests).toBe(1);
  renewer.stop();
});

test('renews again without backoff if the role changes back during a renewal', async () => {
  const { clock, identity, renewer, state } = await setUp();
  const { renew } = identity;
  identity.renew = (renewed) => {
    state.role = 'worker';
    renewer.setDesired('worker', undefined);
    return renew(renewed);
  };
  state.role = 'manager';
  renewer.setDesired('manager', undefined);
  await expect
    .poll(() => {
      clock.advance(0);
      return [state.requests, identity.certificateInfo.role];
    })
    .toEqual([2, 'worker']);
  renewer.stop();
});

test("backs off when the node's clock is far ahead", async () => {
  const { clock, identity, renewer, state } = await setUp('worker', 80 * DAY);
  renewer.check();
  await expect.poll(() => state.requests).toBe(1);
  for (let sessions = 0; sessions < 20; sessions++) {
    await new Promise((resolve) => setTimeout(resolve, 2));
    clock.advance(10);
    renewer.setDesired('worker', identity.tlsInfo.CertIssuerPublicKey);
  }
  expect(state.requests).toBeLessThanOrEqual(2);
  renewer.stop();
});

test("renews a manager's self-issued certificate soon after its clock is corrected by a year", async () => {
  const { clock, identity, renewer, state } = await setUp('manager', -365 * DAY);
  state.signerAheadMs = state.aheadMs;
  renewer.check();
  await expect.poll(() => identity.certificateInfo.validUntil).toBeLessThan(clock.now());
  clock.advance(1);
  state.aheadMs = 0;
  state.signerAheadMs = 0;
  clock.advance(15_000);
  await expect.poll(() => identity.certificateInfo.validUntil).toBeGreaterThan(clock.now());
  renewer.stop();
});
