import { constants } from 'node:crypto';
import type { ConnectionOptions, SecureContextOptions, TLSSocket } from 'node:tls';
import { rpcError } from '../../errors.ts';
import type { PeerCertificate } from '../../protocol/caller.ts';
import type { Remote } from '../peers/network.ts';

/** Parses the peer's certificate. Returns `undefined` if it is not a node certificate. */
export type CertificateReader = (
  socket: Pick<TLSSocket, 'getPeerX509Certificate'>,
) => Omit<PeerCertificate, 'isTrusted' | 'problem'> | undefined;

/** A node's TLS certificate and trusted roots. */
export interface TlsCredentials {
  /** Called for each connection, because certificates are renewed while the daemon runs. */
  readonly options: () => ConnectionOptions;
  readonly readCertificate: CertificateReader;
}

/**
 * Requires TLS 1.3 and disables session resumption, so that every connection proves possession of its key. An invalid
 * certificate does not fail the handshake, so that the peer can be told why it is rejected.
 */
export function strictTlsOptions<Options extends SecureContextOptions>(options: Options) {
  const secureOptions = constants.SSL_OP_NO_TICKET;
  return { ...options, minVersion: 'TLSv1.3', secureOptions, requestCert: true, rejectUnauthorized: false } as const;
}

/** Describes the peer of a completed handshake. Authorization happens later and is repeated for each call. */
export function remoteOf(socket: TLSSocket, address: string, readCertificate: CertificateReader): Remote {
  // Call this only once. On the client side, Node.js removes the certificate from the chain, and a second call returns
  // the next one.
  const certificate = socket.getPeerX509Certificate();
  if (certificate === undefined) return { address };
  const parsed = readCertificate({ getPeerX509Certificate: () => certificate });
  if (parsed === undefined)
    return { address, problem: rpcError('certificate-rejected', { problem: 'it is not a node certificate' }) };
  const { authorized: isTrusted, authorizationError } = socket;
  return { address, certificate: { ...parsed, isTrusted, ...(!isTrusted && { problem: String(authorizationError) }) } };
}
