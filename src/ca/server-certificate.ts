import { createPrivateKey, X509Certificate } from 'node:crypto';
import type { Instant } from '../base/index.ts';
import { CLOCK_TOLERANCE_MS, type KeyedCertificate } from './authority.ts';
import { caError } from './errors.ts';

/** HAProxy's runtime API accepts no larger chain and key. */
const MAX_PEM_CHARACTERS = 14_000;

/** OpenSSL rejects shorter keys at the security level that distributions select, and HAProxy does not say why. */
const MIN_RSA_BITS = 2_048;

const CERTIFICATE_BLOCK = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;
const KEY_BLOCK = /-----BEGIN ((?:RSA |EC )?PRIVATE KEY)-----[^-]+-----END \1-----/;

/**
 * Reads a certificate, its intermediates and its private key from PEM text, and checks that they can serve a host name. It
 * does not check who has signed the certificate. The result is encoded again, so it has none of the surrounding text.
 *
 * @param host A DNS name. A wildcard needs a certificate for the same wildcard.
 * @param now The wall-clock time.
 * @throws `server-certificate-unusable`, whose message never quotes the text.
 */
export function parseServerCertificate(
  text: string,
  host: string,
  now: Instant,
): KeyedCertificate & { readonly expiresAt: Instant } {
  const chain = (text.match(CERTIFICATE_BLOCK) ?? []).map((block) =>
    parseBlock('a certificate', () => new X509Certificate(block)),
  );
  const [leaf] = chain;
  if (leaf === undefined) throw unusable('there is no certificate in PEM format');
  const [keyBlock] = KEY_BLOCK.exec(text) ?? [];
  if (keyBlock === undefined)
    throw unusable('there is no unencrypted private key in PEM format; append it to the chain');
  const key = parseBlock('the private key', () => createPrivateKey(keyBlock));
  if (!leaf.checkPrivateKey(key)) throw unusable('the private key does not belong to the first certificate');
  if (key.asymmetricKeyType === 'rsa' && (key.asymmetricKeyDetails?.modulusLength ?? 0) < MIN_RSA_BITS)
    throw unusable(`its RSA key has fewer than ${MIN_RSA_BITS} bits`);
  if (!covers(leaf, host)) throw unusable(`its subject alternative names do not include ${host}`);
  const expiresAt = leaf.validToDate.getTime();
  if (expiresAt <= now) throw unusable(`it expired at ${leaf.validToDate.toISOString()}`);
  if (leaf.validFromDate.getTime() > now + CLOCK_TOLERANCE_MS)
    throw unusable(`it is not valid until ${leaf.validFromDate.toISOString()}`);
  const certificate = chain.join('');
  const privateKey = String(key.export({ type: 'pkcs8', format: 'pem' }));
  if (certificate.length + privateKey.length > MAX_PEM_CHARACTERS)
    throw unusable(`its chain and key have more than ${MAX_PEM_CHARACTERS} characters`);
  return { certificate, privateKey, expiresAt };
}

function covers(certificate: X509Certificate, host: string): boolean {
  if (host.startsWith('*.'))
    return (certificate.subjectAltName ?? '').toLowerCase().split(', ').includes(`dns:${host}`);
  // Browsers ignore the common name and wildcards such as `w*.example.com`.
  return certificate.checkHost(host, { subject: 'never', partialWildcards: false }) !== undefined;
}

function parseBlock<T>(what: string, parse: () => T): T {
  try {
    return parse();
  } catch (cause) {
    throw caError('server-certificate-unusable', { reason: `${what} cannot be parsed`, cause });
  }
}

const unusable = (reason: string) => caError('server-certificate-unusable', { reason });
