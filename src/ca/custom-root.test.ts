import { createPrivateKey } from 'node:crypto';
import { expect, test } from 'vitest';
import { DAY, foreignRoot, type RootOptions } from '../../test/support/ca/fixtures.ts';
import { initialIssuer, parseCustomRoot } from './custom-root.ts';

const NOW = Date.UTC(2026, 0, 2);

function caConfig({ certificate, privateKey }: { certificate: string; privateKey: string }) {
  return { SigningCACert: certificate, SigningCAKey: privateKey };
}

test.each(['P-256', 'P-384', 'RSA 2048'] as const)('accepts a root with a %s key', async (key) => {
  const root = await foreignRoot(NOW, { key });
  expect(await parseCustomRoot(caConfig(root), NOW)).toEqual(root);
  expect(await parseCustomRoot({}, NOW)).toBeUndefined();
});

test('accepts any PEM key format and ignores text around the certificate', async () => {
  const root = await foreignRoot(NOW);
  const privateKey = createPrivateKey(root.privateKey).export({ type: 'sec1', format: 'pem' }).toString();
  const certificate = `subject=CN=company-ca\n\n${root.certificate.replaceAll('\n', '\r\n')}`;
  expect(await parseCustomRoot(caConfig({ certificate, privateKey }), NOW)).toEqual({
    certificate: root.certificate,
    privateKey,
  });
});

test.each<[string, RootOptions, string]>([
  ['is not a CA', { isAuthority: false }, 'error while validating Root CA Certificate: it is not a self-signed CA'],
  ['has expired', { validFrom: NOW - 9 * DAY, validUntil: NOW - DAY }, 'it has expired'],
  ['is not valid yet', { validFrom: NOW + DAY }, 'it is not valid yet'],
  ['expires within a year', { validUntil: NOW + 300 * DAY }, 'CA certificate expires too soon'],
  ['does not allow intermediates', { pathLength: 0 }, 'path length 0'],
  ['has a short key', { key: 'RSA 1024' }, 'unsupported key of the CA certificate'],
  ['is signed with SHA-1', { key: 'RSA with SHA-1' }, 'unsupported signature algorithm: SHA-1'],
])('rejects a root that %s', async (_name, traits, text) => {
  await expect(parseCustomRoot(caConfig(await foreignRoot(NOW, traits)), NOW)).rejects.toThrow(text);
});

test('rejects a mismatched, encrypted or malformed key without revealing it, and a key without a certificate', async () => {
  const [root, other] = [await foreignRoot(NOW), await foreignRoot(NOW)];
  const withKey = (SigningCAKey: string) => parseCustomRoot({ ...caConfig(root), SigningCAKey }, NOW);
  const encrypted = createPrivateKey(root.privateKey).export({
    type: 'pkcs8',
    format: 'pem',
    cipher: 'aes-256-cbc',
    passphrase: 'secret',
  });
  await expect(withKey(other.privateKey)).rejects.toThrow('certificate key mismatch');
  await expect(withKey(String(encrypted))).rejects.toThrow('malformed private key: it is encrypted: decrypt it first');
  await expect(withKey('-----BEGIN PRIVATE KEY-----\nc2VjcmV0\n-----END PRIVATE KEY-----')).rejects.toThrow(
    /malformed private key: it cannot be parsed$/,
  );
  await expect(parseCustomRoot({ SigningCAKey: root.privateKey }, NOW)).rejects.toThrow(
    'if a signing CA key is provided, the signing CA cert must also be provided',
  );
});

test('rejects multiple, missing or malformed certificates', async () => {
  const [root, other] = [await foreignRoot(NOW), await foreignRoot(NOW)];
  const withCertificate = (SigningCACert: string) => parseCustomRoot({ ...caConfig(root), SigningCACert }, NOW);
  await expect(withCertificate(root.certificate + other.certificate)).rejects.toThrow('multiple certificates');
  await expect(withCertificate('x')).rejects.toThrow('no certificate found');
  const broken = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n';
  await expect(withCertificate(broken)).rejects.toThrow('it cannot be parsed');
});

test('requires the root and the external CAs of a new swarm to belong together', async () => {
  const [{ certificate }, other] = [await foreignRoot(NOW), await foreignRoot(NOW)];
  const server = { Protocol: 'cfssl', URL: 'https://ca.example' };
  const withRoots = (...roots: string[]) =>
    initialIssuer({ ExternalCAs: roots.map((CACert) => ({ ...server, CACert })) }, NOW);
  expect(await withRoots('', certificate)).toMatchObject({ certificate, privateKey: '', servers: [server, server] });
  await expect(withRoots('')).rejects.toThrow('add cacert=FILE');
  await expect(withRoots(certificate, other.certificate)).rejects.toThrow('the same root');
  await expect(initialIssuer({ SigningCACert: certificate }, NOW)).rejects.toThrow('use --external-ca');
});

test.each([
  [{ URL: 'http://ca.example' }, 'must start with https://'],
  [{ URL: 'https://me:secret@ca.example' }, 'must not contain credentials'],
  [{ URL: 'https://ca.example', Options: { hosts: 'x' } }, 'unknown option hosts'],
])('rejects the external CA %j', async (server, message) => {
  await expect(parseCustomRoot({ ExternalCAs: [server] }, NOW)).rejects.toThrow(message);
});
