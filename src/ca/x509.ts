import { createPrivateKey, type KeyObject, webcrypto } from 'node:crypto';
import { assert } from '../base/index.ts';

/** Positive serial numbers of 20 bytes (RFC 5280, 4.1.2.2). */
const SERIAL_BYTES = 20;

/** What all keys are that are made here: ECDSA P-256. */
export const CURVE = { name: 'ECDSA', namedCurve: 'P-256' } as const;
export const SIGNATURE = { name: 'ECDSA', hash: 'SHA-256' } as const;

/** Loaded when a certificate is made or read in full: few starts of a daemon do, and loading it would be a fifth of each. */
export async function loadX509(): Promise<typeof import('@peculiar/x509')> {
  // x509's container of algorithms asks for it.
  await import('reflect-metadata');
  return await import('@peculiar/x509');
}

/** A key that signs certificates, with the algorithm that fits it. */
export interface SigningKey {
  readonly key: webcrypto.CryptoKey;
  readonly algorithm: { readonly name: string; readonly hash: string };
}

const HASH_OF_CURVE: Readonly<Record<string, { readonly namedCurve: string; readonly hash: string }>> = {
  prime256v1: { namedCurve: 'P-256', hash: 'SHA-256' },
  secp384r1: { namedCurve: 'P-384', hash: 'SHA-384' },
  secp521r1: { namedCurve: 'P-521', hash: 'SHA-512' },
};

/** Reads the private key of a root, whose kind was looked at when the root was accepted. */
export function signingKey(pem: string): SigningKey {
  const key = createPrivateKey(pem);
  if (key.asymmetricKeyType === 'rsa') {
    const algorithm = { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' };
    return { key: key.toCryptoKey(algorithm, false, ['sign']), algorithm };
  }
  const curve = curveOf(key);
  assert(curve !== undefined, 'a root has a key that signs', { type: key.asymmetricKeyType });
  const { namedCurve, hash } = curve;
  return {
    key: key.toCryptoKey({ name: 'ECDSA', namedCurve }, false, ['sign']),
    algorithm: { name: 'ECDSA', hash },
  };
}

/** The curve of an ECDSA key that certificates may have; `undefined` for others. */
export function curveOf(key: KeyObject): { readonly namedCurve: string; readonly hash: string } | undefined {
  return key.asymmetricKeyType === 'ec' ? HASH_OF_CURVE[key.asymmetricKeyDetails?.namedCurve ?? ''] : undefined;
}

export function newSerialNumber(): string {
  const bytes = webcrypto.getRandomValues(new Uint8Array(SERIAL_BYTES));
  bytes[0] = ((bytes[0] ?? 0) & 0x7f) | 0x40;
  return Buffer.from(bytes).toString('hex');
}

const LINE = /.{1,64}/g;

/** DER as PEM with lines of 64 characters, the one form in which roots are stored: their digest is that of this text. */
export function toPem(label: 'CERTIFICATE' | 'PRIVATE KEY' | 'CERTIFICATE REQUEST', der: Uint8Array): string {
  const body = Buffer.from(der).toString('base64').match(LINE) ?? [];
  return `-----BEGIN ${label}-----\n${body.join('\n')}\n-----END ${label}-----\n`;
}

/** The certificates of a PEM text one by one, each in the form of `toPem`. What stands between them is dropped. */
export function certificatesIn(pem: string): readonly string[] {
  const blocks = pem.matchAll(/-----BEGIN CERTIFICATE-----([A-Za-z0-9+/=\s]*)-----END CERTIFICATE-----/g);
  return [...blocks].map(([, body = '']) => toPem('CERTIFICATE', Buffer.from(body, 'base64')));
}
