import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { mkdir, open } from 'node:fs/promises';
import { dirname } from 'node:path';
import { messageOf, type RucheError } from '../base/index.ts';
import { modelError } from '../model/index.ts';
import { replaceFile } from '../os/index.ts';
import { caError } from './errors.ts';
import { parseUnlockKey } from './unlock-key.ts';

/** A node's secret keys. `identity` is absent when the node is not in a cluster. */
export interface NodeKeys {
  /** The 32-byte key that encrypts new Raft log data. */
  readonly dataKey: Uint8Array;
  /** Previous data keys, newest first. They are retained while any log file still needs them. */
  readonly olderDataKeys?: readonly Uint8Array[];
  readonly identity?: StoredIdentity;
  /** The autolock state of the file. Absent until the cluster has set one. */
  readonly lock?: Lock;
}

export interface StoredIdentity {
  readonly nodeId: string;
  /** The node certificate, followed by its intermediates. */
  readonly certificate: string;
  readonly privateKey: string;
  /** The trusted roots, as PEM. */
  readonly rootCertificates?: readonly string[];
  /** Set if autolock was enabled after the private key was stored unencrypted. It triggers an immediate renewal. */
  readonly isExposed?: true;
}

/** The cluster's autolock setting for manager key files. */
export interface Lock {
  /** The cluster version that this setting comes from. Settings from older versions are ignored. */
  readonly version: number;
  /** The `SWMKEY-1-...` key. Without one, anyone who can read the file can start the manager. */
  readonly unlockKey?: string;
}

// Key file format (mode 0600):
// {"version":3,"lockVersion":7,"node":{"nodeId","certificate","rootCertificates":[...]},"keys":{"dataKeys":["<base64>",...],"privateKey","isExposed"}}
//
// In a locked file, `encrypted` replaces `keys`. It is the base64 of | 12-byte nonce | AES-256-GCM of the `keys` JSON |
// 16-byte tag |, with `lockVersion` and `node` as associated data.
const VERSION = 3;
const DATA_KEY_BYTES = 32;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

type Fields = Readonly<Record<string, unknown>>;

/**
 * Reads the key file. Returns `undefined` if it does not exist.
 *
 * @throws `swarm-locked` if the file is locked and no unlock key is given.
 * @throws `unlock-key-wrong` or `unlock-key-malformed` if the unlock key is invalid.
 * @throws `key-file-unreadable` if the file is corrupt or has unsafe permissions.
 */
export async function readKeyFile(path: string, unlockKey?: string): Promise<NodeKeys | undefined> {
  const text = await readPrivateFile(path);
  if (text === undefined) return undefined;
  const fields = parse(path, text);
  if (fields.version !== VERSION) {
    throw unreadableError(
      path,
      `it has format version ${String(fields.version)}, but this version of Ruche requires ${VERSION}`,
    );
  }
  const version = typeof fields.lockVersion === 'number' ? fields.lockVersion : undefined;
  const { encrypted } = fields;
  if (typeof encrypted !== 'string')
    return decodeKeys(path, fields, fields.keys, version === undefined ? undefined : { version });
  if (unlockKey === undefined) throw modelError('swarm-locked');
  const plaintext = decrypt(encrypted, parseUnlockKey(unlockKey), associatedData(fields));
  return decodeKeys(path, fields, parse(path, plaintext), { version: version ?? 0, unlockKey });
}

/** Replaces the key file atomically and durably. The keys are encrypted if `keys.lock` has an unlock key. */
export async function writeKeyFile(path: string, keys: NodeKeys): Promise<void> {
  const { dataKey, olderDataKeys = [], identity, lock } = keys;
  const publicFields = {
    version: VERSION,
    lockVersion: lock?.version,
    node: identity && {
      nodeId: identity.nodeId,
      certificate: identity.certificate,
      rootCertificates: identity.rootCertificates,
    },
  };
  const secret = {
    dataKeys: [dataKey, ...olderDataKeys].map((key) => Buffer.from(key).toString('base64')),
    privateKey: identity?.privateKey,
    isExposed: identity?.isExposed,
  };
  const body =
    lock?.unlockKey === undefined
      ? { ...publicFields, keys: secret }
      : {
          ...publicFields,
          encrypted: encrypt(JSON.stringify(secret), parseUnlockKey(lock.unlockKey), associatedData(publicFields)),
        };
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  await replaceFile(path, `${JSON.stringify(body)}\n`);
}

