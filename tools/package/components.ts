// The third-party software in a package. A component that is a string is the directory of an npm package.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Plugin } from 'esbuild';
import { execOutput } from '../../src/os/index.ts';

export type Architecture = 'amd64' | 'arm64';

/** A program or library that does not come from npm. */
export interface NativeComponent {
  readonly name: string;
  readonly version: string;
  /** An SPDX expression. */
  readonly license: string;
  readonly purl: string;
  readonly cpe: string;
  readonly notices: readonly string[];
}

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
export function formatLicenses(directories: readonly string[], native: readonly NativeComponent[] = []): string {
  const fromNpm = directories.map((directory) => {
    const notices = readdirSync(directory)
      .filter((file) => /^((un)?licen[cs]e|notice|copying|copyright)/i.test(file))
      .map((file) => readFileSync(join(directory, file), 'utf8'));
    return { ...readManifest(directory), notices };
  });
  return [...fromNpm, ...native]
    .flatMap(({ name, version, license, notices }) => [`===== ${name} ${version} (${license}) =====\n`, ...notices])
    .join('\n');
}

/** Returns a software bill of materials in the CycloneDX 1.5 JSON format. */
export function formatSbom(
  rucheVersion: string,
  directories: readonly string[],
  native: readonly NativeComponent[] = [],
): string {
  const fromNpm = directories.map(readManifest).map(({ name, version, license }) => ({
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
  const others = native.map(({ name, version, license, purl, cpe }) => ({
    type: 'library',
    name,
    version,
    purl,
    licenses: [{ expression: license }],
    cpe,
  }));
  const components = [...fromNpm, ...others];
  const metadata = { component: { type: 'application', name: 'ruche', version: rucheVersion } };
  const sbom = { bomFormat: 'CycloneDX', specVersion: '1.5', version: 1, metadata, components };
  return `${JSON.stringify(sbom, undefined, 2)}\n`;
}

function readManifest(directory: string): { name: string; version: string; license: string } {
  const manifest = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
  if (typeof manifest.license !== 'string') throw new Error(`${directory} declares no license`);
  return manifest;
}
