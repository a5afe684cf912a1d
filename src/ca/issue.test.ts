import { expect, test } from 'vitest';
import { clusterWithRoot, DAY, HOUR, member } from '../../test/support/ca/fixtures.ts';
import type { Node } from '../model/index.ts';
import { type CertificateInfo, parseNodeCertificate } from './certificate-info.ts';
import { certify, recordCertificateUse } from './issue.ts';
import { newSigningRequest } from './signing-request.ts';
import { mayBeNewerThanStore, verifyPeer } from './verify-peer.ts';

const NOW = Date.UTC(2026, 0, 2);

/** Creates a cluster with one worker, and helpers to renew and verify its certificates. */
async function setup() {
  const cluster = await clusterWithRoot(NOW);
  const { node, credentials } = await member(cluster, 'w', 'worker', NOW);
  const renew = async (from: Node, presented: CertificateInfo | undefined, now = NOW + DAY) => {
    const { request } = await newSigningRequest();
    const issued = await certify({ cluster, node: from, request, now, ...(presented && { presented }) });
    return { node: issued.node, info: parseInfo(issued.certificate) };
  };
  const isAccepted = (info: CertificateInfo, storedNode: Node) =>
    verifyPeer({ ...info, isSigned: true }, { cluster: () => cluster, get: () => storedNode }, { now: NOW + DAY })
      .isAccepted;
  return { cluster, node, first: parseInfo(credentials.certificate), renew, isAccepted };
}

function parseInfo(certificate: string): CertificateInfo {
  const info = parseNodeCertificate(certificate);
  if (info === undefined) throw new Error('expected a node certificate');
  return info;
}

test('keeps the old certificate valid until the node uses any of the new ones', async () => {
  const { node, first, renew, isAccepted } = await setup();
  const lost = await renew(node, first);
  const second = await renew(lost.node, first);
  expect([first, lost.info, second.info].map((info) => isAccepted(info, second.node))).toEqual([true, true, true]);
  const usedLost = recordCertificateUse(second.node, lost.info);
  expect([first, lost.info, second.info].map((info) => isAccepted(info, usedLost))).toEqual([false, true, false]);
  expect(recordCertificateUse(second.node, first)).toBe(second.node);
  const settled = recordCertificateUse(second.node, second.info);
  expect([first, lost.info, second.info].map((info) => isAccepted(info, settled))).toEqual([false, false, true]);
  expect(recordCertificateUse(settled, second.info)).toBe(settled);
});

test('lists only the new certificate for a joining node', async () => {
  const { node, first, renew, isAccepted } = await setup();
  const joined = await renew(node, undefined);
  expect(isAccepted(first, joined.node)).toBe(false);
  expect(joined.node.Internal.Certificates).toEqual([
    { Fingerprint: joined.info.fingerprint, ValidFrom: NOW + DAY - HOUR, ValidUntil: NOW + 91 * DAY + HOUR },
  ]);
});

test('records an unlisted certificate when the node uses it', async () => {
  const { node, first } = await setup();
  const { Certificates: _lost, ...Internal } = node.Internal;
  expect(recordCertificateUse({ ...node, Internal }, first)).toEqual(node);
});

test('clears a rotation request for an abandoned root by issuing from the current one', async () => {
  const { cluster, node, first, renew } = await setup();
  expect((await renew(node, first)).node.Internal).not.toHaveProperty('DesiredIssuer');
  const rotating: Node = { ...node, Internal: { ...node.Internal, DesiredIssuer: 'an abandoned root' } };
  expect((await renew(rotating, first)).node.Internal.DesiredIssuer).toBe(cluster.TLSInfo.CertIssuerPublicKey);
});

test('takes the role from the store and the expiry from the cluster spec', async () => {
  const { cluster, node } = await setup();
  const promoted: Node = { ...node, Internal: { ...node.Internal, Role: 'manager' } };
  const short = { ...cluster, Spec: { CAConfig: { NodeCertExpiry: 3_600_000_000_000 } } };
  const { request } = await newSigningRequest();
  const now = NOW + DAY;
  const { certificate } = await certify({ cluster: short, node: promoted, request, now });
  expect(parseInfo(certificate)).toMatchObject({ role: 'manager', validFrom: now - HOUR, validUntil: now + 2 * HOUR });
});

test('starts a certificate after its predecessors, even within one second or with a slow clock', async () => {
  const { node, first, renew } = await setup();
  const promoted: Node = { ...node, Internal: { ...node.Internal, Role: 'manager' } };
  const behind = { cluster: () => undefined, get: () => node };
  for (const now of [NOW, NOW + 999, NOW - HOUR / 2]) {
    const { info } = await renew(promoted, first, now);
    expect(info.validFrom).toBe(first.validFrom + 1_000);
    expect(mayBeNewerThanStore(info, behind)).toBe(true);
  }
  // A later start would make the certificate not yet valid.
  expect((await renew(promoted, first, NOW - 2 * HOUR)).info.validFrom).toBe(NOW - 3 * HOUR);
});
