// npm run build. With --if-changed, as `npm start` has it, a bundle of the same sources stays.
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { bundle } from './bundle.ts';

const outfile = 'dist/ruche.mjs';
/** Says of which sources the bundle is. */
const stampFile = 'dist/sources';

const { values } = parseArgs({ options: { 'if-changed': { type: 'boolean', default: false } } });
const stamp = stampOfSources();
const isCurrent = existsSync(outfile) && existsSync(stampFile) && readFileSync(stampFile, 'utf8') === stamp;
if (!(values['if-changed'] && isCurrent)) {
  rmSync(stampFile, { force: true });
  await bundle(outfile);
  writeFileSync(stampFile, stamp);
}
process.stdout.write(`${outfile}\n`);

/** Another one as soon as a file was written, added or removed, or the packages were installed anew. */
function stampOfSources(): string {
  const below = (folder: string) =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name));
  const files = [
    'package.json',
    'tsconfig.json',
    'node_modules/.package-lock.json',
    ...below('src'),
    ...below('tools'),
  ];
  const lines = files.sort().map((file) => `${file} ${statSync(file, { throwIfNoEntry: false })?.ctimeMs}`);
  return createHash('sha256').update(lines.join('\n')).digest('hex');
}
