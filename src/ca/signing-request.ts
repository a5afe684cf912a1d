import { webcrypto } from 'node:crypto';
import type { PublicKey } from '@peculiar/x509';
import type { RucheError } from '../base/index.ts';
import { caError } from './errors.ts';
import { CURVE, loadX509, SIGNATURE, toPem } from './x509.ts';

/** A request for a P-256 key takes 400 bytes. */
const MAX_REQUEST_CHARACTERS = 4_096;

/** A new key, which stays on this node, and what asks a manager to certify it (PKCS #10, PEM). */
export async function newSigningRequest(): Promise<{ readonly request: string; readonly privateKey: string }> {
  const x509 = await loadX509();
  const keys = await webcrypto.subtle.generateKey(CURVE, true, ['sign', 'verify']);
  const request = await x509.Pkcs10CertificateRequestGenerator.create({ keys, signingAlgorithm: SIGNATURE }, webcrypto);
  const privateKey = await webcrypto.subtle.exportKey('pkcs8', keys.privateKey);
  return {
    request: toPem('CERTIFICATE REQUEST', new Uint8Array(request.rawData)),
    privateKey: toPem('PRIVATE KEY', new Uint8Array(privateKey)),
  };
}

/** The key of a request whose sender has shown to hold it. Throws `signing-request-invalid`. */
export async function readSigningRequest(request: string): Promise<PublicKey> {
  if (request.length > MAX_REQUEST_CHARACTERS) throw invalid(`it has more than ${MAX_REQUEST_CHARACTERS} characters`);
  const x509 = await loadX509();
  let publicKey: PublicKey;
  let isHeld: boolean;
  try {
    const read = new x509.Pkcs10CertificateRequest(request);
    publicKey = read.publicKey;
    isHeld = await read.verify(webcrypto);
  } catch (cause) {
    throw invalid('it can not be read', cause);
  }
  if (!isHeld) throw invalid('it is not signed with its own key');
  const { name, namedCurve } = publicKey.algorithm as Partial<webcrypto.EcKeyAlgorithm>; // other algorithms have no curve
  if (name !== CURVE.name || namedCurve !== CURVE.namedCurve) throw invalid('its key is not ECDSA P-256');
  return publicKey;
}

function invalid(reason: string, cause?: unknown): RucheError {
  return caError('signing-request-invalid', { reason, ...(cause !== undefined && { cause }) });
}
