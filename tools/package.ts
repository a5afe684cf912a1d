// Implements `npm run package`. See docs/design/packaging.md#packages.
import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Command, Option } from 'commander';
import type { Plugin } from 'esbuild';
import { version as sourceVersion } from '../src/cli/shared/version.ts';
import { buildDeb, buildTarball, componentsOf } from './package/archives.ts';
import { buildClientArchive, buildNpmClient, bundleClient } from './package/client.ts';
import {
  type Architecture,
  CLIENT_ARCHITECTURES,
  fetchRuntime,
  formatSbom,
  pinnedRuntime,
  type System,
} from './package/components.ts';
import { fetchRuncIfAvailable, warnOfMissingRunc } from './package/runc.ts';
import { bundleServerProgram } from './package/server-program.ts';

const builders = { deb: buildDeb, tar: buildTarball };
/** The archives of the client include Node.js. Its npm package is the same for all platforms. */
const formats = ['deb', 'tar', 'client-linux', 'client-macos', 'npm'] as const;
const systems: System[] = ['linux', 'macos'];
const architectures: Architecture[] = ['amd64', 'arm64'];

const command = new Command('npm run package --')
  .addOption(new Option('--arch <names...>', 'Architectures').choices(architectures).default(architectures))
  .addOption(new Option('--format <names...>', 'Formats').choices(formats).default(formats))
  .option('--version <version>', 'Version that the packages and the program report', sourceVersion)
  .option('--output <directory>', 'Directory for the packages; earlier packages in it are deleted', 'dist/packages')
  .option('--fast', 'Compress quickly, for tests', false)
  .option('--without-runc', "Do not include runc, so that nodes use their distribution's", false)
  .parse();
const { arch, format, version, output, fast, withoutRunc } = command.opts<{
  arch: Architecture[];
  format: Array<(typeof formats)[number]>;
  version: string;
  output: string;
  fast: boolean;
  withoutRunc: boolean;
}>();
if (!/^\d+\.\d+\.\d+(-[a-z0-9.]+)?$/.test(version)) command.error('the version must look like 1.2.3 or 1.2.3-rc.1');

const setVersion: Plugin = {
  name: 'set version',
  setup: ({ onLoad }) =>
    onLoad({ filter: /src\/cli\/version\.ts$/ }, () => ({ contents: `export const version = '${version}';` })),
};
const artifacts = () =>
  readdirSync(output).filter((name) => /^ruche(_.+\.(deb|tar\.gz|cdx\.json)|-client[-_].+\.(tgz|tar\.gz))$/.test(name));

async function buildServerPackages(names: ReadonlyArray<keyof typeof builders>, work: string): Promise<void> {
  const program = await bundleServerProgram(version, [setVersion], join(work, 'ruche.mjs'));
  for (const architecture of arch) {
    const runtime = await fetchRuntime(program.runtimes[architecture], work);
    if (withoutRunc) warnOfMissingRunc(architecture, '--without-runc is set');
    const runc = withoutRunc ? undefined : await fetchRuncIfAvailable(architecture);
    const contents = { ...program, architecture, runtime, runc };
    const stem = resolve(output, `ruche_${version}_${architecture}`);
    writeFileSync(`${stem}.cdx.json`, formatSbom(version, componentsOf(contents)));
    for (const name of names) {
      process.stderr.write(`Building the ${name} package for ${architecture}\n`);
      await builders[name](contents, { directory: join(work, `${name}-${architecture}`), stem, fast });
    }
  }
}

async function buildClients(work: string): Promise<void> {
  const client = await bundleClient(version, [setVersion], join(work, 'ruche-client.mjs'));
  for (const system of systems.filter((name) => format.includes(`client-${name}`))) {
    for (const architecture of arch) {
      if (!CLIENT_ARCHITECTURES[system].includes(architecture)) {
        process.stderr.write(`Skipping the client for ${system} on ${architecture}, which needs the npm package\n`);
        continue;
      }
      process.stderr.write(`Building the client for ${system} on ${architecture}\n`);
      const name = `ruche-client_${version}_${system}_${architecture}`;
      const runtime = await fetchRuntime(pinnedRuntime(system, architecture), work);
      await buildClientArchive(client, runtime, { directory: join(work, name), stem: resolve(output, name), fast });
    }
  }
  if (!format.includes('npm')) return;
  process.stderr.write('Building the npm package of the client\n');
  await buildNpmClient(client, { directory: join(work, 'npm'), output });
}

process.umask(0o022);
const work = mkdtempSync(join(tmpdir(), 'ruche-package-'));
try {
  mkdirSync(output, { recursive: true });
  for (const name of [...artifacts(), 'SHA256SUMS']) rmSync(join(output, name), { force: true });
  const serverFormats = format.filter((name) => name === 'deb' || name === 'tar');
  if (serverFormats.length > 0) await buildServerPackages(serverFormats, work);
  if (serverFormats.length < format.length) await buildClients(work);
  const sums = artifacts().map((name) => {
    const data = readFileSync(join(output, name));
    process.stdout.write(`${join(output, name)} (${(data.length / 1e6).toFixed(1)} MB)\n`);
    return `${createHash('sha256').update(data).digest('hex')}  ${name}\n`;
  });
  writeFileSync(join(output, 'SHA256SUMS'), sums.join(''));
} finally {
  rmSync(work, { recursive: true });
}
