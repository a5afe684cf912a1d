import type { Instant, RucheError } from '../../../base/index.ts';
import type { ClusterId, NodeId, NodeRole } from '../../../model/index.ts';
import type { Caller } from '../../protocol/method.ts';
import type { Link } from '../link.ts';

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
 * Returns the current role of a certificate's owner, or the reason why the certificate is rejected. Nodes with a store
 * decide by the store, and others by the root certificate.
 *
 * A certificate that is not valid yet can only be used for renewal. With `rejectNotYetValid`, it yields an error
 * instead.
 */
export type Authorizer = (
  certificate: PeerCertificate,
  rejectNotYetValid?: boolean,
) => Exclude<Caller, 'anonymous'> | RucheError;

/** The peer at the other end of a link. */
export interface Remote {
  /** The peer's address, without a port. */
  readonly address: string;
  /** Absent if the peer presented no certificate. */
  readonly certificate?: PeerCertificate;
  /** Set if the peer presented a certificate that is not a node certificate. */
  readonly problem?: RucheError;
}

/** An open link and its peer. */
export interface PeerLink {
  readonly link: Link;
  readonly remote: Remote;
}

/** Connects to other nodes, over TLS or in memory. */
export interface Network {
  /** Rejects with a `RucheError` if the connection cannot be established in time. */
  dial(address: string, signal: AbortSignal): Promise<PeerLink>;
}
