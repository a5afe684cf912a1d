// Chooses the packages for servers. The installer of the client sets the two variables, in the command that it writes.

import { existsSync, realpathSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { isOlderVersion } from '../base/index.ts';
import type { DaemonAddress } from '../client/index.ts';
import { latestVersion, Packages, runningVersion } from '../provision/index.ts';
import { cliError } from './errors.ts';
import { requireReadable } from './input-files.ts';
import { printNote } from './output.ts';
import { version as clientVersion } from './version.ts';

export interface PackageFlags {
  readonly packages?: string;
  readonly packagesKey?: string;
}

/** Returns the download site, unless `--packages` replaces it. */
function releaseSite({ packages }: PackageFlags): string | undefined {
  return packages === undefined ? process.env.RUCHE_RELEASE_URL?.replace(/\/$/, '') || undefined : undefined;
}

/** Returns the packages that were built with this program, so that it works from any directory, or else those in the working directory. */
function localPackages(): string {
  const besideProgram = join(dirname(realpathSync(process.argv[1] ?? '.')), 'packages');
  return resolve([besideProgram, 'dist/packages'].find((directory) => existsSync(directory)) ?? '.');
}

/**
 * Opens the packages that `--packages` names, or else a signed release on the download site, or else those of a checkout.
 *
 * @param cluster The cluster that the machines will join. The release then has its version instead of this client's.
 * @throws {RucheError} `release-key-missing`, `packages-unusable` or `signature-unverified`.
 */
export async function openPackages(flags: PackageFlags, cluster?: DaemonAddress): Promise<Packages> {
  if (flags.packagesKey) await requireReadable('file', flags.packagesKey);
  const site = releaseSite(flags);
  if (site === undefined) return await Packages.open(flags.packages ?? localPackages(), flags.packagesKey);
  const keyFile = flags.packagesKey ?? process.env.RUCHE_RELEASE_KEY;
  if (!keyFile) throw cliError('release-key-missing');
  const version = (cluster && (await runningVersion(cluster))) ?? clientVersion;
  const packages = await Packages.openRelease(site, version, keyFile);
  printNote(`Using the signed release ${version} from ${site}.`);
  return packages;
}

/** A client installs only its own version, because it does not know what an upgrade to a later one must check. */
export async function noteNewerRelease(flags: PackageFlags): Promise<void> {
  const site = releaseSite(flags);
  const latest = site && (await latestVersion(site));
  if (!latest || !isOlderVersion(clientVersion, latest)) return;
  printNote(`Ruche ${latest} is available. To use it, first upgrade this client: curl -fsSL ${site}/install.sh | sh`);
}
