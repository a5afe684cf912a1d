import { rootCertificates } from 'node:tls';
import { expect, test } from 'vitest';
import { createRoot } from './authority.ts';
import { subjectOf } from './subject.ts';
import { loadX509 } from './x509.ts';

test('subject and key are those that the library finds, in our root and in those of others', async () => {
  const x509 = await loadX509();
  for (const certificate of [(await createRoot(Date.UTC(2026, 0))).certificate, ...rootCertificates.slice(0, 30)]) {
    const { subjectName, publicKey } = new x509.X509Certificate(certificate);
    expect(subjectOf(certificate)).toEqual({
      subject: Buffer.from(subjectName.toArrayBuffer()),
      publicKey: Buffer.from(publicKey.rawData),
    });
  }
});
