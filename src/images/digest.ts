import { createHash } from 'node:crypto';
import { imageError } from './errors.ts';

/** `sha256:` followed by 64 lowercase hex digits. Registries use no other algorithm in practice. */
export type Digest = string & { readonly brand: 'Digest' };

const DIGEST_PATTERN = /^sha256:[0-9a-f]{64}$/;

export function isDigest(text: string): text is Digest {
  return DIGEST_PATTERN.test(text);
}

/** Validates a digest from a document. `where` names the document in the error. */
export function parseDigest(text: string, where: string): Digest {
  if (!isDigest(text)) throw imageError('image-document-invalid', { where, reason: `${text} is not a sha256 digest` });
  return text;
}

export function computeDigest(bytes: Uint8Array | string): Digest {
  return `sha256:${createHash('sha256').update(bytes).digest('hex')}` as Digest;
}

/** Returns the 64 hex digits, which are used as file names. */
export function digestHex(digest: Digest): string {
  return digest.slice('sha256:'.length);
}

/** Returns the 12-digit short ID used in tables and messages. */
export function shortId(digest: string): string {
  return digest.replace(/^sha256:/, '').slice(0, 12);
}

/**
 * Returns the chain IDs of layers, bottom first. A chain ID identifies a layer together with all layers below it. See
 * "Layer ChainID" in config.md of the OCI image specification.
 */
export function chainIds(diffIds: readonly Digest[]): Digest[] {
  const chain: Digest[] = [];
  for (const diffId of diffIds) {
    const parent = chain.at(-1);
    chain.push(parent === undefined ? diffId : computeDigest(`${parent} ${diffId}`));
  }
  return chain;
}
