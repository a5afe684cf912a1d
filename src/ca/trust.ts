import { X509Certificate } from 'node:crypto';
import { assert } from '../base/index.ts';
import type { Cluster } from '../model/index.ts';
import { trustInfo } from './authority.ts';
import type { Issuer } from './node-certificate.ts';
import { certificatesIn } from './x509.ts';

type Roots = Pick<Cluster, 'Internal'>;

/** What signs node certificates now: the new root from the first moment of a rotation on, with what leads to the roots before it. */
export function issuerOf({ Internal }: Roots): Issuer {
  const { RootCACert, RootCAKey, RootRotation: next, FormerRoots = [] } = Internal;
  const intermediates = [
    ...(next === undefined ? [] : [next.CrossSignedCACert]),
    ...FormerRoots.map(({ CrossSignedCACert }) => CrossSignedCACert),
  ];
  return { certificate: next?.CACert ?? RootCACert, privateKey: next?.CAKey ?? RootCAKey, intermediates };
}

/** The roots that nodes trust, PEM: during a rotation the old and, behind it, the new one. */
export function trustedRoots({ Internal: { RootCACert, RootRotation } }: Roots): readonly string[] {
  return RootRotation === undefined ? [RootCACert] : [RootCACert, RootRotation.CACert];
}

/**
 * What a node shows of itself (`docker node ls`, TLS STATUS): the first root that it trusts, and who signed its certificate, which is given
 * with its intermediates.
 */
export function shownTrust(certificate: string, roots: readonly string[]): Cluster['TLSInfo'] {
  const [leaf = '', ...intermediates] = certificatesIn(certificate);
  const own = new X509Certificate(leaf);
  const issuer = [...roots, ...intermediates].find((candidate) => {
    const authority = new X509Certificate(candidate);
    return own.checkIssued(authority) && own.verify(authority.publicKey);
  });
  assert(issuer !== undefined, 'a certificate comes with what leads to a root');
  return { ...trustInfo(issuer), TrustRoot: roots[0] ?? '' };
}
