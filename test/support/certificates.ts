import 'reflect-metadata';
import { randomBytes, webcrypto } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as x509 from '@peculiar/x509';

const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;
const VALIDITY_MS = 3_600_000;

/** A test CA. It writes its own certificate and those that it issues as PEM files. */
export interface TestAuthority {
  readonly caFile: string;
  issue(name: string): Promise<{ readonly cert: string; readonly key: string }>;
}

/**
 * Creates a CA that writes its files to `directory`. `name` prefixes the file names, so that several CAs can share a
 * directory.
 */
export async function createTestAuthority(directory: string, name: string): Promise<TestAuthority> {
  const keys = await webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);
  const root = await x509.X509CertificateGenerator.createSelfSigned(
    {
      ...certificateDefaults(`CN=${name}`),
      name: `CN=${name}`,
      keys,
      extensions: [
        new x509.BasicConstraintsExtension(true, undefined, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
      ],
    },
    webcrypto,
  );
  const caFile = join(directory, `${name}-ca.pem`);
  await writeFile(caFile, root.toString('pem'));
  return {
    caFile,
    issue: async (commonName) => {
      const leafKeys = await webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);
      const certificate = await x509.X509CertificateGenerator.create(
        {
          ...certificateDefaults(`CN=${commonName}`),
          issuer: root.subject,
          publicKey: leafKeys.publicKey,
          signingKey: keys.privateKey,
          extensions: [
            new x509.SubjectAlternativeNameExtension([{ type: 'ip', value: '127.0.0.1' }]),
            new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]),
          ],
        },
        webcrypto,
      );
      const [cert, key] = [
        join(directory, `${name}-${commonName}-cert.pem`),
        join(directory, `${name}-${commonName}-key.pem`),
      ];
      await writeFile(cert, certificate.toString('pem'));
      const body = Buffer.from(await webcrypto.subtle.exportKey('pkcs8', leafKeys.privateKey));
      await writeFile(key, x509.PemConverter.encode(body, 'PRIVATE KEY'), { mode: 0o600 });
      return { cert, key };
    },
  };
}

function certificateDefaults(subject: string) {
  const now = Date.now();
  return {
    subject,
    serialNumber: randomBytes(8).toString('hex'),
    notBefore: new Date(now - VALIDITY_MS),
    notAfter: new Date(now + VALIDITY_MS),
    signingAlgorithm: algorithm,
  };
}
