import { X509Certificate } from 'node:crypto';
import type { ConnectionOptions, TLSSocket, TlsOptions } from 'node:tls';
import type { KeyedCertificate } from './authority.ts';
import { type CertificateInfo, parseNodeCertificate } from './certificate-info.ts';
import { MANAGER_NAME } from './node-certificate.ts';

/**
 * Both ends run Ruche, so only TLS 1.3 is needed. It encrypts certificates, and its proof of key possession covers the
 * whole handshake and cannot be replayed.
 */
const TLS_VERSION = 'TLSv1.3' as const;

/**
 * TLS options for a manager's server. Any client can complete the handshake, including a joining node without a
 * certificate. The caller must then pass the result of `peerCertificate` to `verifyPeer`.
 */
export function serverOptions(credentials: KeyedCertificate, roots: readonly string[]): TlsOptions {
  return { ...commonOptions(credentials, roots), requestCert: true, rejectUnauthorized: false };
}

/**
 * TLS options for connecting to a manager. A joining node has no certificate of its own. The caller must not send
 * anything before it has verified the server with `verifyManager`, or with `verifyPeer` on a manager.
 */
export function clientOptions(credentials: KeyedCertificate | undefined, roots: readonly string[]): ConnectionOptions {
  return { ...commonOptions(credentials, roots), servername: MANAGER_NAME, rejectUnauthorized: false };
}

function commonOptions(credentials: KeyedCertificate | undefined, roots: readonly string[]) {
  return {
    minVersion: TLS_VERSION,
    maxVersion: TLS_VERSION,
    ca: [...roots],
    ...(credentials !== undefined && { cert: credentials.certificate, key: credentials.privateKey }),
  };
}

/** A node certificate for which the peer has proven possession of the key. */
export interface PeerCertificate extends CertificateInfo {
  /** Whether a trusted root signed the certificate directly, regardless of its validity period. */
  readonly isSigned: boolean;
}

/** Returns the peer's certificate for `verifyPeer`, or `undefined` if it presented no node certificate. */
export function peerCertificate(
  socket: Pick<TLSSocket, 'getPeerX509Certificate'>,
  roots: readonly string[],
): PeerCertificate | undefined {
  const certificate = socket.getPeerX509Certificate();
  const info = certificate && parseNodeCertificate(certificate);
  return info && { ...info, isSigned: parseRoots(roots).some((root) => isSignedBy(certificate, root)) };
}

let lastRoots: { readonly pem: string; readonly parsed: readonly X509Certificate[] } | undefined;

/** Remembers the last roots, because thousands of nodes connect at the same time after a manager fails. */
function parseRoots(roots: readonly string[]): readonly X509Certificate[] {
  const pem = roots.join('');
  if (lastRoots?.pem !== pem) lastRoots = { pem, parsed: roots.map((root) => new X509Certificate(root)) };
  return lastRoots.parsed;
}

function isSignedBy(certificate: X509Certificate, root: X509Certificate): boolean {
  return certificate.checkIssued(root) && certificate.verify(root.publicKey);
}

/** The certificate that a server presented and OpenSSL's verification result, for `verifyManager`. */
export interface ServerCertificate {
  /** Whether the certificate chains to a trusted root, is currently valid, and has the manager name. */
  readonly isTrusted: boolean;
  /** OpenSSL's verification error code. */
  readonly problem?: string;
  readonly info: CertificateInfo | undefined;
}
