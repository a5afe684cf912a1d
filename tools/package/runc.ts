// The runc in the packages. See docs/design/packaging.md#the-packaged-runc.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, delimiter, join, resolve } from 'node:path';
import { execOutput } from '../../src/os/index.ts';
import type { Architecture, Component } from './components.ts';
import { fetchDebianRunc } from './debian-runc.ts';

const CACHE_DIRECTORY = resolve('node_modules/.cache/ruche-runc');
const DOWNLOAD_TIMEOUT_MS = 240_000;

/** conda-forge's builds for amd64. Each checksum is that of `file`, the only file that the packages take. */
const pins = {
  runc: {
    version: '1.4.1',
    build: 'hc050d84_0',
    file: 'bin/runc',
    sha256: 'f24f2a0990718b9ec74ebe35c23b4a40ab35c512d862bc915e923458823e6921',
    license: 'Apache-2.0',
    vendor: 'linuxfoundation',
    repository: 'https://github.com/opencontainers/runc',
  },
  libseccomp: {
    version: '2.6.0',
    build: 'hb03c661_0',
    file: 'lib/libseccomp.so.2',
    sha256: 'ae5bfce30998d6f5ff4427a07d17c75d90ad1fb5ef352b66415332a54718321e',
    license: 'LGPL-2.1-only',
    vendor: 'libseccomp_project',
    repository: 'https://github.com/seccomp/libseccomp',
  },
};

export interface PackagedRunc {
  readonly program: Buffer;
  /** Absent if the program uses the host's library. */
  readonly libseccomp?: Buffer;
  readonly components: readonly Component[];
}

/** Returns why this machine cannot get the pinned runc, or `undefined` if it can. */
export function whyRuncIsUnavailable(architecture: Architecture): string | undefined {
  const tool = architecture === 'amd64' ? 'micromamba' : 'mmdebstrap';
  const directories = (process.env.PATH ?? '').split(delimiter);
  return directories.some((path) => existsSync(join(path, tool))) ? undefined : `${tool} is not installed`;
}

/** Like `fetchRunc`, but prints a warning and returns `undefined` if this machine cannot get the pinned runc. */
export async function fetchRuncIfAvailable(
  architecture: Architecture,
  cache?: string,
): Promise<PackagedRunc | undefined> {
  const reason = whyRuncIsUnavailable(architecture);
  if (reason === undefined) return await fetchRunc(architecture, cache);
  warnOfMissingRunc(architecture, reason);
  return undefined;
}

export function warnOfMissingRunc(architecture: Architecture, reason: string): void {
  process.stderr.write(
    `Warning: the ${architecture} packages include no runc, because ${reason}. Nodes will use their distribution's, which may have known escapes.\n`,
  );
}

/**
 * Downloads the pinned runc, unless it is cached.
 *
 * @throws {Error} If the download fails or does not match its checksum.
 */
export async function fetchRunc(architecture: Architecture, cache = CACHE_DIRECTORY): Promise<PackagedRunc> {
  if (architecture === 'amd64') return fetchCondaRunc(cache);
  const { program, component } = await fetchDebianRunc(cache);
  return { program, components: [component] };
}

async function fetchCondaRunc(cache: string): Promise<PackagedRunc> {
  const specs = Object.entries(pins).map(([name, { version, build }]) => `${name}=${version}=${build}`);
  const root = join(cache, sha256(cache + specs.join()).slice(0, 16));
  // Several builds may run at once, so a lock guards the download. The marker file shows that it is complete.
  const script = `[ -e "$0/complete" ] || {
    rm -rf "$0" && CONDA_PKGS_DIRS="$0/pkgs" micromamba create "$@" && touch "$0/complete"; }`;
  const options = ['-qy', '--no-deps', '--platform', 'linux-64', '-c', 'conda-forge', '-p', join(root, 'env')];
  mkdirSync(cache, { recursive: true });
  await execOutput('flock', [`${root}.lock`, 'sh', '-c', script, root, ...options, ...specs], {
    timeoutMs: DOWNLOAD_TIMEOUT_MS,
  });
  const runc = readDownload(root, 'runc');
  const libseccomp = readDownload(root, 'libseccomp');
  return { program: runc.data, libseccomp: libseccomp.data, components: [runc.component, libseccomp.component] };
}

/** Reads the extracted package, because micromamba has written its own paths into the installed copy. */
function readDownload(root: string, name: keyof typeof pins): { data: Buffer; component: Component } {
  const { version, build, file, license, vendor, repository } = pins[name];
  const record = JSON.parse(readFileSync(join(root, 'env/conda-meta', `${name}-${version}-${build}.json`), 'utf8'));
  const data = readFileSync(join(record.extracted_package_dir, file));
  if (sha256(data) !== pins[name].sha256)
    throw new Error(`the download of ${name} does not match its pinned checksum; delete ${root} and try again`);
  const licenses = join(record.extracted_package_dir, 'info/licenses');
  const texts = readdirSync(licenses, { recursive: true, encoding: 'utf8' })
    .filter((path) => /^(LICENSE|NOTICE|COPYING)/.test(basename(path)))
    .sort()
    .map((path) => `--- ${path} ---\n\n${readFileSync(join(licenses, path), 'utf8')}`);
  const component: Component = {
    type: 'library',
    name,
    version,
    license,
    purl: `pkg:conda/${name}@${version}?build=${build}&channel=conda-forge&subdir=linux-64`,
    cpe: `cpe:2.3:a:${vendor}:${name}:${version}:*:*:*:*:*:*:*`,
    notices: [`Source code: ${repository}/releases/tag/v${version}\n`, ...texts],
  };
  return { data, component };
}

/** Writes runc and its libseccomp, if any, to `directory`. They can run containers once that directory is at the absolute path `installedAt`. */
export function writeRunc({ program, libseccomp }: PackagedRunc, directory: string, installedAt: string): void {
  mkdirSync(directory, { recursive: true });
  if (libseccomp === undefined) {
    writeFileSync(join(directory, 'runc'), program, { mode: 0o755 });
    return;
  }
  // $ORIGIN is enough for `runc --version`. To start a container, runc executes a copy of itself that has no directory.
  writeFileSync(join(directory, 'runc'), withLibraryPath(program, `${installedAt}:$ORIGIN`), { mode: 0o755 });
  writeFileSync(join(directory, 'libseccomp.so.2'), libseccomp, { mode: 0o644 });
}

/**
 * Overwrites the RPATH, which conda pads so that installers can do this. Unlike micromamba, it also drops the second entry. That is
 * a directory in /home/conda, whose owner could otherwise supply libraries to a program that runs as root.
 */
function withLibraryPath(program: Buffer, libraryPath: string): Buffer {
  const placeholder = /(?<=\0)\/home\/conda\/[^\0:]+_placehold[^\0:]+\/lib:[^\0]+/.exec(program.toString('latin1'));
  if (placeholder === null || placeholder[0].length < libraryPath.length)
    throw new Error(`runc has no library path that can be replaced with ${libraryPath}`);
  const patched = Buffer.from(program);
  patched.write(`${libraryPath}\0`, placeholder.index, 'latin1');
  return patched;
}

function sha256(data: string | Buffer): string {
  return createHash('sha256').update(data).digest('hex');
}
