import { createHash } from 'node:crypto';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Returns a hash that changes whenever a source file is written, added or removed, or the dependencies are reinstalled.
 */
export function sourceFingerprint(): string {
  const listFiles = (folder: string) =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name));
  const files = [
    'package.json',
    'tsconfig.json',
    'node_modules/.package-lock.json',
    ...listFiles('recipes'),
    ...listFiles('src'),
    ...listFiles('tools'),
    ...listFiles('web'),
  ];
  const lines = files.sort().map((file) => `${file} ${statSync(file, { throwIfNoEntry: false })?.ctimeMs}`);
  return createHash('sha256').update(lines.join('\n')).digest('hex');
}
