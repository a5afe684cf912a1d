import { createCipheriv, createDecipheriv, scrypt } from 'node:crypto';
import type { Random, RucheError } from '../base/index.ts';
import { caError } from './errors.ts';

// backup: header, JSON in one line | frame … | frame of nothing: the end
// header: {"ruche":"backup","version":1,"clusterId","createdAt","salt":"<base64>"}
// frame:  | u32 length of what follows | ciphertext | 16 tag |     AES-256-GCM, the frame's number is the nonce
// Each frame authenticates the tag of the one before, the first one the header: nothing can be cut, moved or changed unnoticed.
const VERSION = 1;
const SALT_BYTES = 32;
const TAG_BYTES = 16;
const LENGTH_BYTES = 4;
const MAX_HEADER_BYTES = 4 * 1024;
/** Slices of the state are smaller; a length beyond it is damage. */
const MAX_FRAME_BYTES = 16 * 1024 * 1024;
/** 32 MB and a tenth of a second for each guess at a passphrase. */
const SCRYPT = { N: 2 ** 15, r: 8, p: 1, maxmem: 64 * 1024 * 1024 };

/** What a backup says of itself to anybody. */
export interface BackupFacts {
  readonly clusterId: string;
  /** RFC 3339. */
  readonly createdAt: string;
}

/** A backup as it is written: `chunks` sealed with a passphrase. An unlock key is one, too. */
export async function* sealBackup(
  facts: BackupFacts,
  passphrase: string,
  chunks: AsyncIterable<Uint8Array>,
  random: Random,
): AsyncGenerator<Uint8Array> {
  const salt = Buffer.from(random.bytes(SALT_BYTES));
  const { clusterId, createdAt } = facts;
  const fields = { ruche: 'backup', version: VERSION, clusterId, createdAt, salt: salt.toString('base64') };
  const header = Buffer.from(`${JSON.stringify(fields)}\n`);
  const key = await keyOf(passphrase, salt);
  let link: Uint8Array = header;
  let number = 0;
  const seal = (plain: Uint8Array): Uint8Array => {
    const cipher = createCipheriv('aes-256-gcm', key, nonceOf(number++));
    cipher.setAAD(link);
    const sealed = Buffer.concat([cipher.update(plain), cipher.final()]);
    link = cipher.getAuthTag();
    const length = Buffer.alloc(LENGTH_BYTES);
    length.writeUInt32BE(sealed.length + TAG_BYTES);
    return Buffer.concat([length, sealed, link]);
  };
  yield header;
  for await (const chunk of chunks) if (chunk.length > 0) yield seal(chunk);
  yield seal(new Uint8Array(0));
}

/**
 * Opens a backup. Rejects with `backup-unreadable` for what is none, with `backup-newer` for one of a later version. `chunks` are what was
 * sealed, each checked as it is read; they throw `backup-key-wrong` or `backup-damaged`, and end only where the backup does.
 */
export async function openBackup(
  bytes: AsyncIterable<Uint8Array>,
  passphrase: string,
): Promise<BackupFacts & { readonly chunks: AsyncGenerator<Uint8Array> }> {
  const source = new ByteSource(bytes);
  const header = await source.takeLine(MAX_HEADER_BYTES);
  const { ruche, version, clusterId, createdAt, salt } = headerFields(header);
  if (ruche !== 'backup' || typeof version !== 'number') throw caError('backup-unreadable');
  if (version > VERSION) throw caError('backup-newer', { version, known: VERSION });
  if (typeof clusterId !== 'string' || typeof createdAt !== 'string' || typeof salt !== 'string')
    throw caError('backup-unreadable');
  const key = await keyOf(passphrase, Buffer.from(salt, 'base64'));
  return { clusterId, createdAt, chunks: openFrames(source, key, header) };
}

async function* openFrames(source: ByteSource, key: Buffer, header: Uint8Array): AsyncGenerator<Uint8Array> {
  let link = header;
  for (let number = 0; ; number++) {
    const length = (await source.take(LENGTH_BYTES))?.readUInt32BE(0);
    if (length === undefined) throw damaged('its end is missing');
    if (length < TAG_BYTES || length > MAX_FRAME_BYTES) throw damaged(`piece ${number} is not whole`);
    const sealed = await source.take(length);
    if (sealed === undefined) throw damaged('its end is missing');
    const decipher = createDecipheriv('aes-256-gcm', key, nonceOf(number));
    decipher.setAAD(link);
    link = sealed.subarray(-TAG_BYTES);
    decipher.setAuthTag(link);
    const plain = decipher.update(sealed.subarray(0, -TAG_BYTES));
    try {
      decipher.final();
    } catch {
      // GCM does not tell a wrong key from changed bytes; after the first piece the key is right.
      throw number === 0 ? caError('backup-key-wrong') : damaged(`piece ${number} was changed`);
    }
    if (plain.length === 0) break;
    yield plain;
  }
  if ((await source.take(1)) !== undefined) throw damaged('it goes on after its end');
}

/** Bytes in the pieces that a reader asks for, out of those that come. */
class ByteSource {
  readonly #bytes: AsyncIterator<Uint8Array>;
  #held: Buffer = Buffer.alloc(0);

  constructor(bytes: AsyncIterable<Uint8Array>) {
    this.#bytes = bytes[Symbol.asyncIterator]();
  }

  /** `undefined` when there are fewer. */
  async take(length: number): Promise<Buffer | undefined> {
    const pieces = [this.#held];
    let held = this.#held.length;
    while (held < length) {
      const { value, done } = await this.#bytes.next();
      if (done === true) return undefined;
      pieces.push(Buffer.from(value));
      held += value.length;
    }
    const all = pieces.length === 1 ? this.#held : Buffer.concat(pieces);
    this.#held = all.subarray(length);
    return all.subarray(0, length);
  }

  /** With its end. What has none within the limit is nothing that we wrote. */
  async takeLine(limitBytes: number): Promise<Buffer> {
    const line: Buffer[] = [];
    for (let length = 0; length < limitBytes; length++) {
      const byte = await this.take(1);
      if (byte === undefined) break;
      line.push(byte);
      if (byte[0] === 0x0a) return Buffer.concat(line);
    }
    throw caError('backup-unreadable');
  }
}

function headerFields(header: Buffer): Readonly<Record<string, unknown>> {
  let value: unknown;
  try {
    value = JSON.parse(header.toString());
  } catch (cause) {
    throw caError('backup-unreadable', { cause });
  }
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {}; // each field is looked at
}

function keyOf(passphrase: string, salt: Uint8Array): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    scrypt(passphrase, salt, 32, SCRYPT, (error, key) => (error === null ? resolve(key) : reject(error)));
  });
}

function nonceOf(number: number): Buffer {
  const nonce = Buffer.alloc(12);
  nonce.writeUInt32BE(number, 8);
  return nonce;
}

function damaged(reason: string): RucheError {
  return caError('backup-damaged', { reason });
}
