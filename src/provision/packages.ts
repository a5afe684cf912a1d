import { hash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../base/index.ts';
import { provisionError } from './errors.ts';
import { verifySignature } from './signature.ts';

const DOWNLOAD_TIMEOUT_MS = 30 * 60_000;
const INDEX_TIMEOUT_MS = 10_000;
const VERSION = /^\d+\.\d+\.\d+(-[a-z\d.]+)?$/;

/** Returns the package for a platform such as `amd64.deb`. */
type PackageReader = (platform: string) => Promise<Buffer>;

/** The packages of one version. */
export class Packages {
  readonly version: string;
  readonly #read: PackageReader;
  readonly #files = new Map<string, Promise<Buffer>>();

  constructor(version: string, read: PackageReader) {
    this.version = version;
    this.#read = read;
  }

  /**
   * Opens packages as `npm run package` writes them.
   *
   * @param source A directory or a URL that contains SHA256SUMS.
   * @param keyFile The SSH or OpenPGP key that must have signed that file. Without it, the source is trusted.
   * @throws {RucheError} `packages-unusable` or `signature-unverified`.
   */
  static async open(source: string, keyFile?: string): Promise<Packages> {
    const checksums = await read(source, 'SHA256SUMS');
    const readSignature = (extension: string) =>
      read(source, `SHA256SUMS.${extension}`).catch((cause: unknown) => {
        throw new Error(`they are not signed, or SHA256SUMS.${extension} is unreadable`, { cause });
      });
    if (keyFile !== undefined) await verifySignature(checksums, readSignature, keyFile);
    const listing = String(checksums);
    const [version, ...others] = new Set(listing.match(/(?<= ruche_)\d[a-z\d.-]*(?=_)/g));
    if (version === undefined || others.length > 0) throw unusable(source, 'SHA256SUMS must list exactly one version');
    return new Packages(version, (platform) => readVerified(source, `ruche_${version}_${platform}`, listing));
  }

  /**
   * Opens one version on a download site, as `npm run release` writes it.
   *
   * @throws {RucheError} `packages-unusable` or `signature-unverified`.
   */
  static async openRelease(site: string, version: string, keyFile: string): Promise<Packages> {
    if (!VERSION.test(version)) throw unusable(site, `${JSON.stringify(version)} is not a version`);
    const source = `${site}/${version}`;
    const packages = await Packages.open(source, keyFile);
    // The files of an older release have a valid signature too.
    if (packages.version !== version) throw unusable(source, `they have version ${packages.version}`);
    return packages;
  }

  /** Returns the verified package for a platform such as `amd64.deb`. It is read only once. */
  load(platform: string): Promise<Buffer> {
    const file = this.#files.get(platform) ?? this.#read(platform);
    this.#files.set(platform, file);
    return file;
  }
}

async function readVerified(source: string, name: string, checksums: string): Promise<Buffer> {
  if (!checksums.includes(name)) throw unusable(source, `${name} is missing`);
  const data = await read(source, name);
  if (checksums.includes(`${hash('sha256', data)}  ${name}`)) return data;
  throw unusable(source, `${name} does not match its checksum`);
}

/**
 * Returns the newest final release on a download site. The index is not signed, so use the result only as a hint. It is
 * undefined if the index is unreadable, as on a mirror that has only one version.
 */
export async function latestVersion(site: string): Promise<string | undefined> {
  try {
    const { version } = JSON.parse(String(await read(site, 'latest.json', INDEX_TIMEOUT_MS)));
    return typeof version === 'string' && VERSION.test(version) ? version : undefined;
  } catch {
    return undefined;
  }
}

const unusable = (source: string, reason: string) => provisionError('packages-unusable', { source, reason });

async function read(source: string, name: string, timeoutMs = DOWNLOAD_TIMEOUT_MS): Promise<Buffer> {
  try {
    if (!source.includes('://')) return await readFile(join(source, name));
    requireSecure(source);
    const response = await fetch(`${source.replace(/\/$/, '')}/${name}`, {
      signal: AbortSignal.timeout(timeoutMs),
    });
    requireSecure(response.url);
    if (!response.ok) throw new Error(`the request for ${name} returned status ${response.status}`);
    return Buffer.from(await response.arrayBuffer());
  } catch (error) {
    throw unusable(source, messageOf((error instanceof Error && error.cause) || error));
  }
}

/** Without a key, only the transport protects the checksums. With one, it still prevents a replay of an older release. */
function requireSecure(url: string): void {
  const { protocol, hostname } = new URL(url);
  if (protocol !== 'https:' && !['localhost', '127.0.0.1'].includes(hostname))
    throw new Error('the URL must use HTTPS');
}
