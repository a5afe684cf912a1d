import { webcrypto } from 'node:crypto';
import type { PublicKey } from '@peculiar/x509';
import type { RucheError } from '../base/index.ts';
import { caError } from './errors.ts';
import { CURVE, loadX509, SIGNATURE, toPem } from './x509.ts';

/** A request for a P-256 key is about 400 bytes. */
const MAX_REQUEST_CHARACTERS = 4_096;

/**
 * Generates a private key and a PEM certificate signing request (PKCS #10) for it.
 *
 * @param host A DNS name to request. The cluster's own CAs ignore it, but ACME requires it.
 */
export async function newSigningRequest(
  host?: string,
): Promise<{ readonly request: string; readonly privateKey: string }> {
  const x509 = await loadX509();
  const keys = await webcrypto.subtle.generateKey(CURVE, true, ['sign', 'verify']);
  const extensions =
    host === undefined ? [] : [new x509.SubjectAlternativeNameExtension([{ type: 'dns', value: host }])];
  const request = await x509.Pkcs10CertificateRequestGenerator.create(
    { keys, signingAlgorithm: SIGNATURE, extensions },
    webcrypto,
  );
  const privateKey = await webcrypto.subtle.exportKey('pkcs8', keys.privateKey);
  return {
    request: toPem('CERTIFICATE REQUEST', new Uint8Array(request.rawData)),
    privateKey: toPem('PRIVATE KEY', new Uint8Array(privateKey)),
  };
}

/**
 * Verifies a signing request's signature and returns its public key.
 *
 * @throws `signing-request-invalid`
 */
export async function readSigningRequest(request: string): Promise<PublicKey> {
  if (request.length > MAX_REQUEST_CHARACTERS)
    throw invalidRequestError(`it has more than ${MAX_REQUEST_CHARACTERS} characters`);
  const x509 = await loadX509();
  let publicKey: PublicKey;
  let isSignatureValid: boolean;
  try {
    const parsed = new x509.Pkcs10CertificateRequest(request);
    publicKey = parsed.publicKey;
    isSignatureValid = await parsed.verify(webcrypto);
  } catch (cause) {
    throw invalidRequestError('it cannot be parsed', cause);
  }
  if (!isSignatureValid) throw invalidRequestError('it is not signed with its own key');
  const { name, namedCurve } = publicKey.algorithm as Partial<webcrypto.EcKeyAlgorithm>; // Other algorithms have no curve.
  if (name !== CURVE.name || namedCurve !== CURVE.namedCurve) throw invalidRequestError('its key is not ECDSA P-256');
  return publicKey;
}

function invalidRequestError(reason: string, cause?: unknown): RucheError {
  return caError('signing-request-invalid', { reason, ...(cause !== undefined && { cause }) });
}
