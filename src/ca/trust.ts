import { X509Certificate } from 'node:crypto';
import { assert } from '../base/index.ts';
import type { Cluster } from '../model/index.ts';
import { trustInfo } from './authority.ts';
import { externalCasOf } from './external-ca.ts';
import type { Issuer } from './node-certificate.ts';
import { splitCertificates } from './x509.ts';

type Roots = Pick<Cluster, 'Internal'>;

/**
 * Returns the issuer of new node certificates. From the start of a rotation this is the new root, with intermediates
 * that chain it to earlier roots.
 */
export function currentIssuer({ Internal, Spec }: Pick<Cluster, 'Internal' | 'Spec'>): Issuer {
  const { RootCACert, RootCAKey, RootRotation: next, FormerRoots = [] } = Internal;
  const intermediates = [
    ...(next === undefined ? [] : [next.CrossSignedCACert]),
    ...FormerRoots.map(({ CrossSignedCACert }) => CrossSignedCACert),
  ];
  const certificate = next?.CACert ?? RootCACert;
  const servers = externalCasOf(Spec.CAConfig, certificate, RootCACert);
  return { certificate, privateKey: next?.CAKey ?? RootCAKey, intermediates, servers };
}

/** Returns the PEM roots that nodes trust. During a rotation, the new root follows the old one. */
export function trustedRoots({ Internal: { RootCACert, RootRotation } }: Roots): readonly string[] {
  return RootRotation === undefined ? [RootCACert] : [RootCACert, RootRotation.CACert];
}

/**
 * Returns the `TLSInfo` that a node reports (TLS STATUS in `docker node ls`): its first trusted root and the issuer of
 * its certificate. `certificate` must include its intermediates.
 */
export function nodeTlsInfo(certificate: string, roots: readonly string[]): Cluster['TLSInfo'] {
  const [leaf = '', ...intermediates] = splitCertificates(certificate);
  const nodeCertificate = new X509Certificate(leaf);
  const issuer = [...roots, ...intermediates].find((candidate) => {
    const authority = new X509Certificate(candidate);
    return nodeCertificate.checkIssued(authority) && nodeCertificate.verify(authority.publicKey);
  });
  assert(issuer !== undefined, 'the issuer of the certificate is not among the roots or intermediates');
  return { ...trustInfo(issuer), TrustRoot: roots[0] ?? '' };
}
