import { X509Certificate } from 'node:crypto';
import { assert } from '../base/index.ts';

const VERSION_TAG = 0xa0;

/**
 * Name and public key of a certificate's subject, DER (RFC 5280, 4.1). Throws on what is no certificate (PEM). Node tells names as text alone,
 * and to load the library of certificates for this would be a sixth of every start of a daemon.
 *
 *     signed part: | version? | serial number | algorithm | issuer | validity | subject | public key | … |
 */
export function subjectOf(certificate: string): { readonly subject: Buffer; readonly publicKey: Buffer } {
  const [signed] = elementsOf(new X509Certificate(certificate).raw);
  assert(signed, 'a certificate has a signed part');
  const [subject, publicKey] = elementsOf(signed)
    .filter(([tag]) => tag !== VERSION_TAG)
    .slice(4);
  assert(subject && publicKey, 'a certificate has a subject and a key');
  return { subject, publicKey };
}

/** Of a sequence that OpenSSL has read, each with its tag and length. */
function elementsOf(sequence: Buffer): readonly Buffer[] {
  const elements: Buffer[] = [];
  for (let at = extentAt(sequence, 0).content; at < sequence.length; ) {
    const { end } = extentAt(sequence, at);
    elements.push(sequence.subarray(at, end));
    at = end;
  }
  return elements;
}

// element: | u8 tag | u8 length, or 0x80 + the number of bytes that hold it | … | content |
function extentAt(bytes: Buffer, at: number): { readonly content: number; readonly end: number } {
  const first = bytes.readUInt8(at + 1);
  const lengthBytes = first < 0x80 ? 0 : first - 0x80;
  const content = at + 2 + lengthBytes;
  return { content, end: content + (first < 0x80 ? first : bytes.readUIntBE(at + 2, lengthBytes)) };
}
