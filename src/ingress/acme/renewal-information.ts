// Asks a CA when it wants a certificate to be renewed (RFC 9773).
import type { RenewalQuery, RenewalWindow } from '../../control/index.ts';
import { withConnection } from './acme.ts';

/** Returns undefined if the CA offers no renewal information, or has none on this certificate. */
export function fetchRenewalWindow(query: RenewalQuery, signal: AbortSignal): Promise<RenewalWindow | undefined> {
  return withConnection(query, signal, async ({ axios }) => {
    const directory = await axios.get(query.directoryUrl);
    const base = directory.data?.renewalInfo;
    if (typeof base !== 'string' || !base.startsWith('https://')) return undefined;
    const url = `${base.replace(/\/$/, '')}/${await certificateIdOf(query.chain)}`;
    const { status, data } = await axios.get(url, { validateStatus: (each) => each === 200 || each === 404 });
    if (status === 404) return undefined;
    const start = Date.parse(data?.suggestedWindow?.start);
    const end = Date.parse(data?.suggestedWindow?.end);
    if (!(start < end)) throw new Error('its renewal information has no valid window');
    return { start, end };
  });
}

/** The identifier consists of the issuer's key identifier and the serial number in its DER encoding. */
export async function certificateIdOf(chain: string): Promise<string> {
  const { AuthorityKeyIdentifierExtension, X509Certificate } = await import('@peculiar/x509');
  const certificate = new X509Certificate(chain);
  const keyId = certificate.getExtension(AuthorityKeyIdentifierExtension)?.keyId;
  if (keyId === undefined) throw new Error('the certificate does not name the key of its issuer');
  // DER puts a zero byte before a positive number whose first bit is set.
  const serial = certificate.serialNumber.replace(/^(?=[89a-f])/i, '00');
  return [keyId, serial].map((hex) => Buffer.from(hex, 'hex').toString('base64url')).join('.');
}
