// Chooses the packages for servers. The installer of the client sets the two variables, in the command that it writes.

import { existsSync, realpathSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { isOlderVersion } from '../../base/index.ts';
import type { DaemonAddress } from '../../client/index.ts';
import { describeExit, streamProgram } from '../../os/index.ts';
import { latestVersion, Packages, runningVersion } from '../../provision/index.ts';
import { requireReadable } from '../shared/input-files.ts';
import { printNote } from '../shared/output.ts';
import { version as clientVersion } from '../shared/version.ts';
import { setupCliError } from './errors.ts';

/** The assembly may download Node.js and runc. */
const ASSEMBLY_TIMEOUT_MS = 30 * 60_000;

export interface PackageFlags {
  readonly packages?: string;
  readonly packagesKey?: string;
}

/** Returns the download site, unless `--packages` replaces it. */
function releaseSite({ packages }: PackageFlags): string | undefined {
  return packages === undefined ? process.env.RUCHE_RELEASE_URL?.replace(/\/$/, '') || undefined : undefined;
}

const besideProgram = (name: string): string => join(dirname(realpathSync(process.argv[1] ?? '.')), name);

/**
 * Opens the packages that come with this program. An installation from npm assembles them when they are needed, and a checkout has
 * built them. The last resort is the working directory.
 */
async function openOwnPackages(keyFile: string | undefined): Promise<Packages> {
  const assembler = besideProgram('assemble.mjs');
  if (existsSync(assembler) && keyFile === undefined)
    return new Packages(clientVersion, (platform) => assemble(assembler, platform));
  const directory = [besideProgram('packages'), 'dist/packages'].find((path) => existsSync(path));
  return await Packages.open(resolve(directory ?? '.'), keyFile);
}

/** Runs the bundle of tools/package/assemble.ts. */
async function assemble(assembler: string, platform: string): Promise<Buffer> {
  const output = streamProgram([process.execPath, [assembler, platform]], {
    signal: AbortSignal.timeout(ASSEMBLY_TIMEOUT_MS),
  });
  const chunks: Buffer[] = [];
  let next = await output.next();
  for (; !next.done; next = await output.next()) chunks.push(next.value);
  if (next.value.code !== 0)
    throw setupCliError('package-assembly-failed', { platform, reason: describeExit(next.value) });
  const warnings = next.value.stderr.trim();
  if (warnings !== '') printNote(warnings);
  return Buffer.concat(chunks);
}

/**
 * Opens the packages that `--packages` names, or else a signed release on the download site, or else this program's own.
 *
 * @param cluster The cluster that the machines will join. The release then has its version instead of this client's.
 * @throws {RucheError} `release-key-missing`, `packages-unusable` or `signature-unverified`.
 */
export async function openPackages(flags: PackageFlags, cluster?: DaemonAddress): Promise<Packages> {
  if (flags.packagesKey) await requireReadable('file', flags.packagesKey);
  if (flags.packages !== undefined) return await Packages.open(flags.packages, flags.packagesKey);
  const site = releaseSite(flags);
  if (site === undefined) return await openOwnPackages(flags.packagesKey);
  const keyFile = flags.packagesKey ?? process.env.RUCHE_RELEASE_KEY;
  if (!keyFile) throw setupCliError('release-key-missing');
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
