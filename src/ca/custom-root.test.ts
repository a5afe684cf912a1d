import { createPrivateKey } from 'node:crypto';
import { expect, test } from 'vitest';
import { DAY, foreignRoot, type RootTraits } from '../../test/support/ca/fixtures.ts';
import { ownRoot } from './custom-root.ts';

const NOW = Date.UTC(2026, 0, 2);

function given({ certificate, privateKey }: { certificate: string; privateKey: string }) {
  return { SigningCACert: certificate, SigningCAKey: privateKey };
}

test.each(['P-256', 'P-384', 'RSA 2048'] as const)('a root with a key of the kind %s is taken', async (key) => {
  const root = await foreignRoot(NOW, { key });
  expect(await ownRoot(given(root), NOW)).toEqual(root);
  expect(await ownRoot({}, NOW)).toBeUndefined();
});

test('its key may have any form of PEM, its certificate words around it', async () => {
  const root = await foreignRoot(NOW);
  const privateKey = createPrivateKey(root.privateKey).export({ type: 'sec1', format: 'pem' }).toString();
  const certificate = `subject=CN=company-ca\n\n${root.certificate.replaceAll('\n', '\r\n')}`;
  expect(await ownRoot(given({ certificate, privateKey }), NOW)).toEqual({ certificate: root.certificate, privateKey });
});

test.each<[string, RootTraits, string]>([
  [
    'is no authority',
    { isAuthority: false },
    'error while validating Root CA Certificate: it is not a certificate auth',
  ],
  ['has expired', { validFrom: NOW - 9 * DAY, validUntil: NOW - DAY }, 'it has expired'],
  ['is not valid yet', { validFrom: NOW + DAY }, 'it is not valid yet'],
  ['ends within a year', { validUntil: NOW + 300 * DAY }, 'CA certificate expires too soon'],
  ['allows no authority below it', { pathLength: 0 }, 'path length 0'],
  ['has a short key', { key: 'RSA 1024' }, 'unsupported key of the CA certificate'],
  ['is signed with SHA-1', { key: 'RSA with SHA-1' }, 'unsupported signature algorithm: SHA-1'],
])('one that %s is refused', async (_name, traits, text) => {
  await expect(ownRoot(given(await foreignRoot(NOW, traits)), NOW)).rejects.toThrow(text);
});

test('so is one whose key is not there, not its own, encrypted or no key; the text tells nothing of it', async () => {
  const [root, other] = [await foreignRoot(NOW), await foreignRoot(NOW)];
  const withKey = (SigningCAKey: string) => ownRoot({ ...given(root), SigningCAKey }, NOW);
  const encrypted = createPrivateKey(root.privateKey).export({
    type: 'pkcs8',
    format: 'pem',
    cipher: 'aes-256-cbc',
    passphrase: 'secret',
  });
  await expect(withKey(other.privateKey)).rejects.toThrow('certificate key mismatch');
  await expect(withKey(String(encrypted))).rejects.toThrow('malformed private key: it is encrypted: decrypt it first');
  await expect(withKey('-----BEGIN PRIVATE KEY-----\nc2VjcmV0\n-----END PRIVATE KEY-----')).rejects.toThrow(
    /malformed private key: it can not be read$/,
  );
  await expect(ownRoot({ SigningCAKey: root.privateKey }, NOW)).rejects.toThrow(
    'if a signing CA key is provided, the signing CA cert must also be provided',
  );
});

test('several certificates, or none, are refused', async () => {
  const [root, other] = [await foreignRoot(NOW), await foreignRoot(NOW)];
  const withCertificate = (SigningCACert: string) => ownRoot({ ...given(root), SigningCACert }, NOW);
  await expect(withCertificate(root.certificate + other.certificate)).rejects.toThrow('multiple certificates');
  await expect(withCertificate('x')).rejects.toThrow('there is no certificate in it');
  const broken = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n';
  await expect(withCertificate(broken)).rejects.toThrow('it can not be read');
});

test('an authority whose key stays elsewhere is refused with what to do instead', async () => {
  const { certificate } = await foreignRoot(NOW);
  const advice = 'give the certificate and the key of one with --ca-cert and --ca-key';
  await expect(ownRoot({ SigningCACert: certificate }, NOW)).rejects.toThrow(advice);
  const ExternalCAs = [{ Protocol: 'cfssl', URL: 'https://ca.example' }];
  await expect(ownRoot({ ExternalCAs }, NOW)).rejects.toThrow(advice);
});
