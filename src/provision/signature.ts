import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { messageOf, RucheError } from '../base/index.ts';
import { exec } from '../os/index.ts';
import { provisionError } from './errors.ts';

const TIMEOUT_MS = 30_000;
const ARMORED_KEY = /-----BEGIN PGP PUBLIC KEY BLOCK-----.*?\n\r?\n([\w+/=\s]*?)(?:\n=[\w+/]{4})?\s*-----END/s;

/**
 * Verifies a detached OpenPGP signature with gpgv, which trusts only the given key.
 *
 * @param keyFile A public key, as `gpg --export` writes it with or without `--armor`.
 * @throws {RucheError} `signature-unverified` unless the key has made the signature, and is neither expired nor revoked.
 */
export async function verifySignature(data: Uint8Array, signature: Uint8Array, keyFile: string): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-signature-'));
  try {
    const key = await readFile(keyFile);
    const armored = ARMORED_KEY.exec(key.toString('latin1'))?.[1];
    await writeFile(join(directory, 'key.gpg'), armored === undefined ? key : Buffer.from(armored, 'base64'));
    await writeFile(join(directory, 'signature'), signature);
    await writeFile(join(directory, 'data'), data);
    const args = ['--homedir', '.', '--status-fd', '1', '--keyring', './key.gpg', 'signature', 'data'];
    const { code, stdout, stderr } = await exec('gpgv', args, { cwd: directory, timeoutMs: TIMEOUT_MS });
    // gpgv also exits with 0 for an expired or revoked key, but it then reports another status.
    if (code === 0 && /^\[GNUPG:\] GOODSIG /m.test(stdout)) return;
    const isRetired = /^\[GNUPG:\] (EXPKEYSIG|REVKEYSIG|EXPSIG) /m.test(stdout);
    const reason = isRetired ? 'the key is expired or revoked' : (stderr.trim().split('\n').at(-1) ?? '');
    throw provisionError('signature-unverified', { keyFile, reason });
  } catch (error) {
    if (error instanceof RucheError && error.code === 'signature-unverified') throw error;
    throw provisionError('signature-unverified', { keyFile, reason: messageOf(error) });
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
