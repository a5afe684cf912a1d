// The runc in the arm64 packages. See docs/design/packaging.md#the-packaged-runc.
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import semver from 'semver';
import { execOutput } from '../../src/os/index.ts';
import type { Component } from './components.ts';

const DOWNLOAD_TIMEOUT_MS = 600_000;

/** Debian keeps only the current version in a suite, so none is pinned. apt verifies the archive's signature. */
const SUITE = 'forky';
/** Older versions have known escapes. */
const OLDEST_VERSION = '1.3.6';

/** The ELF hashes of symbol versions, as little-endian bytes. */
const VERSION_HASHES = { 'GLIBC_2.38': '\xb8\x91\x96\x06', 'GLIBC_2.17': '\x97\x91\x96\x06' };
/** The symbol table for debuggers comes much later in the file, and keeps the old names. */
const LINKER_TABLES_BYTES = 64 * 1024;

/**
 * Downloads Debian's runc with mmdebstrap, unless it has done so today. DEBIAN_MIRROR selects another archive, such as a snapshot.
 *
 * @throws {Error} If the download fails, or if that runc is too old or needs too new a C library.
 */
export async function fetchDebianRunc(cache: string): Promise<{ program: Buffer; component: Component }> {
  const root = join(cache, `debian-${Temporal.Now.plainDateISO()}`);
  const script = '[ -e "$0/complete" ] || { rm -rf --one-file-system "$0" && mmdebstrap "$@" && touch "$0/complete"; }';
  const options = ['--quiet', '--variant=extract', '--architectures=arm64', '--include=runc'];
  // The index of a snapshot has expired.
  if (process.env.DEBIAN_MIRROR) options.push('--aptopt=Acquire::Check-Valid-Until "false"');
  // The other modes for ordinary users need further programs, or give the files to another user. Extraction runs no package script.
  if (process.getuid?.() !== 0) options.push('--mode=chrootless');
  const mirror = process.env.DEBIAN_MIRROR ? [process.env.DEBIAN_MIRROR] : [];
  mkdirSync(cache, { recursive: true });
  await execOutput('flock', [`${root}.lock`, 'sh', '-c', script, root, ...options, SUITE, root, ...mirror], {
    timeoutMs: DOWNLOAD_TIMEOUT_MS,
  });
  const program = readFileSync(join(root, 'usr/sbin/runc'));
  const changelog = gunzipSync(readFileSync(join(root, 'usr/share/doc/runc/changelog.Debian.gz'))).toString();
  const [, packageVersion = '', version = '0.0.0'] = /^runc \(((\d+\.\d+\.\d+)[^)]*)\)/.exec(changelog) ?? [];
  if (semver.lt(version, OLDEST_VERSION)) throw new Error(`Debian's runc ${version} is older than ${OLDEST_VERSION}`);
  const notices = ['copyright', 'NOTICE'].map((name) => readFileSync(join(root, 'usr/share/doc/runc', name), 'utf8'));
  const component: Component = {
    type: 'library',
    name: 'runc',
    version,
    license: 'Apache-2.0',
    purl: `pkg:deb/debian/runc@${encodeURIComponent(packageVersion)}?arch=arm64`,
    cpe: `cpe:2.3:a:linuxfoundation:runc:${version}:*:*:*:*:*:*:*`,
    notices: [
      `Source code: Debian's source package runc ${packageVersion}. One import of the C library is changed.\n`,
      ...notices,
    ],
  };
  return { program: forOlderGlibc(program), component };
}

/**
 * Lets the program run with glibc 2.34 instead of 2.38. Its only newer import is the C23 variant of strtol, which differs from the
 * original only in accepting the prefix "0b".
 */
function forOlderGlibc(program: Buffer): Buffer {
  const replacements = [
    ['\0__isoc23_strtol\0', '\0strtol\0'],
    ['\0GLIBC_2.38\0', '\0GLIBC_2.17\0'],
    [VERSION_HASHES['GLIBC_2.38'], VERSION_HASHES['GLIBC_2.17']],
  ] as const;
  const patched = Buffer.from(program);
  // The tables of the dynamic linker are at the start of the file, so the first match is the right one.
  for (const [before, after] of replacements) {
    const offset = program.indexOf(before, 0, 'latin1');
    if (offset < 0) throw new Error(`runc does not contain ${JSON.stringify(before)}; check which glibc it needs`);
    patched.write(after, offset, 'latin1');
  }
  const newer = /\0(GLIBC_2\.(3[5-9]|[4-9]\d)|__isoc23_\w+)\0/.exec(patched.toString('latin1', 0, LINKER_TABLES_BYTES));
  if (newer !== null) throw new Error(`runc needs ${newer[1]}, which Debian 12 lacks`);
  return patched;
}
