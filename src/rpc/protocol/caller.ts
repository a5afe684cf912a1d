import type { Instant } from '../../base/index.ts';
import type { ClusterId, NodeId, NodeRole } from '../../model/index.ts';

/** The fields of a node certificate. */
export interface CertificateInfo {
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId;
  /** The role when the certificate was issued. The node's current role may differ. */
  readonly role: NodeRole;
  /** The SHA-256 hash of the certificate, in hex. */
  readonly fingerprint: string;
  readonly validFrom: Instant;
  readonly validUntil: Instant;
}

/** A certificate that the peer presented and proved it has the key for. */
export interface PeerCertificate extends CertificateInfo {
  /** Whether a trusted root signed the certificate directly, regardless of its validity period. */
  readonly isSigned: boolean;
  /** Whether the certificate chains to a trusted root and is within its validity period. */
  readonly isTrusted: boolean;
  /** The OpenSSL error code if the certificate is not trusted. */
  readonly problem?: string;
}

/**
 * The peer's role, which is determined again for each call:
 * - `manager`, `worker`: the node's current role in the store
 * - `removed`: the certificate is valid, but the node is no longer in the cluster
 * - `expired`: the certificate has expired, or it is a manager certificate that is not valid yet
 * - `anonymous`: the peer has no certificate
 */
export type Caller = 'manager' | 'worker' | 'removed' | 'expired' | 'anonymous';

/** Identifies the caller of a method. */
export interface CallerInfo {
  readonly caller: Caller;
  /** The node ID in the certificate. Anonymous callers have none. */
  readonly nodeId: NodeId | undefined;
  /** The certificate that the caller presented and proved it has the key for. */
  readonly certificate?: PeerCertificate | undefined;
  /** The connection's source address, without a port. */
  readonly address: string;
}
