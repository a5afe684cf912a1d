import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { mkdir, open } from 'node:fs/promises';
import { dirname } from 'node:path';
import { messageOf, type RucheError } from '../base/index.ts';
import { modelError } from '../model/index.ts';
import { replaceFile } from '../os/index.ts';
import { caError } from './errors.ts';
import { parseUnlockKey } from './unlock-key.ts';

/** What only this node may know. `identity` is absent outside a cluster. */
export interface NodeKeys {
  /** 32 bytes: seals what the node's log writes from now on. */
  readonly dataKey: Uint8Array;
  /** Those before it, newest first, as long as files of the log need them. */
  readonly olderDataKeys?: readonly Uint8Array[];
  readonly identity?: StoredIdentity;
  /** How the file is locked; absent until the cluster has said. */
  readonly lock?: Lock;
}

export interface StoredIdentity {
  readonly nodeId: string;
  /** With its intermediates. */
  readonly certificate: string;
  readonly privateKey: string;
  /** Those that it trusts, PEM. A manager of an earlier version has them in its log alone. */
  readonly rootCertificates?: readonly string[];
  /** The key stood on the disk in clear, which is not good enough any more: the node gets a new certificate at once. */
  readonly isExposed?: true;
}

/** What a cluster wants of its managers' key files. */
export interface Lock {
  /** Version of the cluster that said so: an older one does not count any more. */
  readonly version: number;
  /** `SWMKEY-1-…`; without it anybody who reads the file can start the manager. */
  readonly unlockKey?: string;
}

// {"version":2,"lockVersion":7,"node":{"nodeId","certificate","rootCertificates":[…]},"keys":{"dataKeys":["<base64>",…],"privateKey","isExposed"}}, mode 0600.
// Locked, `sealed` stands for `keys`: base64 of | 12 nonce | AES-256-GCM of `keys` as JSON | 16 tag |; `lockVersion` and `node` are
// authenticated with it. Version 1 was {"version":1,"dataKey","identity":{"nodeId","certificate","privateKey"}}; it is read, not written.
const VERSION = 2;
const DATA_KEY_BYTES = 32;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

type Fields = Readonly<Record<string, unknown>>;

/**
 * Reads the key file; `undefined` when there is none. A locked one needs the unlock key: `swarm-locked` without it, `unlock-key-wrong` or
 * `unlock-key-malformed` with another. Throws `key-file-unreadable` when the file can't be trusted.
 */
export async function readKeyFile(path: string, unlockKey?: string): Promise<NodeKeys | undefined> {
  const text = await readPrivateFile(path);
  if (text === undefined) return undefined;
  const fields = parse(path, text);
  if (fields.version === 1) return keysOfVersion1(path, fields);
  if (fields.version !== VERSION) {
    throw unreadable(path, `it has format ${String(fields.version)}; this version of Ruche reads up to ${VERSION}`);
  }
  const version = typeof fields.lockVersion === 'number' ? fields.lockVersion : undefined;
  const { sealed } = fields;
  if (typeof sealed !== 'string')
    return keysOf(path, fields, fields.keys, version === undefined ? undefined : { version });
  if (unlockKey === undefined) throw modelError('swarm-locked');
  const plain = unseal(sealed, parseUnlockKey(unlockKey), clearPart(fields));
  return keysOf(path, fields, parse(path, plain), { version: version ?? 0, unlockKey });
}

/** Replaces the key file durably, locked as `keys.lock` says: after a crash the old or the new one is there, whole. */
export async function writeKeyFile(path: string, keys: NodeKeys): Promise<void> {
  const { dataKey, olderDataKeys = [], identity, lock } = keys;
  const clear = {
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
      ? { ...clear, keys: secret }
      : { ...clear, sealed: seal(JSON.stringify(secret), parseUnlockKey(lock.unlockKey), clearPart(clear)) };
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
    throw unreadable(path, messageOf(error), error);
  }
  if ((mode & 0o077) !== 0) throw unreadable(path, `others may read it (mode ${mode.toString(8)}): chmod 600 it`);
  return text;
}

/** What went wrong is told without the text: JavaScript's message quotes it. */
function parse(file: string, text: string): Fields {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    throw unreadable(file, 'it is cut or was changed');
  }
  return recordOf(value);
}

function keysOfVersion1(file: string, { dataKey, identity }: Fields): NodeKeys {
  const node = identity === undefined ? undefined : recordOf(identity);
  return keysOf(file, { node }, { dataKeys: [dataKey], privateKey: node?.privateKey }, undefined);
}

function keysOf(file: string, { node }: Fields, secret: unknown, lock: Lock | undefined): NodeKeys {
  const { dataKeys, privateKey, isExposed } = recordOf(secret);
  const [dataKey, ...olderDataKeys] = (Array.isArray(dataKeys) ? dataKeys : []).map((key) =>
    Buffer.from(String(key), 'base64'),
  );
  if (dataKey === undefined || [dataKey, ...olderDataKeys].some(({ length }) => length !== DATA_KEY_BYTES)) {
    throw unreadable(file, `its data key is not ${DATA_KEY_BYTES} bytes`);
  }
  const keys = { dataKey, ...(olderDataKeys.length > 0 && { olderDataKeys }), ...(lock && { lock }) };
  if (node === undefined) return keys;
  const { nodeId, certificate, rootCertificates } = recordOf(node);
  if (typeof nodeId !== 'string' || typeof certificate !== 'string' || typeof privateKey !== 'string') {
    throw unreadable(file, 'its node identity is not complete');
  }
  const roots = isTexts(rootCertificates) && { rootCertificates };
  return { ...keys, identity: { nodeId, certificate, privateKey, ...roots, ...(isExposed === true && { isExposed }) } };
}

/** What of a locked file stands in clear, and must not be changed. */
function clearPart({ version, lockVersion, node }: Fields): Uint8Array {
  const { nodeId, certificate, rootCertificates } = recordOf(node);
  const roots = rootCertificates === undefined ? [] : [rootCertificates];
  return Buffer.from(JSON.stringify([version, lockVersion, nodeId, certificate, ...roots]));
}

function seal(plain: string, key: Uint8Array, clear: Uint8Array): string {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv('aes-256-gcm', key, nonce);
  cipher.setAAD(clear);
  return Buffer.concat([nonce, cipher.update(plain), cipher.final(), cipher.getAuthTag()]).toString('base64');
}

function unseal(sealed: string, key: Uint8Array, clear: Uint8Array): string {
  const bytes = Buffer.from(sealed, 'base64');
  try {
    const decipher = createDecipheriv('aes-256-gcm', key, bytes.subarray(0, NONCE_BYTES));
    decipher.setAAD(clear);
    decipher.setAuthTag(bytes.subarray(-TAG_BYTES));
    return decipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES), undefined, 'utf8') + decipher.final('utf8');
  } catch {
    // GCM does not tell a wrong key from a changed file.
    throw caError('unlock-key-wrong');
  }
}

function isTexts(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((text) => typeof text === 'string');
}

function recordOf(value: unknown): Fields {
  return typeof value === 'object' && value !== null ? (value as Fields) : {}; // an array has none of the fields
}

function unreadable(file: string, reason: string, cause?: unknown): RucheError {
  return caError('key-file-unreadable', { file, reason, ...(cause !== undefined && { cause }) });
}
