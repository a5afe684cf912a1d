import { X509Certificate } from 'node:crypto';
import type { Instant } from '../base/index.ts';
import type { ClusterId, NodeId, NodeRole } from '../model/index.ts';
import type { NodeIdentity } from './node-certificate.ts';

/** What a node's certificate says, read once at the edge. Says nothing of who signed it. */
export interface CertificateFacts extends NodeIdentity {
  /** SHA-256 of the certificate, hex: how the store lists it. */
  readonly fingerprint: string;
  readonly validFrom: Instant;
  readonly validUntil: Instant;
}

const SUBJECT = /^O=([a-z0-9]{25})\nOU=swarm-(manager|worker)\nCN=([a-z0-9]{25})$/;

/** Reads the first certificate of a PEM text, or one in DER; `undefined` when it is none of a node. */
export function certificateFacts(certificate: string | Uint8Array | X509Certificate): CertificateFacts | undefined {
  let read: X509Certificate;
  try {
    read = certificate instanceof X509Certificate ? certificate : new X509Certificate(certificate);
  } catch {
    return undefined; // What is none can not be read: the answer of this function.
  }
  const [, clusterId, role, nodeId] = SUBJECT.exec(read.subject) ?? [];
  if (clusterId === undefined || nodeId === undefined) return undefined;
  return {
    fingerprint: fingerprintOf(read),
    nodeId: nodeId as NodeId,
    clusterId: clusterId as ClusterId,
    role: role as NodeRole, // the words that the expression lets pass
    validFrom: read.validFromDate.getTime(),
    validUntil: read.validToDate.getTime(),
  };
}

/** When a certificate of any kind, PEM, ends. */
export function validUntil(certificate: string): Instant {
  return new X509Certificate(certificate).validToDate.getTime();
}

function fingerprintOf(certificate: X509Certificate): string {
  return certificate.fingerprint256.replaceAll(':', '').toLowerCase();
}
