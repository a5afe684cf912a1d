// Implements `npm run build`. With `--if-changed`, which `npm start` uses, it skips the build if the sources are
// unchanged.
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { ARCHIVE_NAME } from './embedded-files.ts';

const outfile = 'dist/ruche.mjs';
/** Records the fingerprint of the sources that the bundle was built from. */
const stampFile = 'dist/sources';

const { values } = parseArgs({ options: { 'if-changed': { type: 'boolean', default: false } } });
const stamp = sourceFingerprint();
const isComplete = [outfile, join('dist', ARCHIVE_NAME), stampFile].every((file) => existsSync(file));
const isCurrent = isComplete && readFileSync(stampFile, 'utf8') === stamp;
if (!(values['if-changed'] && isCurrent)) {
  rmSync(stampFile, { force: true });
  process.stderr.write('ruche: building\n');
  // Loading the bundler takes longer than finding that nothing has changed.
  const { bundle } = await import('./bundle.ts');
  await bundle(outfile);
  writeFileSync(stampFile, stamp);
}
process.stdout.write(`${outfile}\n`);

/**
 * Returns a hash that changes whenever a source file is written, added or removed, or the dependencies are reinstalled.
 */
function sourceFingerprint(): string {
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
