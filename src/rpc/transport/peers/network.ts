import type { RucheError } from '../../../base/index.ts';
import type { Caller, PeerCertificate } from '../../protocol/caller.ts';
import type { Link } from '../link.ts';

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
