import { webcrypto } from 'node:crypto';
import { isIP } from 'node:net';
import type { Instant } from '../base/index.ts';
import { CLOCK_TOLERANCE_MS, type KeyedCertificate } from './authority.ts';
import { readSigningRequest } from './signing-request.ts';
import { loadX509, newSerialNumber, signingKey, toPem } from './x509.ts';

/**
 * Signs a certificate of the HTTPS endpoint or the ingress for the key in `request`, and returns it in PEM format. A user's certificate
 * is valid only for clients. A certificate for `hosts`, which are DNS names or IP addresses, is valid only for servers.
 *
 * @throws `signing-request-invalid`
 */
export async function signEndpointCertificate(
  issuer: KeyedCertificate,
  request: string,
  subject: { readonly user: string } | { readonly hosts: readonly string[]; readonly commonName?: string },
  { now, expiresAt }: { readonly now: Instant; readonly expiresAt: Instant },
): Promise<string> {
  const x509 = await loadX509();
  const root = new x509.X509Certificate(issuer.certificate);
  const signing = signingKey(issuer.privateKey);
  const usage =
    'user' in subject
      ? [new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.clientAuth])]
      : [
          new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]),
          new x509.SubjectAlternativeNameExtension(
            subject.hosts.map((value) => ({ type: isIP(value) ? 'ip' : 'dns', value })),
          ),
        ];
  const certificate = await x509.X509CertificateGenerator.create(
    {
      serialNumber: newSerialNumber(),
      subject:
        'user' in subject
          ? [{ OU: ['ruche-user'] }, { CN: [subject.user] }]
          : [{ CN: [subject.commonName ?? 'ruche-manager'] }],
      issuer: root.subjectName,
      notBefore: new Date(now - CLOCK_TOLERANCE_MS),
      notAfter: new Date(expiresAt),
      signingAlgorithm: signing.algorithm,
      publicKey: await readSigningRequest(request),
      signingKey: signing.key,
      extensions: [
        new x509.BasicConstraintsExtension(false, undefined, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
        await x509.AuthorityKeyIdentifierExtension.create(root.publicKey, false, webcrypto),
        ...usage,
      ],
    },
    webcrypto,
  );
  return toPem('CERTIFICATE', new Uint8Array(certificate.rawData));
}
