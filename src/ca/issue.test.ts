import { expect, test } from 'vitest';
import { clusterWithRoot, DAY, HOUR, member } from '../../test/support/ca/fixtures.ts';
import type { Node } from '../model/index.ts';
import { type CertificateFacts, certificateFacts } from './certificate-info.ts';
import { certificateSeen, certify } from './issue.ts';
import { newSigningRequest } from './signing-request.ts';
import { judgePeer, mayBeNews } from './verify-peer.ts';

const NOW = Date.UTC(2026, 0, 2);

/** A worker of a cluster, and what happens when it asks for a certificate. */
async function scene() {
  const cluster = await clusterWithRoot(NOW);
  const { node, own } = await member(cluster, 'w', 'worker', NOW);
  const renew = async (from: Node, shown: CertificateFacts | undefined, now = NOW + DAY) => {
    const { request } = await newSigningRequest();
    const issued = await certify({ cluster, node: from, request, now, ...(shown && { shown }) });
    return { node: issued.node, facts: factsOf(issued.certificate) };
  };
  const isGood = (facts: CertificateFacts, of: Node) =>
    judgePeer({ ...facts, isSigned: true }, { cluster: () => cluster, get: () => of }, { now: NOW + DAY }).isAccepted;
  return { cluster, node, first: factsOf(own.certificate), renew, isGood };
}

function factsOf(certificate: string): CertificateFacts {
  const facts = certificateFacts(certificate);
  if (facts === undefined) throw new Error('no certificate of a node');
  return facts;
}

test('a node keeps the certificate that it has until it shows the new one, whichever of the answers it got', async () => {
  const { node, first, renew, isGood } = await scene();
  const lost = await renew(node, first);
  const second = await renew(lost.node, first);
  expect([first, lost.facts, second.facts].map((facts) => isGood(facts, second.node))).toEqual([true, true, true]);
  const kept = certificateSeen(second.node, lost.facts);
  expect([first, lost.facts, second.facts].map((facts) => isGood(facts, kept))).toEqual([false, true, false]);
  expect(certificateSeen(second.node, first)).toBe(second.node);
  const settled = certificateSeen(second.node, second.facts);
  expect([first, lost.facts, second.facts].map((facts) => isGood(facts, settled))).toEqual([false, false, true]);
  expect(certificateSeen(settled, second.facts)).toBe(settled);
});

test('a node that joins has no other certificate', async () => {
  const { node, first, renew, isGood } = await scene();
  const joined = await renew(node, undefined);
  expect(isGood(first, joined.node)).toBe(false);
  expect(joined.node.Internal.Certificates).toEqual([
    { Fingerprint: joined.facts.fingerprint, ValidFrom: NOW + DAY - HOUR, ValidUntil: NOW + 91 * DAY + HOUR },
  ]);
});

test('a certificate that the store did not know of is listed when it is seen', async () => {
  const { node, first } = await scene();
  const { Certificates: _lost, ...Internal } = node.Internal;
  expect(certificateSeen({ ...node, Internal }, first)).toEqual(node);
});

test('a node that was asked for a certificate of one root, and got one of another, is asked no more', async () => {
  const { cluster, node, first, renew } = await scene();
  expect((await renew(node, first)).node.Internal).not.toHaveProperty('WantedIssuer');
  const asked: Node = { ...node, Internal: { ...node.Internal, WantedIssuer: 'a root that was given up' } };
  expect((await renew(asked, first)).node.Internal.WantedIssuer).toBe(cluster.TLSInfo.CertIssuerPublicKey);
});

test('the role is the store’s, and the expiry that of the cluster', async () => {
  const { cluster, node } = await scene();
  const promoted: Node = { ...node, Internal: { ...node.Internal, Role: 'manager' } };
  const short = { ...cluster, Spec: { CAConfig: { NodeCertExpiry: 3_600_000_000_000 } } };
  const { request } = await newSigningRequest();
  const now = NOW + DAY;
  const { certificate } = await certify({ cluster: short, node: promoted, request, now });
  expect(factsOf(certificate)).toMatchObject({ role: 'manager', validFrom: now - HOUR, validUntil: now + 2 * HOUR });
});

test('a certificate is newer than those before it, also within a second and by a clock that is behind', async () => {
  const { node, first, renew } = await scene();
  const promoted: Node = { ...node, Internal: { ...node.Internal, Role: 'manager' } };
  const behind = { cluster: () => undefined, get: () => node };
  for (const now of [NOW, NOW + 999, NOW - HOUR / 2]) {
    const { facts } = await renew(promoted, first, now);
    expect(facts.validFrom).toBe(first.validFrom + 1_000);
    expect(mayBeNews(facts, behind)).toBe(true);
  }
  // It would not be good yet.
  expect((await renew(promoted, first, NOW - 2 * HOUR)).facts.validFrom).toBe(NOW - 3 * HOUR);
});
