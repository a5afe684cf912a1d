// Writes the package for one platform, such as `amd64.deb`, to the standard output. An installation from npm has a bundle of this
// program, so that it can set up servers without a checkout. See docs/design/packaging.md#the-npm-package-of-the-repository.
import { createReadStream, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { messageOf } from '../../src/base/index.ts';
import { buildDeb, buildTarball, type ServerProgram } from './archives.ts';
import { fetchRuntime } from './components.ts';
import { fetchRuncIfAvailable } from './runc.ts';

async function assemble(platform: string, work: string): Promise<void> {
  const [, architecture, format] = /^(amd64|arm64)\.(deb|tar\.gz)$/.exec(platform) ?? [];
  if (architecture !== 'amd64' && architecture !== 'arm64') throw new Error(`${platform} is not a platform`);
  const program: ServerProgram = JSON.parse(readFileSync('dist/npm/server.json', 'utf8'));
  const [runtime, runc] = await Promise.all([
    fetchRuntime(program.runtimes[architecture], work),
    fetchRuncIfAvailable(architecture, work),
  ]);
  const build = format === 'deb' ? buildDeb : buildTarball;
  const stem = join(work, 'ruche');
  await build({ ...program, architecture, runtime, runc }, { directory: join(work, 'files'), stem, fast: true });
  await pipeline(createReadStream(`${stem}.${format}`), process.stdout);
}

process.umask(0o022);
process.chdir(join(import.meta.dirname, '../..'));
const work = mkdtempSync(join(tmpdir(), 'ruche-package-'));
process.on('exit', () => rmSync(work, { recursive: true, force: true, maxRetries: 3 }));
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));
try {
  await assemble(process.argv[2] ?? '', work);
} catch (error) {
  process.stderr.write(`${messageOf(error)}\n`);
  process.exitCode = 1;
}
