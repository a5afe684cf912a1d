import { createPrivateKey, createPublicKey, type KeyObject, X509Certificate } from 'node:crypto';
import type { Instant, RucheError } from '../base/index.ts';
import { modelError, type SwarmSpec } from '../model/index.ts';
import type { KeyedCertificate } from './authority.ts';
import { caError } from './errors.ts';
import { certificatesIn, curveOf, loadX509 } from './x509.ts';

/** As in Swarm: a root that ends sooner would have to be replaced at once. */
const MIN_ROOT_VALIDITY_MS = 365 * 24 * 3_600_000;
const MIN_RSA_BITS = 2_048;
const SIGNATURE_HASHES: readonly string[] = ['SHA-256', 'SHA-384', 'SHA-512'];

/**
 * The root that a user brings (`--ca-cert`, `--ca-key`), its certificate in the form in which roots are stored; `undefined` when none is
 * given. Refuses what Swarm refuses, mostly in its words, and authorities whose key stays elsewhere, with what to do instead.
 */
export async function ownRoot(config: SwarmSpec['CAConfig'], now: Instant): Promise<KeyedCertificate | undefined> {
  const { ExternalCAs = [], SigningCACert = '', SigningCAKey = '' } = config ?? {};
  if (SigningCAKey !== '' && SigningCACert === '') throw modelError('signing-certificate-missing');
  if (ExternalCAs.length > 0 || (SigningCACert !== '' && SigningCAKey === '')) throw caError('external-ca-refused');
  if (SigningCACert === '') return undefined;
  const [certificate, ...others] = certificatesIn(SigningCACert);
  if (certificate === undefined) throw refused('there is no certificate in it');
  if (others.length > 0) throw caError('root-certificates-several');
  await checkCertificate(certificate, now);
  checkKey(new X509Certificate(certificate), SigningCAKey);
  return { certificate, privateKey: SigningCAKey };
}

async function checkCertificate(certificate: string, now: Instant): Promise<void> {
  const read = readCertificate(certificate);
  if (!read.ca || !read.checkIssued(read) || !read.verify(read.publicKey)) {
    throw refused('it is not a certificate authority that signed itself');
  }
  const x509 = await loadX509();
  const { signatureAlgorithm, ...root } = pick(new x509.X509Certificate(certificate), x509);
  if (!SIGNATURE_HASHES.includes(signatureAlgorithm)) {
    throw caError('root-signature-unsupported', { algorithm: signatureAlgorithm });
  }
  if (!root.mayCertify) throw refused('its key usage does not allow it to sign certificates');
  // The next root could not be signed by it: `docker swarm ca --rotate` would never work.
  if (root.pathLength === 0) throw refused('it allows no intermediate authorities (path length 0)');
  if (read.validFromDate.getTime() > now) throw refused('it is not valid yet');
  if (read.validToDate.getTime() < now) throw refused('it has expired');
  if (read.validToDate.getTime() < now + MIN_ROOT_VALIDITY_MS) throw caError('root-expires-soon');
}

function readCertificate(certificate: string): X509Certificate {
  try {
    return new X509Certificate(certificate);
  } catch (cause) {
    throw refused('it can not be read', cause);
  }
}

function pick(root: import('@peculiar/x509').X509Certificate, x509: typeof import('@peculiar/x509')) {
  const usages = root.getExtension(x509.KeyUsagesExtension)?.usages;
  return {
    signatureAlgorithm: root.signatureAlgorithm.hash.name,
    mayCertify: usages === undefined || (usages & x509.KeyUsageFlags.keyCertSign) !== 0,
    pathLength: root.getExtension(x509.BasicConstraintsExtension)?.pathLength,
  };
}

/** What is wrong is told without a word of the key. */
function checkKey(root: X509Certificate, pem: string): void {
  if (!isSupported(root.publicKey)) throw caError('root-key-unsupported');
  let key: KeyObject;
  try {
    key = createPrivateKey(pem);
  } catch {
    const reason = pem.includes('ENCRYPTED') ? 'it is encrypted: decrypt it first' : 'it can not be read';
    throw caError('root-key-malformed', { reason });
  }
  if (!createPublicKey(key).equals(root.publicKey)) throw caError('root-key-mismatch');
}

function isSupported(key: KeyObject): boolean {
  if (key.asymmetricKeyType === 'rsa') return (key.asymmetricKeyDetails?.modulusLength ?? 0) >= MIN_RSA_BITS;
  return curveOf(key) !== undefined;
}

function refused(reason: string, cause?: unknown): RucheError {
  return caError('root-certificate-invalid', { reason, ...(cause !== undefined && { cause }) });
}
