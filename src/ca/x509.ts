import { createPrivateKey, type KeyObject, webcrypto } from 'node:crypto';
import { assert } from '../base/index.ts';

/** Serial numbers are positive and 20 bytes long (RFC 5280, section 4.1.2.2). */
const SERIAL_BYTES = 20;

/** All keys that Ruche generates are ECDSA P-256. */
export const CURVE = { name: 'ECDSA', namedCurve: 'P-256' } as const;
export const SIGNATURE = { name: 'ECDSA', hash: 'SHA-256' } as const;

/** Loads the X.509 library on demand, because it would take a fifth of the startup time and is rarely needed. */
export async function loadX509(): Promise<typeof import('@peculiar/x509')> {
  // The library's dependency injection container requires this polyfill.
  await import('reflect-metadata');
  return await import('@peculiar/x509');
}

/** A certificate signing key and its signature algorithm. */
export interface SigningKey {
  readonly key: webcrypto.CryptoKey;
  readonly algorithm: { readonly name: string; readonly hash: string };
}

const SUPPORTED_CURVES: Readonly<Record<string, { readonly namedCurve: string; readonly hash: string }>> = {
  prime256v1: { namedCurve: 'P-256', hash: 'SHA-256' },
  secp384r1: { namedCurve: 'P-384', hash: 'SHA-384' },
  secp521r1: { namedCurve: 'P-521', hash: 'SHA-512' },
};

/** Imports a root's private key. The key type was validated when the root was accepted. */
export function signingKey(pem: string): SigningKey {
  const key = createPrivateKey(pem);
  if (key.asymmetricKeyType === 'rsa') {
    const algorithm = { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' };
    return { key: key.toCryptoKey(algorithm, false, ['sign']), algorithm };
  }
  const curve = curveOf(key);
  assert(curve !== undefined, 'unsupported root key type', { type: key.asymmetricKeyType });
  const { namedCurve, hash } = curve;
  return {
    key: key.toCryptoKey({ name: 'ECDSA', namedCurve }, false, ['sign']),
    algorithm: { name: 'ECDSA', hash },
  };
}

/** Returns the curve and hash of a supported ECDSA key, or `undefined` for any other key. */
export function curveOf(key: KeyObject): { readonly namedCurve: string; readonly hash: string } | undefined {
  return key.asymmetricKeyType === 'ec' ? SUPPORTED_CURVES[key.asymmetricKeyDetails?.namedCurve ?? ''] : undefined;
}

/**
 * Returns whether two public keys are the same. Use it in place of `KeyObject.equals`. For keys of different types, that method
 * leaves an error in OpenSSL's queue, and the next import of any key in this process fails with it (seen in Node.js 24.24).
 */
export function isSamePublicKey(one: KeyObject, other: KeyObject): boolean {
  return one.asymmetricKeyType === other.asymmetricKeyType && one.equals(other);
}

export function newSerialNumber(): string {
  const bytes = webcrypto.getRandomValues(new Uint8Array(SERIAL_BYTES));
  bytes[0] = ((bytes[0] ?? 0) & 0x7f) | 0x40;
  return Buffer.from(bytes).toString('hex');
}

const PEM_LINE = /.{1,64}/g;

/** Encodes DER as PEM with 64-character lines. Roots must use this form, because their digest covers the text. */
export function toPem(label: 'CERTIFICATE' | 'PRIVATE KEY' | 'CERTIFICATE REQUEST', der: Uint8Array): string {
  const body = Buffer.from(der).toString('base64').match(PEM_LINE) ?? [];
  return `-----BEGIN ${label}-----\n${body.join('\n')}\n-----END ${label}-----\n`;
}

/** Extracts the certificates from a PEM string and normalizes each with `toPem`. Text between them is ignored. */
export function splitCertificates(pem: string): readonly string[] {
  const blocks = pem.matchAll(/-----BEGIN CERTIFICATE-----([A-Za-z0-9+/=\s]*)-----END CERTIFICATE-----/g);
  return [...blocks].map(([, body = '']) => toPem('CERTIFICATE', Buffer.from(body, 'base64')));
}
