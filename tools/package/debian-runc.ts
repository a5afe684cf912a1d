// The runc in the arm64 packages. See docs/decisions/47-packages.md#the-packaged-runc.
import { hash } from 'node:crypto';
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { execOutput } from '../../src/os/index.ts';
import type { Component } from './components.ts';

const DOWNLOAD_TIMEOUT_MS = 600_000;

/** Debian's build for arm64. The checksum is that of the program. */
const pin = {
  suite: 'forky',
  version: '1.3.6',
  packageVersion: '1.3.6+ds1-1',
  sha256: 'bdc1ac1e690fa1828b04ffe5a0c4449d4f2ef6cb99af55ff69b693d7af6858ee',
};

/** The ELF hashes of symbol versions, as little-endian bytes. */
const VERSION_HASHES = { 'GLIBC_2.38': '\xb8\x91\x96\x06', 'GLIBC_2.17': '\x97\x91\x96\x06' };

/**
 * Downloads the pinned runc with mmdebstrap, unless it is cached. DEBIAN_MIRROR selects another archive, such as a snapshot.
 *
 * @throws {Error} If the download fails or does not match its checksum.
 */
export async function fetchDebianRunc(cache: string): Promise<{ program: Buffer; component: Component }> {
  const { suite, version, packageVersion } = pin;
  const root = join(cache, `debian-${packageVersion}`);
  const script = '[ -e "$0/complete" ] || { rm -rf --one-file-system "$0" && mmdebstrap "$@" && touch "$0/complete"; }';
  const options = ['--quiet', '--variant=extract', '--architectures=arm64', `--include=runc=${packageVersion}`];
  // The index of a snapshot has expired. That is harmless, because the checksum is pinned.
  options.push('--aptopt=Acquire::Check-Valid-Until "false"');
  // The other modes for ordinary users need further programs, or give the files to another user. Extraction runs no package script.
  if (process.getuid?.() !== 0) options.push('--mode=chrootless');
  const mirror = process.env.DEBIAN_MIRROR ? [process.env.DEBIAN_MIRROR] : [];
  mkdirSync(cache, { recursive: true });
  await execOutput('flock', [`${root}.lock`, 'sh', '-c', script, root, ...options, suite, root, ...mirror], {
    timeoutMs: DOWNLOAD_TIMEOUT_MS,
  });
  const program = readFileSync(join(root, 'usr/sbin/runc'));
  if (hash('sha256', program) !== pin.sha256)
    throw new Error(`the download of runc does not match its pinned checksum; delete ${root} and try again`);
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
  return patched;
}
