import { existsSync, realpathSync } from 'node:fs';
import { dirname } from 'node:path';
import { isOlderVersion } from '../base/index.ts';
import { findExecutable } from './search-path.ts';
import { runCommand, TOOL_ENVIRONMENT } from './tools.ts';

/** Where the Debian package and the tarball are installed. Their runc finds its libseccomp only there. */
const PACKAGE_DIRECTORIES = ['/usr/lib/ruche', '/usr/local/lib/ruche'];
const VERSION_TIMEOUT_MS = 10_000;

export interface RuncProgram {
  readonly path: string;
  /** False for the host's own runc. */
  readonly isPackaged: boolean;
}

/** Returns the runc that the embedded engine uses, or `undefined` if there is none. */
export function findRunc(): Promise<RuncProgram | undefined> {
  const firstRunc = (directories: string[]) => findExecutable(directories.map((path) => `${path}/runc`));
  const isOwn = (directory: string) => existsSync(directory) && realpathSync(directory) === dirname(process.execPath);
  return chooseRunc(firstRunc(PACKAGE_DIRECTORIES.filter(isOwn)), firstRunc(TOOL_ENVIRONMENT.PATH.split(':')));
}

/** Prefers the packaged runc, unless the host's is a newer release. A fix in runc therefore need not wait for a release of Ruche. */
export async function chooseRunc(
  packaged: string | undefined,
  host: string | undefined,
): Promise<RuncProgram | undefined> {
  if (host !== undefined && (packaged === undefined || (await isNewer(host, packaged))))
    return { path: host, isPackaged: false };
  return packaged === undefined ? undefined : { path: packaged, isPackaged: true };
}

/** Extracts the version from the output of `runc --version`. */
export function parseRuncVersion(output: string): string | undefined {
  return /^runc version (\S+)/.exec(output)?.[1];
}

async function isNewer(path: string, otherPath: string): Promise<boolean> {
  const [release, other] = await Promise.all([readRelease(path), readRelease(otherPath)]);
  return release !== undefined && other !== undefined && isOlderVersion(other, release);
}

/** Returns `undefined` for a release candidate. */
async function readRelease(path: string): Promise<string | undefined> {
  // A failure matters only for the runc that is chosen, and the caller reports it when it runs that one.
  const result = await runCommand(path, ['--version'], { timeoutMs: VERSION_TIMEOUT_MS }).catch(() => undefined);
  const version = parseRuncVersion(result?.stdout ?? '') ?? '';
  return /^\d+\.\d+\.\d+\b(?![-~]rc)/.exec(version)?.[0];
}
