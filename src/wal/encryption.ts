import { createCipheriv, createDecipheriv, createHash, createSecretKey, hkdfSync, type KeyObject } from 'node:crypto';

/** Size of the AES-256 data key in bytes. */
export const DATA_KEY_BYTES = 32;
/** A random seed gives each file its own key, so a counter can be used as the nonce. */
export const SEED_BYTES = 32;
/** Size of the GCM authentication tag in bytes. The tag also chains each frame to the next. */
export const TAG_BYTES = 16;
/** Size of the key fingerprint in a file header, in bytes. */
export const KEY_ID_BYTES = 8;

/** Returns a fingerprint that identifies a data key in file headers without revealing the key. */
export function keyId(dataKey: Uint8Array): Uint8Array {
  return createHash('sha256').update('ruche key id').update(dataKey).digest().subarray(0, KEY_ID_BYTES);
}

/** Returns the key whose fingerprint is `id`, or `undefined` if none matches. */
export function findKey(keys: readonly Uint8Array[], id: Uint8Array): Uint8Array | undefined {
  return keys.find((key) => Buffer.from(keyId(key)).equals(id));
}

/**
 * Encrypts the frames of one file with AES-256-GCM, using a key derived from the data key and the file's seed.
 *
 * The frame number is the nonce, so it must never be reused within a file. For this reason a truncated log continues in
 * a new segment. Each frame also authenticates the previous frame's tag, so dropped, reordered or substituted frames
 * are detected.
 */
export class FrameCipher {
  /** Created once, because a cipher from raw key bytes takes four times as long (an extra 0.15 ms per frame). */
  readonly #key: KeyObject;

  constructor(dataKey: Uint8Array, seed: Uint8Array, purpose: 'log' | 'snapshot') {
    this.#key = createSecretKey(new Uint8Array(hkdfSync('sha256', dataKey, seed, `ruche ${purpose} 1`, 32)));
  }

  /** Returns the ciphertext and the tag. `previous` is the previous frame's tag, or the seed for the first frame. */
  encrypt(number: number, previous: Uint8Array, plaintext: Uint8Array): Uint8Array[] {
    const cipher = createCipheriv('aes-256-gcm', this.#key, nonce(number));
    cipher.setAAD(previous);
    const ciphertext = cipher.update(plaintext);
    // GCM does not buffer data, so `final` returns no bytes.
    cipher.final();
    return [ciphertext, cipher.getAuthTag()];
  }

  /** Returns the plaintext, or `undefined` if the frame, its number or the previous tag fails authentication. */
  decrypt(number: number, previous: Uint8Array, ciphertext: Uint8Array): Uint8Array | undefined {
    if (ciphertext.length < TAG_BYTES) return undefined;
    const decipher = createDecipheriv('aes-256-gcm', this.#key, nonce(number));
    decipher.setAAD(previous);
    decipher.setAuthTag(ciphertext.subarray(ciphertext.length - TAG_BYTES));
    const plaintext = decipher.update(ciphertext.subarray(0, ciphertext.length - TAG_BYTES));
    try {
      return Buffer.concat([plaintext, decipher.final()]);
    } catch {
      return undefined; // GCM reports a tag mismatch only by throwing.
    }
  }
}

function nonce(number: number): Uint8Array {
  const bytes = Buffer.allocUnsafe(12);
  bytes.writeUInt32BE(0, 0);
  bytes.writeUInt32BE(Math.floor(number / 2 ** 32), 4);
  bytes.writeUInt32BE(number >>> 0, 8);
  return bytes;
}
