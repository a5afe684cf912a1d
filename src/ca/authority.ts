import { createHash, webcrypto, X509Certificate } from 'node:crypto';
import { assert, type Instant } from '../base/index.ts';
import type { Cluster } from '../model/index.ts';
import { CURVE, loadX509, newSerialNumber, SIGNATURE, signingKey, toPem } from './x509.ts';

/** 20 years, as in Swarm. */
const ROOT_VALIDITY_MS = 630_720_000_000;
/** Allowance for clock skew, added to both ends of a certificate's validity period. */
export const CLOCK_TOLERANCE_MS = 3_600_000;

/** A certificate, followed by any intermediates, and its private key. Both are PEM. */
export interface KeyedCertificate {
  readonly certificate: string;
  readonly privateKey: string;
}

/** Creates a self-signed root CA with an ECDSA P-256 key and a validity of 20 years. */
export async function createRoot(now: Instant, commonName = 'swarm-ca'): Promise<KeyedCertificate> {
  const x509 = await loadX509();
  const keys = await webcrypto.subtle.generateKey(CURVE, true, ['sign', 'verify']);
  const certificate = await x509.X509CertificateGenerator.create(
    {
      serialNumber: newSerialNumber(),
      subject: `CN=${commonName}`,
      issuer: `CN=${commonName}`,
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
 * Cross-signs the root certificate `next` with the root `signer`, so that nodes that trust only `signer` accept
 * certificates issued by `next`. The result has the subject, key, key identifier and validity of `next`, so either one
 * completes a node's chain.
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

/** Returns the `TLSInfo` of a root: its PEM, and its subject and public key as base64-encoded DER. */
export function trustInfo(rootCertificate: string): Cluster['TLSInfo'] {
  const { subject, publicKey } = parseSubject(rootCertificate);
  return {
    TrustRoot: rootCertificate,
    CertIssuerSubject: subject.toString('base64'),
    CertIssuerPublicKey: publicKey.toString('base64'),
  };
}

/** Returns the SHA-256 digest of the root's PEM, which join tokens contain. */
export function rootDigest(rootCertificate: string): Uint8Array {
  return createHash('sha256').update(rootCertificate).digest();
}

const VERSION_TAG = 0xa0;

/**
 * Returns the subject and public key of a PEM certificate as DER (RFC 5280, section 4.1). Throws if the input is not a
 * certificate.
 *
 * Node.js exposes names only as strings, and loading the X.509 library for this would account for a sixth of the
 * daemon's startup time.
 *
 * TBSCertificate: | version? | serial number | algorithm | issuer | validity | subject | public key | ... |
 */
export function parseSubject(certificate: string): { readonly subject: Buffer; readonly publicKey: Buffer } {
  const [tbsCertificate] = derElements(new X509Certificate(certificate).raw);
  assert(tbsCertificate, 'certificate has no TBSCertificate');
  const [subject, publicKey] = derElements(tbsCertificate)
    .filter(([tag]) => tag !== VERSION_TAG)
    .slice(4);
  assert(subject && publicKey, 'certificate has no subject or public key');
  return { subject, publicKey };
}

/** Splits a DER sequence that OpenSSL has already validated into its elements, each including its tag and length. */
function derElements(sequence: Buffer): readonly Buffer[] {
  const elements: Buffer[] = [];
  for (let at = extentAt(sequence, 0).content; at < sequence.length;) {
    const { end } = extentAt(sequence, at);
    elements.push(sequence.subarray(at, end));
    at = end;
  }
  return elements;
}

// DER element: | u8 tag | u8 length, or 0x80 + the number of length bytes | length bytes | content |
function extentAt(bytes: Buffer, at: number): { readonly content: number; readonly end: number } {
  const first = bytes.readUInt8(at + 1);
  const lengthBytes = first < 0x80 ? 0 : first - 0x80;
  const content = at + 2 + lengthBytes;
  return { content, end: content + (first < 0x80 ? first : bytes.readUIntBE(at + 2, lengthBytes)) };
}
