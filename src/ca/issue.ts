import { assert, type Instant } from '../base/index.ts';
import { type Cluster, certificateExpiryMs, type Node, type NodeCertificate } from '../model/index.ts';
import { CLOCK_TOLERANCE_MS } from './authority.ts';
import { type CertificateFacts, certificateFacts } from './certificate-info.ts';
import { signNodeCertificate } from './node-certificate.ts';
import { issuerOf } from './trust.ts';

/** Certificates that stay good beside a new one until one of them is seen: as many requests as can be late at other managers. */
const MAX_UNSEEN = 3;

export interface CertificateWish {
  readonly cluster: Cluster;
  /** As the store has it, or is to have it: one that joins. */
  readonly node: Node;
  /** From `newSigningRequest`. */
  readonly request: string;
  /** The certificate that the node asks with, which `judgePeer` accepted; none when it joins. */
  readonly shown?: CertificateFacts;
  /** Wall time. */
  readonly now: Instant;
}

/**
 * A new certificate for a node, in the role that the store gives it now. `node` lists it: that must be written, with the revision of the
 * node as its precondition, before the certificate is told. The one that the node asked with stays good until the new one is seen, for
 * the answer may be lost. Throws `signing-request-invalid`.
 */
export async function certify(wish: CertificateWish): Promise<{ readonly certificate: string; readonly node: Node }> {
  const { cluster, node, request, shown, now } = wish;
  const identity = { nodeId: node.ID, clusterId: cluster.ID, role: node.Internal.Role };
  const validity = { now, expiryMs: certificateExpiryMs(cluster.Spec), validFrom: beginAfter(node, now) };
  const certificate = await signNodeCertificate(issuerOf(cluster), request, identity, validity);
  const inUse = shown === undefined ? [] : [entryOf(shown), ...unseenAfter(node, shown)];
  const changed = withCertificates(noteRole(node, validity.expiryMs + now), [...inUse, listed(certificate)]);
  if (node.Internal.WantedIssuer === undefined) return { certificate, node: changed };
  // It has one of this root now, whichever it was asked for.
  const { CertIssuerPublicKey: WantedIssuer } = cluster.TLSInfo;
  return { certificate, node: { ...changed, Internal: { ...changed.Internal, WantedIssuer } } };
}

/** Those that were given for the same one: a request that the node gave up on may be served after the one whose answer it kept. */
function unseenAfter({ Internal: { Certificates = [] } }: Node, shown: CertificateFacts): readonly NodeCertificate[] {
  return Certificates[0]?.Fingerprint === shown.fingerprint ? Certificates.slice(1).slice(-MAX_UNSEEN) : [];
}

/**
 * Later than the beginnings of all that the node has, for by that managers who are behind tell which one is newer: certificates count in seconds,
 * and the clock of whoever signed the last one may be ahead.
 */
function beginAfter({ Internal: { Certificates = [] } }: Node, now: Instant): Instant {
  const usual = now - CLOCK_TOLERANCE_MS;
  const next = Math.max(0, ...Certificates.map(({ ValidFrom }) => ValidFrom)) + 1_000;
  // One that begins in the future would be good nowhere.
  return next > now ? usual : Math.max(usual, next);
}

/**
 * The node once it has shown a certificate that `judgePeer` accepted: the others are good no more, unless it is the one that they were given for. The same node when there is nothing
 * to change.
 */
export function certificateSeen(node: Node, shown: CertificateFacts): Node {
  const { Certificates = [] } = node.Internal;
  return Certificates[0]?.Fingerprint === shown.fingerprint ? node : withCertificates(node, [entryOf(shown)]);
}

/** How a node lists a certificate that was made for it; PEM. */
export function listed(certificate: string): NodeCertificate {
  const facts = certificateFacts(certificate);
  assert(facts !== undefined, 'what is listed is a certificate of a node');
  return entryOf(facts);
}

function entryOf({ fingerprint, validFrom, validUntil }: CertificateFacts): NodeCertificate {
  return { Fingerprint: fingerprint, ValidFrom: validFrom, ValidUntil: validUntil };
}

/** Remembered until it ends, for managers that have no leader to ask whether its owner is still one of them. */
function noteRole(node: Node, until: Instant): Node {
  const { Role, ManagerUntil = 0 } = node.Internal;
  if (Role !== 'manager') return node;
  return { ...node, Internal: { ...node.Internal, ManagerUntil: Math.max(ManagerUntil, until + CLOCK_TOLERANCE_MS) } };
}

function withCertificates(node: Node, Certificates: readonly NodeCertificate[]): Node {
  return { ...node, Internal: { ...node.Internal, Certificates } };
}
