import { X509Certificate } from 'node:crypto';
import type { Instant } from '../base/index.ts';
import type { ClusterId, NodeId, NodeRole } from '../model/index.ts';
import type { NodeIdentity } from './node-certificate.ts';

/** The parsed fields of a node certificate. They do not imply that its signature was verified. */
export interface CertificateInfo extends NodeIdentity {
  /** Hex-encoded SHA-256 of the certificate, which identifies it in the store. */
  readonly fingerprint: string;
  readonly validFrom: Instant;
  readonly validUntil: Instant;
}

const SUBJECT = /^O=([a-z0-9]{25})\nOU=swarm-(manager|worker)\nCN=([a-z0-9]{25})$/;

/** Parses a DER certificate or the first one in a PEM string. Returns `undefined` if it is not for a node. */
export function parseNodeCertificate(certificate: string | Uint8Array | X509Certificate): CertificateInfo | undefined {
  let parsed: X509Certificate;
  try {
    parsed = certificate instanceof X509Certificate ? certificate : new X509Certificate(certificate);
  } catch {
    return undefined; // Unparsable input is not a node certificate.
  }
  const [, clusterId, role, nodeId] = SUBJECT.exec(parsed.subject) ?? [];
  if (clusterId === undefined || nodeId === undefined) return undefined;
  return {
    fingerprint: fingerprintOf(parsed),
    nodeId: nodeId as NodeId,
    clusterId: clusterId as ClusterId,
    role: role as NodeRole, // The SUBJECT pattern matches only valid roles.
    validFrom: parsed.validFromDate.getTime(),
    validUntil: parsed.validToDate.getTime(),
  };
}

/** Returns the expiry time of any PEM certificate. */
export function validUntil(certificate: string): Instant {
  return new X509Certificate(certificate).validToDate.getTime();
}

function fingerprintOf(certificate: X509Certificate): string {
  return certificate.fingerprint256.replaceAll(':', '').toLowerCase();
}
