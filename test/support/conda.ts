// Programs from conda-forge, for the full test tier and the benchmarks. The fast tier must not use this module.
import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';
import { succeedOnline } from './command.ts';
import { skipUnless } from './skip.ts';

const INSTALL_TIMEOUT_MS = 300_000;
const CACHE_DIRECTORY = join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'ruche', 'conda');

export const hasMicromamba = (process.env.PATH ?? '')
  .split(delimiter)
  .some((directory) => existsSync(join(directory, 'micromamba')));

/** Options for a test that calls `installFromConda`. */
export const requiresMicromamba = skipUnless(hasMicromamba, 'requires micromamba');

/**
 * Installs a conda-forge package in the user's cache directory, unless it is already there.
 *
 * @param spec A package name with an optional version, such as `traefik=3`.
 * @returns The installation prefix. The package's programs are in its `bin` directory.
 * @throws {Error} If micromamba fails, for example because the package does not exist.
 */
export async function installFromConda(spec: string): Promise<string> {
  const prefix = join(CACHE_DIRECTORY, spec.replaceAll(/[^\w.-]/g, '-'));
  await mkdir(CACHE_DIRECTORY, { recursive: true });
  // Test files run in parallel, so a lock guards the installation. The marker file distinguishes a complete
  // installation from an interrupted one.
  const script =
    '[ -e "$1/.complete" ] || { rm -rf "$1" && micromamba create -qy -p "$1" -c conda-forge "$2" && touch "$1/.complete"; }';
  await succeedOnline('flock', [`${prefix}.lock`, 'sh', '-c', script, 'sh', prefix, spec], {
    timeoutMs: INSTALL_TIMEOUT_MS,
  });
  return prefix;
}
