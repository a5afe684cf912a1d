import { createRoot, newSigningRequest, signEndpointCertificate } from '../../../src/ca/index.ts';

export const newAuthority = () => createRoot(Date.now(), 'test-endpoint-ca');

/** Returns a certificate and its key, as the options of a TLS server name them. */
export async function issueServerCertificate(
  issuer: Awaited<ReturnType<typeof newAuthority>>,
  hosts: readonly string[],
): Promise<{ cert: string; key: string }> {
  const { request, privateKey: key } = await newSigningRequest();
  const now = Date.now();
  return { key, cert: await signEndpointCertificate(issuer, request, { hosts }, { now, expiresAt: now + 3_600_000 }) };
}
