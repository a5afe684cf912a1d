import { X509Certificate } from 'node:crypto';
import type { ConnectionOptions, TLSSocket, TlsOptions } from 'node:tls';
import type { KeyedCertificate } from './authority.ts';
import { type CertificateFacts, certificateFacts } from './certificate-info.ts';
import { MANAGER_NAME } from './node-certificate.ts';

/** Both ends are ours. In 1.3 certificates are sealed, and the proof of their keys covers the whole handshake: it can't be replayed. */
const ONLY_VERSION = 'TLSv1.3' as const;

/**
 * For the server of a manager. It lets everybody finish the handshake, joiners without a certificate too: `judgePeer` says then who it is,
 * by what `shownByPeer` gives.
 */
export function serverOptions(own: KeyedCertificate, roots: readonly string[]): TlsOptions {
  return { ...common(own, roots), requestCert: true, rejectUnauthorized: false };
}

/**
 * For connections to a manager; a node that joins has no certificate of its own. Nothing may be sent before the server was judged: by
 * `judgeManager`, on a manager by `judgePeer`.
 */
export function clientOptions(own: KeyedCertificate | undefined, roots: readonly string[]): ConnectionOptions {
  return { ...common(own, roots), servername: MANAGER_NAME, rejectUnauthorized: false };
}

function common(own: KeyedCertificate | undefined, roots: readonly string[]) {
  return {
    minVersion: ONLY_VERSION,
    maxVersion: ONLY_VERSION,
    ca: [...roots],
    ...(own !== undefined && { cert: own.certificate, key: own.privateKey }),
  };
}

/** The certificate of a node, whose key the peer has shown to hold. */
export interface ShownCertificate extends CertificateFacts {
  /** A root that is trusted here signed it itself, whatever its time. */
  readonly isSigned: boolean;
}

/** What the other end of a secure connection has shown, for `judgePeer`; `undefined` without the certificate of a node. */
export function shownByPeer(
  socket: Pick<TLSSocket, 'getPeerX509Certificate'>,
  roots: readonly string[],
): ShownCertificate | undefined {
  const certificate = socket.getPeerX509Certificate();
  const facts = certificate && certificateFacts(certificate);
  return facts && { ...facts, isSigned: roots.some((root) => isSignedBy(certificate, new X509Certificate(root))) };
}

function isSignedBy(certificate: X509Certificate, root: X509Certificate): boolean {
  return certificate.checkIssued(root) && certificate.verify(root.publicKey);
}

/** What a server has shown, for `judgeManager`. */
export interface ShownByServer {
  /** It leads to a trusted root, is in its time and has the name of managers. */
  readonly isTrusted: boolean;
  /** OpenSSL's word for what is wrong with it. */
  readonly problem?: string;
  readonly facts: CertificateFacts | undefined;
}

/** What a server has shown on a connection made with `clientOptions`; to be called once it is secure. */
export function shownByServer(
  socket: Pick<TLSSocket, 'authorized' | 'authorizationError' | 'getPeerX509Certificate'>,
): ShownByServer {
  const certificate = socket.getPeerX509Certificate();
  return {
    isTrusted: socket.authorized,
    ...(socket.authorized ? {} : { problem: String(socket.authorizationError) }),
    facts: certificate && certificateFacts(certificate),
  };
}
