import { assert, type Instant } from '../base/index.ts';
import { type Cluster, certificateExpiryMs, type Node, type NodeCertificate } from '../model/index.ts';
import { CLOCK_TOLERANCE_MS, type KeyedCertificate } from './authority.ts';
import { type CertificateInfo, parseNodeCertificate } from './certificate-info.ts';
import { signNodeCertificate } from './node-certificate.ts';
import { currentIssuer } from './trust.ts';

/**
 * Maximum number of issued but unused certificates that stay valid alongside a new one. It covers requests that other
 * managers serve late.
 */
const MAX_UNSEEN = 3;

export interface CertifyOptions {
  readonly cluster: Cluster;
  /** The stored node, or the node to be created for a join. */
  readonly node: Node;
  /** A PEM signing request from `newSigningRequest`. */
  readonly request: string;
  /** The certificate that the node presented and `verifyPeer` accepted. Absent for a joining node. */
  readonly presented?: CertificateInfo;
  /** The certificate that this manager presents to an external CA. */
  readonly client?: KeyedCertificate | undefined;
  /** Wall-clock time. */
  readonly now: Instant;
}

/**
 * Issues a certificate for a node's current role in the store.
 *
 * The returned `node` lists the new certificate. The caller must commit it, with the node's revision as a precondition,
 * before sending the certificate. The presented certificate stays valid until the node uses the new one, because the
 * response may be lost.
 *
 * @throws `signing-request-invalid` if the request is malformed, or `external-ca-failed`.
 */
export async function certify(options: CertifyOptions): Promise<{ readonly certificate: string; readonly node: Node }> {
  const { cluster, node, request, presented, client, now } = options;
  const identity = { nodeId: node.ID, clusterId: cluster.ID, role: node.Internal.Role };
  const validity = { now, expiryMs: certificateExpiryMs(cluster.Spec), validFrom: nextValidFrom(node, now) };
  const certificate = await signNodeCertificate({ ...currentIssuer(cluster), client }, request, identity, validity);
  const inUse = presented === undefined ? [] : [toEntry(presented), ...unseenAfter(node, presented)];
  const entry = certificateEntry(certificate);
  const changed = withCertificates(recordManagerExpiry(node, entry.ValidUntil), [...inUse, entry]);
  if (node.Internal.DesiredIssuer === undefined) return { certificate, node: changed };
  // The node now has a certificate from the current issuer, which satisfies any pending rotation request.
  const { CertIssuerPublicKey: DesiredIssuer } = cluster.TLSInfo;
  return { certificate, node: { ...changed, Internal: { ...changed.Internal, DesiredIssuer } } };
}

/**
 * Returns the unused certificates that were issued to renew `presented`. A request that the node abandoned may be
 * served after the one whose response it kept.
 */
function unseenAfter(
  { Internal: { Certificates = [] } }: Node,
  presented: CertificateInfo,
): readonly NodeCertificate[] {
  return Certificates[0]?.Fingerprint === presented.fingerprint ? Certificates.slice(1).slice(-MAX_UNSEEN) : [];
}

/**
 * Returns a start time later than that of the node's other certificates, because lagging managers use it to decide
 * which one is newer. Certificate times have one-second resolution, and the previous signer's clock may be ahead.
 */
function nextValidFrom({ Internal: { Certificates = [] } }: Node, now: Instant): Instant {
  const usual = now - CLOCK_TOLERANCE_MS;
  const next = Math.max(0, ...Certificates.map(({ ValidFrom }) => ValidFrom)) + 1_000;
  // A certificate that starts in the future would be rejected everywhere.
  return next > now ? usual : Math.max(usual, next);
}

/**
 * Records that a node has used a certificate that `verifyPeer` accepted, which revokes its other certificates. Returns
 * the node unchanged if this is its current certificate, so pending renewals stay valid.
 */
export function recordCertificateUse(node: Node, presented: CertificateInfo): Node {
  const { Certificates = [] } = node.Internal;
  return Certificates[0]?.Fingerprint === presented.fingerprint ? node : withCertificates(node, [toEntry(presented)]);
}

/** Returns the store entry for a node's PEM certificate. */
export function certificateEntry(certificate: string): NodeCertificate {
  const info = parseNodeCertificate(certificate);
  assert(info !== undefined, 'expected a node certificate');
  return toEntry(info);
}

function toEntry({ fingerprint, validFrom, validUntil }: CertificateInfo): NodeCertificate {
  return { Fingerprint: fingerprint, ValidFrom: validFrom, ValidUntil: validUntil };
}

/**
 * Records when the node's last manager certificate expires. Managers without a leader use it to decide whether the node
 * may still be a manager.
 */
function recordManagerExpiry(node: Node, until: Instant): Node {
  const { Role, ManagerCertExpiry = 0 } = node.Internal;
  if (Role !== 'manager') return node;
  return {
    ...node,
    Internal: { ...node.Internal, ManagerCertExpiry: Math.max(ManagerCertExpiry, until) },
  };
}

function withCertificates(node: Node, Certificates: readonly NodeCertificate[]): Node {
  return { ...node, Internal: { ...node.Internal, Certificates } };
}
