import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { createRoot, newSigningRequest, parseServerCertificate, signEndpointCertificate } from './index.ts';

const NOW = Date.UTC(2030, 0, 1);
const DAY_MS = 86_400_000;

const root = await createRoot(NOW, 'test');
const { request, privateKey } = await newSigningRequest();
const hosts = ['example.com', '*.shop.example.com'];
const leaf = await signEndpointCertificate(root, request, { hosts }, { now: NOW, expiresAt: NOW + DAY_MS });
const bundle = [leaf, root.certificate, privateKey].join('\n');

test.each([...hosts, 'www.shop.example.com'])('accepts %s, and drops the text around the blocks', (host) => {
  const text = `Bag Attributes\n${privateKey}\nsubject=x\n${leaf}\n${root.certificate}`.replaceAll('\n', '\r\n');
  const parsed = parseServerCertificate(text, host, NOW);
  expect(parsed).toEqual(parseServerCertificate(bundle, host, NOW));
  expect(parsed.expiresAt).toBe(NOW + DAY_MS);
  expect(parsed.certificate.match(/BEGIN/g)).toHaveLength(2);
});

test.each([
  ['there is no certificate', 'password', 'example.com', NOW],
  ['there is no unencrypted private key', leaf, 'example.com', NOW],
  ['a certificate cannot be parsed', bundle.replace('MI', 'AA'), 'example.com', NOW],
  ['does not belong to the first certificate', `${root.certificate}\n${bundle}`, 'example.com', NOW],
  ['do not include bank.example.com', bundle, 'bank.example.com', NOW],
  ['do not include *.example.com', bundle, '*.example.com', NOW],
  ['it expired at 2030-01-02', bundle, 'example.com', NOW + DAY_MS],
  ['it is not valid until', bundle, 'example.com', NOW - DAY_MS],
  ['more than 14000 characters', bundle + root.certificate.repeat(40), 'example.com', NOW],
])('rejects a certificate with the reason "%s"', (reason, text, host, now) => {
  expect(() => parseServerCertificate(text, host, now)).toThrow(reason);
});

test('rejects an RSA key that HAProxy would not load', () => {
  const args = 'req -x509 -subj /CN=weak -newkey rsa:1024 -nodes -keyout -'.split(' ');
  const weak = execFileSync('openssl', args, { encoding: 'utf8', stdio: 'pipe' });
  expect(() => parseServerCertificate(weak, 'example.com', NOW)).toThrow('its RSA key has fewer than 2048 bits');
});
