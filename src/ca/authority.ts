import { createHash, webcrypto, X509Certificate } from 'node:crypto';
import { assert, type Instant } from '../base/index.ts';
import type { Cluster } from '../model/index.ts';
import { CURVE, loadX509, newSerialNumber, SIGNATURE, signingKey, toPem } from './x509.ts';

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

const VERSION_TAG = 0xa0;

/**
 * Name and public key of a certificate's subject, DER (RFC 5280, 4.1). Throws on what is no certificate (PEM). Node tells names as text alone,
 * and to load the library of certificates for this would be a sixth of every start of a daemon.
 *
 *     signed part: | version? | serial number | algorithm | issuer | validity | subject | public key | … |
 */
export function subjectOf(certificate: string): { readonly subject: Buffer; readonly publicKey: Buffer } {
  const [signed] = elementsOf(new X509Certificate(certificate).raw);
  assert(signed, 'a certificate has a signed part');
  const [subject, publicKey] = elementsOf(signed)
    .filter(([tag]) => tag !== VERSION_TAG)
    .slice(4);
  assert(subject && publicKey, 'a certificate has a subject and a key');
  return { subject, publicKey };
}

/** Of a sequence that OpenSSL has read, each with its tag and length. */
function elementsOf(sequence: Buffer): readonly Buffer[] {
  const elements: Buffer[] = [];
  for (let at = extentAt(sequence, 0).content; at < sequence.length; ) {
    const { end } = extentAt(sequence, at);
    elements.push(sequence.subarray(at, end));
    at = end;
  }
  return elements;
}

// element: | u8 tag | u8 length, or 0x80 + the number of bytes that hold it | … | content |
function extentAt(bytes: Buffer, at: number): { readonly content: number; readonly end: number } {
  const first = bytes.readUInt8(at + 1);
  const lengthBytes = first < 0x80 ? 0 : first - 0x80;
  const content = at + 2 + lengthBytes;
  return { content, end: content + (first < 0x80 ? first : bytes.readUIntBE(at + 2, lengthBytes)) };
}
