import { createPrivateKey, createPublicKey, type KeyObject, X509Certificate } from 'node:crypto';
import type { Instant, RucheError } from '../base/index.ts';
import { modelError, type SwarmSpec } from '../model/index.ts';
import { createRoot, type KeyedCertificate } from './authority.ts';
import { caError } from './errors.ts';
import { checkExternalCa, externalCasOf } from './external-ca.ts';
import type { Issuer } from './node-certificate.ts';
import { curveOf, isSamePublicKey, loadX509, splitCertificates } from './x509.ts';

/** One year, as in Swarm. A root that expires sooner would need to be rotated almost immediately. */
const MIN_ROOT_VALIDITY_MS = 365 * 24 * 3_600_000;
const MIN_RSA_BITS = 2_048;
const SIGNATURE_HASHES: readonly string[] = ['SHA-256', 'SHA-384', 'SHA-512'];

/**
 * Validates a user-supplied root CA (`--ca-cert`, `--ca-key`) and returns it with the certificate in normalized form.
 * Returns `undefined` if none was supplied. The private key is empty if only the certificate was supplied.
 *
 * Rejects the same roots as Swarm, mostly with its messages, and also rejects malformed external CAs.
 */
export async function parseCustomRoot(
  config: SwarmSpec['CAConfig'],
  now: Instant,
): Promise<KeyedCertificate | undefined> {
  const { ExternalCAs = [], SigningCACert = '', SigningCAKey = '' } = config ?? {};
  if (SigningCAKey !== '' && SigningCACert === '') throw modelError('signing-certificate-missing');
  for (const server of ExternalCAs) checkExternalCa(server);
  if (SigningCACert === '') return undefined;
  const [certificate, ...others] = splitCertificates(SigningCACert);
  if (certificate === undefined) throw invalidRootError('no certificate found');
  if (others.length > 0) throw caError('root-certificates-multiple');
  await checkCertificate(certificate, now);
  checkKey(new X509Certificate(certificate), SigningCAKey);
  return { certificate, privateKey: SigningCAKey };
}

/**
 * Returns the root of a new swarm: the supplied root, the root of its external CAs, or else a generated one.
 *
 * Throws the errors of `parseCustomRoot`, and if the root and the external CAs do not belong together.
 */
export async function initialIssuer(config: SwarmSpec['CAConfig'], now: Instant): Promise<Issuer> {
  const { ExternalCAs: servers = [] } = config ?? {};
  const SigningCACert = config?.SigningCACert || servers.find(({ CACert }) => CACert)?.CACert || '';
  const root = await parseCustomRoot({ ...config, SigningCACert }, now);
  if (root === undefined) {
    if (servers.length > 0) throw caError('external-ca-root-missing');
    return await createRoot(now);
  }
  if (externalCasOf(config, root.certificate).length < servers.length)
    throw caError('external-ca-invalid', { reason: 'all servers must have the same root certificate' });
  if (root.privateKey === '' && servers.length === 0) throw caError('external-ca-missing', { root: 'desired' });
  return { ...root, servers };
}

async function checkCertificate(certificate: string, now: Instant): Promise<void> {
  const parsed = readCertificate(certificate);
  if (!parsed.ca || !parsed.checkIssued(parsed) || !parsed.verify(parsed.publicKey)) {
    throw invalidRootError('it is not a self-signed CA certificate');
  }
  const x509 = await loadX509();
  const { signatureAlgorithm, ...root } = signingProperties(new x509.X509Certificate(certificate), x509);
  if (!SIGNATURE_HASHES.includes(signatureAlgorithm)) {
    throw caError('root-signature-unsupported', { algorithm: signatureAlgorithm });
  }
  if (!root.canSignCertificates) throw invalidRootError('its key usage does not allow it to sign certificates');
  // Such a root could not cross-sign its successor, so `docker swarm ca --rotate` would always fail.
  if (root.pathLength === 0) throw invalidRootError('it does not allow intermediate CAs (path length 0)');
  if (parsed.validFromDate.getTime() > now) throw invalidRootError('it is not valid yet');
  if (parsed.validToDate.getTime() < now) throw invalidRootError('it has expired');
  if (parsed.validToDate.getTime() < now + MIN_ROOT_VALIDITY_MS) throw caError('root-expires-soon');
}

function readCertificate(certificate: string): X509Certificate {
  try {
    return new X509Certificate(certificate);
  } catch (cause) {
    throw invalidRootError('it cannot be parsed', cause);
  }
}

function signingProperties(root: import('@peculiar/x509').X509Certificate, x509: typeof import('@peculiar/x509')) {
  const usages = root.getExtension(x509.KeyUsagesExtension)?.usages;
  return {
    signatureAlgorithm: root.signatureAlgorithm.hash.name,
    canSignCertificates: usages === undefined || (usages & x509.KeyUsageFlags.keyCertSign) !== 0,
    pathLength: root.getExtension(x509.BasicConstraintsExtension)?.pathLength,
  };
}

/** Checks that the key is supported and matches the root. Errors never include key material. */
function checkKey(root: X509Certificate, pem: string): void {
  if (!isSupported(root.publicKey)) throw caError('root-key-unsupported');
  if (pem === '') return;
  let key: KeyObject;
  try {
    key = createPrivateKey(pem);
  } catch {
    const reason = pem.includes('ENCRYPTED') ? 'it is encrypted: decrypt it first' : 'it cannot be parsed';
    throw caError('root-key-malformed', { reason });
  }
  if (!isSamePublicKey(createPublicKey(key), root.publicKey)) throw caError('root-key-mismatch');
}

function isSupported(key: KeyObject): boolean {
  if (key.asymmetricKeyType === 'rsa') return (key.asymmetricKeyDetails?.modulusLength ?? 0) >= MIN_RSA_BITS;
  return curveOf(key) !== undefined;
}

function invalidRootError(reason: string, cause?: unknown): RucheError {
  return caError('root-certificate-invalid', { reason, ...(cause !== undefined && { cause }) });
}
