// Implements `npm run build`. With `--if-changed`, which `npm start` uses, it skips the build if the sources are
// unchanged.
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { ARCHIVE_NAME } from './embedded-files.ts';
import { sourceFingerprint } from './source-fingerprint.ts';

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
