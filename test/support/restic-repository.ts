// restic chooses a key derivation that takes half a second, and repeats it in every command. A test runs up to hundreds of them.
// The formats are described in the chapter "Design" of restic's documentation.
import { createCipheriv, hash, randomBytes, scryptSync } from 'node:crypto';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { succeed } from './command.ts';

const FAST_SCRYPT = { N: 16, r: 1, p: 1 };
const BLOCK_BYTES = 16;
const POLY1305_PRIME = 2n ** 130n - 5n;
const POLY1305_CLAMP = 0x0ffffffc_0ffffffc_0ffffffc_0fffffffn;

/**
 * Creates an empty restic repository in a directory, with a key that is derived quickly. The tutorial's test and
 * `services/postgres-backup` let Ruche create theirs.
 */
export async function createFastRepository(directory: string, passwordFile: string): Promise<void> {
  const options = [`--repo=${directory}`, `--password-file=${passwordFile}`, '--no-cache', '--quiet'];
  await succeed('restic', [...options, 'init']);
  const masterKey = await succeed('restic', [...options, '--no-lock', 'cat', 'masterkey']);

  const password = (await readFile(passwordFile, 'utf8')).trim();
  const salt = randomBytes(64);
  const data = encrypt(masterKey, scryptSync(password, salt, 64, FAST_SCRYPT)).toString('base64');
  const keyFile = JSON.stringify({ kdf: 'scrypt', ...FAST_SCRYPT, salt: salt.toString('base64'), data });
  const keys = join(directory, 'keys');
  await rm(keys, { recursive: true });
  await mkdir(keys);
  await writeFile(join(keys, hash('sha256', keyFile)), keyFile);
}

/** Encrypts with AES-256-CTR and Poly1305-AES. `keys` has 32 bytes for the first, and two keys of 16 bytes for the second. */
function encrypt(text: string, keys: Buffer): Buffer {
  const nonce = randomBytes(BLOCK_BYTES);
  const ciphertext = createCipheriv('aes-256-ctr', keys.subarray(0, 32), nonce).update(text);
  const pad = createCipheriv('aes-128-ecb', keys.subarray(32, 48), null).update(nonce);
  return Buffer.concat([nonce, ciphertext, poly1305(ciphertext, keys.subarray(48), pad)]);
}

/** Implements section 2.5 of RFC 8439. Node.js offers this function only together with ChaCha20. */
function poly1305(message: Buffer, key: Buffer, pad: Buffer): Buffer {
  const factor = littleEndian(key) & POLY1305_CLAMP;
  let sum = 0n;
  for (let start = 0; start < message.length; start += BLOCK_BYTES) {
    const block = Buffer.concat([message.subarray(start, start + BLOCK_BYTES), Buffer.of(1)]);
    sum = ((sum + littleEndian(block)) * factor) % POLY1305_PRIME;
  }
  const tag = BigInt.asUintN(8 * BLOCK_BYTES, sum + littleEndian(pad));
  return Buffer.from(tag.toString(16).padStart(2 * BLOCK_BYTES, '0'), 'hex').reverse();
}

function littleEndian(bytes: Buffer): bigint {
  return BigInt(`0x${Buffer.from(bytes).reverse().toString('hex')}`);
}
