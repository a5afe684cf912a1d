import { createPrivateKey, X509Certificate } from 'node:crypto';
import { rootCertificates } from 'node:tls';
import { describe, expect, test } from 'vitest';
import { DAY, foreignRoot, HOUR } from '../../test/support/ca/fixtures.ts';
import type { ClusterId, NodeId } from '../model/index.ts';
import { createRoot, crossSign, subjectOf, trustInfo } from './authority.ts';
import { issueNodeCertificate, signNodeCertificate } from './node-certificate.ts';
import { newSigningRequest } from './signing-request.ts';
import { loadX509, toPem } from './x509.ts';

const NOW = Date.UTC(2026, 0, 2);
const identity = { nodeId: 'n'.repeat(25) as NodeId, clusterId: 'c'.repeat(25) as ClusterId, role: 'manager' } as const;
const validity = { now: NOW, expiryMs: 90 * DAY };

describe('a root', () => {
  test('is Swarm’s: self-signed, P-256, 20 years', async () => {
    const root = new X509Certificate((await createRoot(NOW)).certificate);
    expect(root.subject).toBe('CN=swarm-ca');
    expect(root.ca).toBe(true);
    expect(root.verify(root.publicKey)).toBe(true);
    expect(root.publicKey.asymmetricKeyDetails).toMatchObject({ namedCurve: 'prime256v1' });
    expect(root.validToDate.getTime()).toBe(NOW + 630_720_000_000);
  });

  test('shows what clients compare: PEM and DER in base64', async () => {
    const { certificate } = await createRoot(NOW);
    const info = trustInfo(certificate);
    expect(info.TrustRoot).toBe(certificate);
    expect(Buffer.from(info.CertIssuerSubject, 'base64').toString('latin1')).toContain('swarm-ca');
    const key = new X509Certificate(certificate).publicKey.export({ type: 'spki', format: 'der' });
    expect(info.CertIssuerPublicKey).toBe(key.toString('base64'));
  });

  test('that another one signed has its name, key and dates, and that one’s signature', async () => {
    const [next, signer] = [await foreignRoot(NOW, { key: 'RSA 2048' }), await foreignRoot(NOW, { key: 'P-384' })];
    const [crossed, original] = [await crossSign(next.certificate, signer), next.certificate].map(
      (pem) => new X509Certificate(pem),
    );
    expect(crossed?.verify(new X509Certificate(signer.certificate).publicKey)).toBe(true);
    for (const field of ['subject', 'validFrom', 'validTo', 'ca'] as const)
      expect(crossed?.[field]).toBe(original?.[field]);
    expect(original && crossed?.publicKey.equals(original.publicKey)).toBe(true);
  });
});

describe('a node’s certificate', () => {
  test('names cluster, role and node, is signed by the root and good an hour longer on both sides', async () => {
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

  test('of a worker is not good for the names of managers', async () => {
    const issued = await issueNodeCertificate(await createRoot(NOW), { ...identity, role: 'worker' }, validity);
    const names = new X509Certificate(issued.certificate).subjectAltName;
    expect(names).toBe(`DNS:swarm-worker, DNS:${identity.nodeId}`);
  });

  test('certifies the key of the request, and says of the node what the manager knows', async () => {
    const { request, privateKey } = await newSigningRequest();
    const certificate = new X509Certificate(
      await signNodeCertificate(await createRoot(NOW), request, identity, validity),
    );
    expect(certificate.checkPrivateKey(createPrivateKey(privateKey))).toBe(true);
    expect(certificate.subject).toContain(identity.nodeId);
  });

  test.each([
    ['nothing', () => ''],
    ['something else', () => 'x'.repeat(100)],
    ['too much', () => 'x'.repeat(5_000)],
    ['a request whose key was exchanged', (request: string) => tampered(request)],
  ])('is not made for %s', async (_name, requestOf) => {
    const { request } = await newSigningRequest();
    const signing = signNodeCertificate(await createRoot(NOW), requestOf(request), identity, validity);
    await expect(signing).rejects.toMatchObject({ code: 'signing-request-invalid' });
  });
});

/** The last byte of the signature is another one. */
function tampered(request: string): string {
  const der = Buffer.from(request.replace(/-----[^-]+-----|\s/g, ''), 'base64');
  der[der.length - 1] = (der.at(-1) ?? 0) ^ 1;
  return toPem('CERTIFICATE REQUEST', der);
}

test('subject and key are those that the library finds, in our root and in those of others', async () => {
  const x509 = await loadX509();
  for (const certificate of [(await createRoot(Date.UTC(2026, 0))).certificate, ...rootCertificates.slice(0, 30)]) {
    const { subjectName, publicKey } = new x509.X509Certificate(certificate);
    expect(subjectOf(certificate)).toEqual({
      subject: Buffer.from(subjectName.toArrayBuffer()),
      publicKey: Buffer.from(publicKey.rawData),
    });
  }
});
