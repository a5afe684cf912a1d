import type { Instant, RucheError } from '../../../base/index.ts';
import type { ClusterId, NodeId, NodeRole } from '../../../model/index.ts';
import type { Caller } from '../../protocol/method.ts';
import type { Link } from '../link.ts';

/** What a node's certificate says of itself. */
export interface CertificateFacts {
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId;
  /** When it was issued; what the store says now may differ. */
  readonly role: NodeRole;
  /** SHA-256 of the certificate, hex. */
  readonly fingerprint: string;
  readonly validFrom: Instant;
  readonly validUntil: Instant;
}

/** A certificate that the other end has shown, and whose key it has proved to hold. */
export interface ShownCertificate extends CertificateFacts {
  /** A root that this node trusts signed it itself, whatever its time. */
  readonly isSigned: boolean;
  /** It comes from a root that this node trusts, and is in its time. */
  readonly isTrusted: boolean;
  /** Else the word of OpenSSL for what is wrong. */
  readonly problem?: string;
}

/**
 * What the owner makes of a certificate now: by the store where there is one, by the root elsewhere. Or why it is good for nothing; with
 * `mustHaveBegun` that is also said of one that is good for its renewal alone because its time is yet to come.
 */
export type Judge = (shown: ShownCertificate, mustHaveBegun?: boolean) => Exclude<Caller, 'stranger'> | RucheError;

/** The other end of a link, as the network found it. */
export interface Remote {
  /** Without port. */
  readonly address: string;
  /** Absent where it showed none. */
  readonly certificate?: ShownCertificate;
  /** What it showed is no certificate of a node. */
  readonly problem?: RucheError;
}

/** A link that is open, and whom it leads to. */
export interface Arrival {
  readonly link: Link;
  readonly remote: Remote;
}

/** How other nodes are reached: TLS, or memory. */
export interface Network {
  /** Rejects with a `RucheError` when nobody is there in time. */
  dial(address: string, signal: AbortSignal): Promise<Arrival>;
}
