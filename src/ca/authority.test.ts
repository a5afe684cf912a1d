import { createPrivateKey, X509Certificate } from 'node:crypto';
import { rootCertificates } from 'node:tls';
import { describe, expect, test } from 'vitest';
import { DAY, foreignRoot, HOUR } from '../../test/support/ca/fixtures.ts';
import type { ClusterId, NodeId } from '../model/index.ts';
import { createRoot, crossSign, parseSubject, trustInfo } from './authority.ts';
import { issueNodeCertificate, signNodeCertificate } from './node-certificate.ts';
import { newSigningRequest } from './signing-request.ts';
import { loadX509, toPem } from './x509.ts';

const NOW = Date.UTC(2026, 0, 2);
const identity = { nodeId: 'n'.repeat(25) as NodeId, clusterId: 'c'.repeat(25) as ClusterId, role: 'manager' } as const;
const validity = { now: NOW, expiryMs: 90 * DAY };

describe('root CA', () => {
  test('is self-signed, uses P-256, and is valid for 20 years, as in Swarm', async () => {
    const root = new X509Certificate((await createRoot(NOW)).certificate);
    expect(root.subject).toBe('CN=swarm-ca');
    expect(root.ca).toBe(true);
    expect(root.verify(root.publicKey)).toBe(true);
    expect(root.publicKey.asymmetricKeyDetails).toMatchObject({ namedCurve: 'prime256v1' });
    expect(root.validToDate.getTime()).toBe(NOW + 630_720_000_000);
  });

  test('reports its trust info as PEM and base64-encoded DER', async () => {
    const { certificate } = await createRoot(NOW);
    const info = trustInfo(certificate);
    expect(info.TrustRoot).toBe(certificate);
    expect(Buffer.from(info.CertIssuerSubject, 'base64').toString('latin1')).toContain('swarm-ca');
    const key = new X509Certificate(certificate).publicKey.export({ type: 'spki', format: 'der' });
    expect(info.CertIssuerPublicKey).toBe(key.toString('base64'));
  });

  test('keeps its subject, key and validity when cross-signed by another root', async () => {
    const [next, signer] = [await foreignRoot(NOW, { key: 'RSA 2048' }), await foreignRoot(NOW, { key: 'P-384' })];
    const [crossSigned, original] = [await crossSign(next.certificate, signer), next.certificate].map(
      (pem) => new X509Certificate(pem),
    );
    expect(crossSigned?.verify(new X509Certificate(signer.certificate).publicKey)).toBe(true);
    for (const field of ['subject', 'validFrom', 'validTo', 'ca'] as const)
      expect(crossSigned?.[field]).toBe(original?.[field]);
    expect(original && crossSigned?.publicKey.equals(original.publicKey)).toBe(true);
  });
});

describe('node certificate', () => {
  test('identifies the cluster, role and node, is signed by the root, and allows an hour of clock skew', async () => {
    const root = await createRoot(NOW);
    const issued = await issueNodeCertificate(root, identity, validity);
    const certificate = new X509Certificate(issued.certificate);
    expect(certificate.verify(new X509Certificate(root.certificate).publicKey)).toBe(true);
    expect(certificate.subject).toBe(`O=${identity.clusterId}\nOU=swarm-manager\nCN=${identity.nodeId}`);
    expect(certificate.subjectAltName).toBe(`DNS:swarm-manager, DNS:${identity.nodeId}, DNS:swarm-ca`);
    expect(certificate.validFromDate.getTime()).toBe(NOW - HOUR);
    expect(certificate.validToDate.getTime()).toBe(NOW + 90 * DAY + HOUR);
    expect(certificate.ca).toBe(false);
  });

  test('omits the manager names for a worker', async () => {
    const issued = await issueNodeCertificate(await createRoot(NOW), { ...identity, role: 'worker' }, validity);
    const names = new X509Certificate(issued.certificate).subjectAltName;
    expect(names).toBe(`DNS:swarm-worker, DNS:${identity.nodeId}`);
  });

  test('uses the key from the request and the identity from the manager', async () => {
    const { request, privateKey } = await newSigningRequest();
    const certificate = new X509Certificate(
      await signNodeCertificate(await createRoot(NOW), request, identity, validity),
    );
    expect(certificate.checkPrivateKey(createPrivateKey(privateKey))).toBe(true);
    expect(certificate.subject).toContain(identity.nodeId);
  });

  test.each([
    ['nothing', () => ''],
    ['a malformed request', () => 'x'.repeat(100)],
    ['an oversized request', () => 'x'.repeat(5_000)],
    ['a request with an invalid signature', (request: string) => tampered(request)],
  ])('is not issued for %s', async (_name, buildRequest) => {
    const { request } = await newSigningRequest();
    const signing = signNodeCertificate(await createRoot(NOW), buildRequest(request), identity, validity);
    await expect(signing).rejects.toMatchObject({ code: 'signing-request-invalid' });
  });
});

/** Corrupts the last byte of the request's signature. */
function tampered(request: string): string {
  const der = Buffer.from(request.replace(/-----[^-]+-----|\s/g, ''), 'base64');
  der[der.length - 1] = (der.at(-1) ?? 0) ^ 1;
  return toPem('CERTIFICATE REQUEST', der);
}

test('parses the same subject and key as the X.509 library, for Ruche and public roots', async () => {
  const x509 = await loadX509();
  for (const certificate of [(await createRoot(Date.UTC(2026, 0))).certificate, ...rootCertificates.slice(0, 30)]) {
    const { subjectName, publicKey } = new x509.X509Certificate(certificate);
    expect(parseSubject(certificate)).toEqual({
      subject: Buffer.from(subjectName.toArrayBuffer()),
      publicKey: Buffer.from(publicKey.rawData),
    });
  }
});
