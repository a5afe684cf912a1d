import { createHash, webcrypto } from 'node:crypto';
import type { Instant } from '../base/index.ts';
import type { Cluster } from '../model/index.ts';
import { toPem } from './pem.ts';
import { subjectOf } from './subject.ts';
import { CURVE, loadX509, newSerialNumber, SIGNATURE, signingKey } from './x509.ts';

/** Swarm's: 20 years. */
const ROOT_VALIDITY_MS = 630_720_000_000;
/** Certificates begin this long before they are issued and end this long after their expiry, for clocks that disagree. */
export const CLOCK_TOLERANCE_MS = 3_600_000;

/** A certificate, with the intermediates that lead to a root behind it, and its key; all PEM. */
export interface KeyedCertificate {
  readonly certificate: string;
  readonly privateKey: string;
}

/** A new root: ECDSA P-256, self-signed, CN `swarm-ca`, 20 years. */
export async function createRoot(now: Instant): Promise<KeyedCertificate> {
  const x509 = await loadX509();
  const keys = await webcrypto.subtle.generateKey(CURVE, true, ['sign', 'verify']);
  const certificate = await x509.X509CertificateGenerator.create(
    {
      serialNumber: newSerialNumber(),
      subject: 'CN=swarm-ca',
      issuer: 'CN=swarm-ca',
      notBefore: new Date(now - CLOCK_TOLERANCE_MS),
      notAfter: new Date(now + ROOT_VALIDITY_MS),
      signingAlgorithm: SIGNATURE,
      publicKey: keys.publicKey,
      signingKey: keys.privateKey,
      extensions: [
        new x509.BasicConstraintsExtension(true, undefined, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
        await x509.SubjectKeyIdentifierExtension.create(keys.publicKey, false, webcrypto),
      ],
    },
    webcrypto,
  );
  const privateKey = await webcrypto.subtle.exportKey('pkcs8', keys.privateKey);
  return {
    certificate: toPem('CERTIFICATE', new Uint8Array(certificate.rawData)),
    privateKey: toPem('PRIVATE KEY', new Uint8Array(privateKey)),
  };
}

/**
 * The certificate of root `next` once more, signed by root `signer`: who trusts only the signer then trusts what `next` issues. Subject,
 * key, key identifier and dates are those of `next`, so that either leads from a node's certificate to a root.
 */
export async function crossSign(next: string, signer: KeyedCertificate): Promise<string> {
  const x509 = await loadX509();
  const template = new x509.X509Certificate(next);
  const issuer = new x509.X509Certificate(signer.certificate);
  const signing = signingKey(signer.privateKey);
  const subjectKey = template.getExtension(x509.SubjectKeyIdentifierExtension);
  const issuerKey = issuer.getExtension(x509.SubjectKeyIdentifierExtension);
  const certificate = await x509.X509CertificateGenerator.create(
    {
      serialNumber: newSerialNumber(),
      subject: template.subjectName,
      issuer: issuer.subjectName,
      notBefore: template.notBefore,
      notAfter: template.notAfter,
      signingAlgorithm: signing.algorithm,
      publicKey: template.publicKey,
      signingKey: signing.key,
      extensions: [
        new x509.BasicConstraintsExtension(true, undefined, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
        ...(subjectKey === null ? [] : [new x509.SubjectKeyIdentifierExtension(subjectKey.keyId)]),
        ...(issuerKey === null ? [] : [new x509.AuthorityKeyIdentifierExtension(issuerKey.keyId)]),
      ],
    },
    webcrypto,
  );
  return toPem('CERTIFICATE', new Uint8Array(certificate.rawData));
}

/** What `docker swarm ca` and node descriptions show of a root: PEM, and base64 of the DER of subject and public key. */
export function trustInfo(rootCertificate: string): Cluster['TLSInfo'] {
  const { subject, publicKey } = subjectOf(rootCertificate);
  return {
    TrustRoot: rootCertificate,
    CertIssuerSubject: subject.toString('base64'),
    CertIssuerPublicKey: publicKey.toString('base64'),
  };
}

/** SHA-256 of the root's PEM, as join tokens carry it. */
export function rootDigest(rootCertificate: string): Uint8Array {
  return createHash('sha256').update(rootCertificate).digest();
}