async function readPrivateFile(path: string): Promise<string | undefined> {
  let text: string;
  let mode: number;
  try {
    const handle = await open(path, 'r');
    try {
      mode = (await handle.stat()).mode & 0o777;
      text = await handle.readFile('utf8');
    } finally {
      await handle.close();
    }
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined;
    throw unreadableError(path, messageOf(error), error);
  }
  if ((mode & 0o077) !== 0)
    throw unreadableError(path, `it is accessible to other users (mode ${mode.toString(8)}); run chmod 600 on it`);
  return text;
}

/** Parses JSON. The parser's error is dropped because it quotes the input, which contains keys. */
function parse(file: string, text: string): Fields {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    throw unreadableError(file, 'it is truncated or corrupt');
  }
  return asRecord(value);
}

function decodeKeys(file: string, { node }: Fields, secret: unknown, lock: Lock | undefined): NodeKeys {
  const { dataKeys, privateKey, isExposed } = asRecord(secret);
  const [dataKey, ...olderDataKeys] = (Array.isArray(dataKeys) ? dataKeys : []).map((key) =>
    Buffer.from(String(key), 'base64'),
  );
  if (dataKey === undefined || [dataKey, ...olderDataKeys].some(({ length }) => length !== DATA_KEY_BYTES)) {
    throw unreadableError(file, `its data key is not ${DATA_KEY_BYTES} bytes`);
  }
  const keys = { dataKey, ...(olderDataKeys.length > 0 && { olderDataKeys }), ...(lock && { lock }) };
  if (node === undefined) return keys;
  const { nodeId, certificate, rootCertificates } = asRecord(node);
  if (typeof nodeId !== 'string' || typeof certificate !== 'string' || typeof privateKey !== 'string') {
    throw unreadableError(file, 'its node identity is incomplete');
  }
  const roots = isStringArray(rootCertificates) && { rootCertificates };
  return { ...keys, identity: { nodeId, certificate, privateKey, ...roots, ...(isExposed === true && { isExposed }) } };
}

/** Returns the unencrypted fields of a locked file, which are authenticated as associated data. */
function associatedData({ version, lockVersion, node }: Fields): Uint8Array {
  const { nodeId, certificate, rootCertificates } = asRecord(node);
  const roots = rootCertificates === undefined ? [] : [rootCertificates];
  return Buffer.from(JSON.stringify([version, lockVersion, nodeId, certificate, ...roots]));
}

function encrypt(plaintext: string, key: Uint8Array, aad: Uint8Array): string {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv('aes-256-gcm', key, nonce);
  cipher.setAAD(aad);
  return Buffer.concat([nonce, cipher.update(plaintext), cipher.final(), cipher.getAuthTag()]).toString('base64');
}

function decrypt(encrypted: string, key: Uint8Array, aad: Uint8Array): string {
  const bytes = Buffer.from(encrypted, 'base64');
  try {
    const decipher = createDecipheriv('aes-256-gcm', key, bytes.subarray(0, NONCE_BYTES));
    decipher.setAAD(aad);
    decipher.setAuthTag(bytes.subarray(-TAG_BYTES));
    return decipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES), undefined, 'utf8') + decipher.final('utf8');
  } catch {
    // GCM cannot distinguish a wrong key from a modified file.
    throw caError('unlock-key-wrong');
  }
}

function isStringArray(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((text) => typeof text === 'string');
}

function asRecord(value: unknown): Fields {
  return typeof value === 'object' && value !== null ? (value as Fields) : {}; // An array is harmless here, because it has none of the expected fields.
}

function unreadableError(file: string, reason: string, cause?: unknown): RucheError {
  return caError('key-file-unreadable', { file, reason, ...(cause !== undefined && { cause }) });
}
