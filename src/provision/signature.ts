import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { messageOf } from '../base/index.ts';
import { exec } from '../os/index.ts';
import { provisionError } from './errors.ts';

const TIMEOUT_MS = 30_000;
const ARMORED_KEY = /-----BEGIN PGP PUBLIC KEY BLOCK-----.*?\n\r?\n([\w+/=\s]*?)(?:\n=[\w+/]{4})?\s*-----END/s;
const SSH_KEY = /^(ssh|ecdsa|sk)-[\w@.-]+ [\w+/=]+/;

/** An SSH signature is valid only for the purpose that it names. packaging/install-client.sh has the same value. */
export const SIGNATURE_NAMESPACE = 'ruche-release';

/**
 * Verifies the detached signature of a file. It trusts only the given key.
 *
 * @param readSignature Reads the signature that has this extension: `sig` for an SSH key, and `asc` for an OpenPGP key.
 * @param keyFile A public SSH key, or an OpenPGP key as `gpg --export` writes it with or without `--armor`.
 * @throws {RucheError} `signature-unverified` unless the key has made the signature, and is neither expired nor revoked.
 */
export async function verifySignature(
  data: Uint8Array,
  readSignature: (extension: 'sig' | 'asc') => Promise<Uint8Array>,
  keyFile: string,
): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-signature-'));
  try {
    const key = await readFile(keyFile);
    const sshKey = SSH_KEY.exec(key.toString('latin1'))?.[0];
    await writeFile(join(directory, 'signature'), await readSignature(sshKey === undefined ? 'asc' : 'sig'));
    await (sshKey === undefined ? verifyWithGpgv(directory, data, key) : verifyWithSsh(directory, data, sshKey));
  } catch (error) {
    throw provisionError('signature-unverified', { keyFile, reason: messageOf(error) });
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

async function verifyWithSsh(directory: string, input: Uint8Array, key: string): Promise<void> {
  await writeFile(join(directory, 'signers'), `release ${key}\n`);
  const args = ['-Y', 'verify', '-f', 'signers', '-I', 'release', '-n', SIGNATURE_NAMESPACE, '-s', 'signature'];
  const { code, stderr } = await exec('ssh-keygen', args, { cwd: directory, input, timeoutMs: TIMEOUT_MS });
  if (code !== 0) throw new Error(lastLine(stderr) || 'another key has signed them');
}

async function verifyWithGpgv(directory: string, data: Uint8Array, key: Buffer): Promise<void> {
  const armored = ARMORED_KEY.exec(key.toString('latin1'))?.[1];
  await writeFile(join(directory, 'key.gpg'), armored === undefined ? key : Buffer.from(armored, 'base64'));
  await writeFile(join(directory, 'data'), data);
  const args = ['--homedir', '.', '--status-fd', '1', '--keyring', './key.gpg', 'signature', 'data'];
  const { code, stdout, stderr } = await exec('gpgv', args, { cwd: directory, timeoutMs: TIMEOUT_MS });
  // gpgv also exits with 0 for an expired or revoked key, but it then reports another status.
  if (code === 0 && /^\[GNUPG:\] GOODSIG /m.test(stdout)) return;
  const isRetired = /^\[GNUPG:\] (EXPKEYSIG|REVKEYSIG|EXPSIG) /m.test(stdout);
  throw new Error(isRetired ? 'the key is expired or revoked' : lastLine(stderr));
}

const lastLine = (text: string) => text.trim().split('\n').at(-1) ?? '';
