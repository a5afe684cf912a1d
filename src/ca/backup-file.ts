import { createCipheriv, createDecipheriv, scrypt } from 'node:crypto';
import type { Random, RucheError } from '../base/index.ts';
import { caError } from './errors.ts';

// Backup file format:
// file: one-line JSON header | frames | an empty frame that marks the end
// header: {"ruche":"backup","version":2,"clusterId","createdAt","salt":"<base64>"}
// frame: | u32 length of the remainder | ciphertext | 16-byte tag |
//
// Frames use AES-256-GCM with the frame number as the nonce. Each frame authenticates the previous frame's tag, and the
// first one authenticates the header, so truncation, reordering and modification are all detected.
const VERSION = 2;
const SALT_BYTES = 32;
const TAG_BYTES = 16;
const LENGTH_BYTES = 4;
const MAX_HEADER_BYTES = 4 * 1024;
/** State chunks are smaller than this, so a larger frame length means corruption. */
const MAX_FRAME_BYTES = 16 * 1024 * 1024;
/** Each passphrase guess costs 32 MB of memory and about 0.1 s. */
const SCRYPT = { N: 2 ** 15, r: 8, p: 1, maxmem: 64 * 1024 * 1024 };

/** The export of a Docker Swarm has the same format, with other contents. */
type FileKind = 'backup' | 'export';

/** The unencrypted metadata in a backup's header. */
export interface BackupMetadata {
  readonly clusterId: string;
  /** An RFC 3339 timestamp. */
  readonly createdAt: string;
}

/** Encrypts `chunks` with a passphrase, which may be the unlock key, and yields the bytes of the backup file. */
export async function* encryptBackup(
  metadata: BackupMetadata,
  passphrase: string,
  chunks: AsyncIterable<Uint8Array>,
  random: Random,
  kind: FileKind = 'backup',
): AsyncGenerator<Uint8Array> {
  const salt = Buffer.from(random.bytes(SALT_BYTES));
  const { clusterId, createdAt } = metadata;
  const fields = { ruche: kind, version: VERSION, clusterId, createdAt, salt: salt.toString('base64') };
  const header = Buffer.from(`${JSON.stringify(fields)}\n`);
  const key = await deriveKey(passphrase, salt);
  let associatedData: Uint8Array = header;
  let frameNumber = 0;
  const encryptFrame = (plaintext: Uint8Array): Uint8Array => {
    const cipher = createCipheriv('aes-256-gcm', key, frameNonce(frameNumber++));
    cipher.setAAD(associatedData);
    const ciphertext = Buffer.concat([cipher.update(plaintext), cipher.final()]);
    associatedData = cipher.getAuthTag();
    const length = Buffer.alloc(LENGTH_BYTES);
    length.writeUInt32BE(ciphertext.length + TAG_BYTES);
    return Buffer.concat([length, ciphertext, associatedData]);
  };
  yield header;
  for await (const chunk of chunks) if (chunk.length > 0) yield encryptFrame(chunk);
  yield encryptFrame(new Uint8Array(0));
}

/**
 * Reads a backup's header and returns its metadata and decrypted chunks.
 *
 * Each chunk is authenticated as it is read. Iteration throws `backup-key-wrong` or `backup-damaged`, and finishes
 * normally only at the end marker.
 *
 * @throws `backup-unreadable` if the input is not a backup, or `backup-version` if it has another format version.
 */
export async function openBackup(
  bytes: AsyncIterable<Uint8Array>,
  passphrase: string,
  kind: FileKind = 'backup',
): Promise<BackupMetadata & { readonly chunks: AsyncGenerator<Uint8Array> }> {
  const source = new ByteSource(bytes);
  const header = await source.readLine(MAX_HEADER_BYTES);
  const { ruche, version, clusterId, createdAt, salt } = parseHeader(header);
  if (ruche !== kind || typeof version !== 'number') throw caError('backup-unreadable');
  if (version !== VERSION) throw caError('backup-version', { version, supported: VERSION });
  if (typeof clusterId !== 'string' || typeof createdAt !== 'string' || typeof salt !== 'string')
    throw caError('backup-unreadable');
  const keyFor = (prefix: string) => deriveKey(prefix + passphrase, Buffer.from(salt, 'base64'));
  return { clusterId, createdAt, chunks: decryptFrames(source, keyFor, header) };
}

