import { constants } from 'node:crypto';
import type { ConnectionOptions, SecureContextOptions, TLSSocket } from 'node:tls';
import { rpcError } from '../../errors.ts';
import type { Remote, ShownCertificate } from '../peers/network.ts';

/** Reads the certificate that the other end has shown; nothing when it is none of a node. */
export type ReadShown = (
  socket: Pick<TLSSocket, 'getPeerX509Certificate'>,
) => Omit<ShownCertificate, 'isTrusted' | 'problem'> | undefined;

/** What a node shows others and whom it trusts, as the authority gives them. */
export interface TlsMeans {
  /** Asked at each connection: a certificate is renewed while the daemon runs. */
  readonly options: () => ConnectionOptions;
  readonly shown: ReadShown;
}

/**
 * TLS 1.3 alone, and no resumption: each connection proves its key anew. A certificate that is refused does not end the handshake: whoever
 * shows it is to hear why.
 */
export function strict<Options extends SecureContextOptions>(options: Options) {
  const secureOptions = constants.SSL_OP_NO_TICKET;
  return { ...options, minVersion: 'TLSv1.3', secureOptions, requestCert: true, rejectUnauthorized: false } as const;
}

/** The other end, once the handshake is done. It is judged later, and again for each call. */
export function remoteOf(socket: TLSSocket, address: string, shown: ReadShown): Remote {
  // Once: on the side of the client Node.js takes it out of the chain, and gives the next one when it is asked again.
  const certificate = socket.getPeerX509Certificate();
  if (certificate === undefined) return { address };
  const read = shown({ getPeerX509Certificate: () => certificate });
  if (read === undefined) return { address, problem: rpcError('certificate-refused', { problem: 'it is no node’s' }) };
  const { authorized: isTrusted, authorizationError } = socket;
  return { address, certificate: { ...read, isTrusted, ...(!isTrusted && { problem: String(authorizationError) }) } };
}
