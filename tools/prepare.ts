// Builds the contents of the repository's npm package. npm runs this for `npm pack`, and twice in an installation from Git.
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { build } from 'esbuild';
import { version } from '../src/cli/shared/version.ts';
import { sourceFingerprint } from './source-fingerprint.ts';

const DIRECTORY = 'dist/npm';
const STAMP_FILE = `${DIRECTORY}/sources`;

const stamp = sourceFingerprint();
if (!existsSync(STAMP_FILE) || readFileSync(STAMP_FILE, 'utf8') !== stamp) {
  process.stderr.write('ruche: building\n');
  rmSync(DIRECTORY, { recursive: true, force: true });
  // Loading all commands takes longer than finding that nothing has changed.
  const { bundleServerProgram } = await import('./package/server-program.ts');
  const program = await bundleServerProgram(version, [], `${DIRECTORY}/ruche.mjs`);
  writeFileSync(`${DIRECTORY}/server.json`, JSON.stringify(program));
  await build({
    entryPoints: ['tools/package/assemble.ts'],
    outfile: `${DIRECTORY}/assemble.mjs`,
    bundle: true,
    platform: 'node',
    format: 'esm',
    logLevel: 'warning',
  });
  writeFileSync(STAMP_FILE, stamp);
}
