import { webcrypto } from 'node:crypto';
import type { PublicKey } from '@peculiar/x509';
import type { Instant } from '../base/index.ts';
import type { ClusterId, NodeId, NodeRole } from '../model/index.ts';
import { CLOCK_TOLERANCE_MS, type KeyedCertificate } from './authority.ts';
import { newSigningRequest, readSigningRequest } from './signing-request.ts';
import { loadX509, newSerialNumber, signingKey, toPem } from './x509.ts';

/** The name that a certificate gives the servers of managers; agents look for it. */
export const MANAGER_NAME = 'swarm-manager';
const WORKER_NAME = 'swarm-worker';
const AUTHORITY_NAME = 'swarm-ca';

/** Who a node's certificate says it is; see the behaviour reference, 9.1. */
export interface NodeIdentity {
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId;
  readonly role: NodeRole;
}

/** What signs: a root, and the certificates that lead from it to the roots that nodes may still trust instead. */
export interface Issuer extends KeyedCertificate {
  readonly intermediates?: readonly string[];
}

export interface Validity {
  readonly now: Instant;
  readonly expiryMs: number;
  /** An hour before now where it is absent, for clocks that disagree. */
  readonly validFrom?: Instant;
}

/**
 * Signs what a node asks for: a certificate for the key of `request`, good for `expiryMs` and an hour on both sides, with the issuer's
 * intermediates behind it. Of the request only the key counts; who the node is says `identity`. Throws `signing-request-invalid`.
 */
export async function signNodeCertificate(
  issuer: Issuer,
  request: string,
  identity: NodeIdentity,
  validity: Validity,
): Promise<string> {
  const leaf = await sign(issuer, await readSigningRequest(request), identity, validity);
  return [leaf, ...(issuer.intermediates ?? [])].join('');
}

/** A new key and its certificate for a node that holds the issuer's key itself, as a manager does. */
export async function issueNodeCertificate(
  issuer: Issuer,
  identity: NodeIdentity,
  validity: Validity,
): Promise<KeyedCertificate> {
  const { request, privateKey } = await newSigningRequest();
  return { certificate: await signNodeCertificate(issuer, request, identity, validity), privateKey };
}

async function sign(issuer: Issuer, publicKey: PublicKey, identity: NodeIdentity, validity: Validity): Promise<string> {
  const x509 = await loadX509();
  const root = new x509.X509Certificate(issuer.certificate);
  const signing = signingKey(issuer.privateKey);
  const unit = identity.role === 'manager' ? MANAGER_NAME : WORKER_NAME;
  const names = [unit, identity.nodeId, ...(identity.role === 'manager' ? [AUTHORITY_NAME] : [])];
  // Old and new root of a cluster have the same subject: only this tells which of them signed.
  const rootKey = root.getExtension(x509.SubjectKeyIdentifierExtension);
  const certificate = await x509.X509CertificateGenerator.create(
    {
      serialNumber: newSerialNumber(),
      subject: [{ O: [identity.clusterId] }, { OU: [unit] }, { CN: [identity.nodeId] }],
      issuer: root.subjectName,
      notBefore: new Date(validity.validFrom ?? validity.now - CLOCK_TOLERANCE_MS),
      notAfter: new Date(validity.now + validity.expiryMs + CLOCK_TOLERANCE_MS),
      signingAlgorithm: signing.algorithm,
      publicKey,
      signingKey: signing.key,
      extensions: [
        new x509.BasicConstraintsExtension(false, undefined, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature | x509.KeyUsageFlags.keyEncipherment, true),
        new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]),
        new x509.SubjectAlternativeNameExtension(names.map((value) => ({ type: 'dns', value }))),
        ...(rootKey === null ? [] : [new x509.AuthorityKeyIdentifierExtension(rootKey.keyId)]),
      ],
    },
    webcrypto,
  );
  return toPem('CERTIFICATE', new Uint8Array(certificate.rawData));
}
