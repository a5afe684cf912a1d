import { createRoot, newSigningRequest, signEndpointCertificate } from '../ca/index.ts';

const VALIDITY_MS = 10 * 365 * 24 * 3_600_000;

/** Creates a server certificate under a new root, whose key is discarded. `pem` has the certificate and its private key. */
export async function createUntrustedCertificate(
  host: string,
): Promise<{ readonly root: string; readonly pem: string }> {
  const now = Date.now();
  const root = await createRoot(now, 'ruche-untrusted');
  const { request, privateKey } = await newSigningRequest();
  const subject = { hosts: [host], commonName: host };
  const certificate = await signEndpointCertificate(root, request, subject, { now, expiresAt: now + VALIDITY_MS });
  return { root: root.certificate, pem: `${certificate.trim()}\n${privateKey.trim()}` };
}
