// The third-party software in a package. Each component is the directory of an npm package.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Plugin } from 'esbuild';
import { execOutput } from '../../src/os/index.ts';

export type Architecture = 'amd64' | 'arm64';

/**
 * Returns the directory of the pinned Node.js runtime. The runtime of another architecture is downloaded into `work`.
 *
 * @throws {Error} If the download fails or does not match the lock file.
 */
export async function fetchRuntime(architecture: Architecture, work: string): Promise<string> {
  const name = `node-linux-${architecture === 'amd64' ? 'x64' : architecture}`;
  const installed = `node_modules/${name}`;
  if (existsSync(`${installed}/bin/node`)) return installed;
  const { version, integrity } = JSON.parse(readFileSync('package-lock.json', 'utf8')).packages[installed];
  await execOutput('npm', ['pack', `${name}@${version}`, '--loglevel=error', '--pack-destination', work]);
  const archive = join(work, `${name}-${version}.tgz`);
  if (`sha512-${createHash('sha512').update(readFileSync(archive)).digest('base64')}` !== integrity)
    throw new Error(`the download of ${name} does not match the checksum in package-lock.json`);
  const directory = join(work, name);
  mkdirSync(directory);
  await execOutput('tar', ['-xzf', archive, '-C', directory, '--strip-components=1']);
  return directory;
}

/**
 * Returns a plugin that adds the directory of every npm package that the bundler reads to `found`.
 *
 * @param skipsUnused Leaves out the packages of which no code remains in the output.
 */
export function recordLibraries(found: Set<string>, { skipsUnused = false } = {}): Plugin {
  return {
    name: 'record libraries',
    setup({ initialOptions, onEnd }) {
      initialOptions.metafile = true;
      onEnd(({ metafile }) => {
        const outputs = Object.values(metafile?.outputs ?? {});
        for (const path of Object.keys(metafile?.inputs ?? {})) {
          if (skipsUnused && !outputs.some(({ inputs }) => inputs[path]?.bytesInOutput)) continue;
          const directory = /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0];
          if (directory !== undefined) found.add(directory);
        }
      });
    },
  };
}

/** Returns the license and notice files of the components as one text. */
export function formatLicenses(components: readonly string[]): string {
  return components
    .map((directory) => {
      const { name, version, license } = readManifest(directory);
      const texts = readdirSync(directory)
        .filter((file) => /^((un)?licen[cs]e|notice|copying|copyright)/i.test(file))
        .map((file) => readFileSync(join(directory, file), 'utf8'));
      return [`===== ${name} ${version} (${license}) =====\n`, ...texts].join('\n');
    })
    .join('\n');
}

/** Returns a software bill of materials in the CycloneDX 1.5 JSON format. */
export function formatSbom(rucheVersion: string, directories: readonly string[]): string {
  const components = directories.map(readManifest).map(({ name, version, license }) => ({
    type: 'library',
    name,
    version,
    purl: `pkg:npm/${name.replace('@', '%40')}@${version}`,
    licenses: [{ expression: license }],
    // Vulnerability databases do not list Node.js under the name of its npm package.
    ...(name.startsWith('node-linux-') && {
      type: 'platform',
      cpe: `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*`,
    }),
  }));
  const metadata = { component: { type: 'application', name: 'ruche', version: rucheVersion } };
  const sbom = { bomFormat: 'CycloneDX', specVersion: '1.5', version: 1, metadata, components };
  return `${JSON.stringify(sbom, undefined, 2)}\n`;
}

function readManifest(directory: string): { name: string; version: string; license: string } {
  const manifest = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
  if (typeof manifest.license !== 'string') throw new Error(`${directory} declares no license`);
  return manifest;
}