/** @param keyFor Returns the key for the passphrase with a prefix. */
async function* decryptFrames(
  source: ByteSource,
  keyFor: (prefix: string) => Promise<Buffer>,
  header: Uint8Array,
): AsyncGenerator<Uint8Array> {
  let key = await keyFor('');
  let associatedData = header;
  for (let frameNumber = 0; ; frameNumber++) {
    const length = (await source.read(LENGTH_BYTES))?.readUInt32BE(0);
    if (length === undefined) throw damagedError('the file is truncated');
    if (length < TAG_BYTES || length > MAX_FRAME_BYTES)
      throw damagedError(`frame ${frameNumber} has an invalid length`);
    const ciphertext = await source.read(length);
    if (ciphertext === undefined) throw damagedError('the file is truncated');
    let plaintext = decryptFrame(key, frameNumber, ciphertext, associatedData);
    if (plaintext === undefined && frameNumber === 0) {
      // In a file of version 0.6 or older, the passphrase includes the byte order mark of the file that it was read from.
      key = await keyFor('\ufeff');
      plaintext = decryptFrame(key, frameNumber, ciphertext, associatedData);
    }
    // GCM cannot distinguish a wrong key from modified data, but once the first frame is authenticated the key must
    // be correct.
    if (plaintext === undefined && frameNumber === 0) throw caError('backup-key-wrong');
    if (plaintext === undefined) throw damagedError(`frame ${frameNumber} failed authentication`);
    associatedData = ciphertext.subarray(-TAG_BYTES);
    if (plaintext.length === 0) break;
    yield plaintext;
  }
  if ((await source.read(1)) !== undefined) throw damagedError('there is unexpected data after the last frame');
}

/** Returns `undefined` if the frame fails authentication. */
function decryptFrame(key: Buffer, number: number, ciphertext: Buffer, associatedData: Uint8Array): Buffer | undefined {
  const decipher = createDecipheriv('aes-256-gcm', key, frameNonce(number));
  decipher.setAAD(associatedData);
  decipher.setAuthTag(ciphertext.subarray(-TAG_BYTES));
  const plaintext = decipher.update(ciphertext.subarray(0, -TAG_BYTES));
  try {
    decipher.final();
    return plaintext;
  } catch {
    return undefined;
  }
}

/** Reads exact byte counts from a stream of arbitrarily sized chunks. */
class ByteSource {
  readonly #bytes: AsyncIterator<Uint8Array>;
  #buffer: Buffer = Buffer.alloc(0);

  constructor(bytes: AsyncIterable<Uint8Array>) {
    this.#bytes = bytes[Symbol.asyncIterator]();
  }

  /** Returns `length` bytes, or `undefined` if the stream ends first. */
  async read(length: number): Promise<Buffer | undefined> {
    const buffers = [this.#buffer];
    let bufferedBytes = this.#buffer.length;
    while (bufferedBytes < length) {
      const { value, done } = await this.#bytes.next();
      if (done === true) return undefined;
      buffers.push(Buffer.from(value));
      bufferedBytes += value.length;
    }
    const all = buffers.length === 1 ? this.#buffer : Buffer.concat(buffers);
    this.#buffer = all.subarray(length);
    return all.subarray(0, length);
  }

  /** Reads one line, including its newline. Input that has no newline within the limit is not a backup. */
  async readLine(limitBytes: number): Promise<Buffer> {
    const line: Buffer[] = [];
    for (let length = 0; length < limitBytes; length++) {
      const byte = await this.read(1);
      if (byte === undefined) break;
      line.push(byte);
      if (byte[0] === 0x0a) return Buffer.concat(line);
    }
    throw caError('backup-unreadable');
  }
}

function parseHeader(header: Buffer): Readonly<Record<string, unknown>> {
  let value: unknown;
  try {
    value = JSON.parse(header.toString());
  } catch (cause) {
    throw caError('backup-unreadable', { cause });
  }
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {}; // The caller validates each field.
}

function deriveKey(passphrase: string, salt: Uint8Array): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    scrypt(passphrase, salt, 32, SCRYPT, (error, key) => (error === null ? resolve(key) : reject(error)));
  });
}

function frameNonce(frameNumber: number): Buffer {
  const nonce = Buffer.alloc(12);
  nonce.writeUInt32BE(frameNumber, 8);
  return nonce;
}

function damagedError(reason: string): RucheError {
  return caError('backup-damaged', { reason });
}
