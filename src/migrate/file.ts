// An export has the encryption of a backup. Its content is a line with the format version, followed by the inventory as JSON.

import { createReadStream } from 'node:fs';
import { text } from 'node:stream/consumers';
import { type Random, RucheError } from '../base/index.ts';
import { encryptBackup, openBackup } from '../ca/index.ts';
import { COMMAND } from '../model/index.ts';
import { replaceFile } from '../os/index.ts';
import { migrateError } from './errors.ts';
import type { Inventory } from './inventory.ts';

/** This line has its own frame, so damage to the rest is not mistaken for a wrong passphrase. */
const VERSION_LINE = '1\n';
const CHUNK_BYTES = 1024 * 1024;

/** Writes an encrypted export with mode 0600. The file appears only when it is complete. */
export async function writeExport(
  file: string,
  inventory: Inventory,
  passphrase: string,
  random: Random,
): Promise<void> {
  async function* chunks() {
    const bytes = Buffer.from(JSON.stringify(inventory));
    yield Buffer.from(VERSION_LINE);
    for (let at = 0; at < bytes.length; at += CHUNK_BYTES) yield bytes.subarray(at, at + CHUNK_BYTES);
  }
  const metadata = { clusterId: inventory.clusterId, createdAt: new Date().toISOString() };
  await replaceFile(file, await Array.fromAsync(encryptBackup(metadata, passphrase, chunks(), random, 'export')));
}

const problems: Readonly<Record<string, string>> = {
  'backup-unreadable': `it is not a file from "${COMMAND.migrateExport}"`,
  'backup-key-wrong': 'the passphrase is wrong, or the start of the file is damaged',
  'backup-damaged': 'the file is damaged or incomplete; copy or export it again',
};

/** Reads and authenticates a whole export. Rejects if the passphrase is wrong or the file is damaged. */
export async function readExport(file: string, passphrase: string): Promise<Inventory> {
  try {
    const content = await text((await openBackup(createReadStream(file), passphrase, 'export')).chunks);
    if (!content.startsWith(VERSION_LINE)) throw migrateError('export-format-unknown', { file });
    return JSON.parse(content.slice(VERSION_LINE.length));
  } catch (cause) {
    const problem = cause instanceof RucheError ? problems[cause.code] : undefined;
    throw problem === undefined ? cause : migrateError('export-unreadable', { file, problem, cause });
  }
}
