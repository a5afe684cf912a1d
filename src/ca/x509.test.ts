import { createPrivateKey, createPublicKey, generateKeyPairSync } from 'node:crypto';
import { expect, test } from 'vitest';
import { isSamePublicKey } from './x509.ts';

const pairs = [
  generateKeyPairSync('ec', { namedCurve: 'P-256' }),
  generateKeyPairSync('ec', { namedCurve: 'P-256' }),
  generateKeyPairSync('ec', { namedCurve: 'P-384' }),
  generateKeyPairSync('rsa', { modulusLength: 1_024 }),
  generateKeyPairSync('ed25519'),
];

test('compares public keys of any type, and does not make the next import of a key fail', () => {
  for (const one of pairs)
    for (const other of pairs) {
      const pem = one.privateKey.export({ type: 'pkcs8', format: 'pem' });
      expect(isSamePublicKey(createPublicKey(pem), other.publicKey)).toBe(one === other);
      expect(createPrivateKey(pem).type).toBe('private');
    }
});
