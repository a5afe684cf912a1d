import { hash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { messageOf } from '../base/index.ts';
import { provisionError } from './errors.ts';
import { verifySignature } from './signature.ts';

const DOWNLOAD_TIMEOUT_MS = 30 * 60_000;
const BUILD_OUTPUT = 'dist/packages';

/** The packages of one version, as `npm run package` writes them. */
export class Packages {
  readonly version: string;
  readonly #source: string;
  readonly #checksums: string;
  readonly #files = new Map<string, Promise<Buffer>>();

  private constructor(source: string, checksums: string) {
    const [version, ...others] = new Set(checksums.match(/(?<= ruche_)\d[a-z\d.-]*(?=_)/g));
    if (version === undefined || others.length > 0) throw unusable(source, 'SHA256SUMS must list exactly one version');
    this.version = version;
    this.#source = source;
    this.#checksums = checksums;
  }

  /**
   * @param source A directory or a URL that contains SHA256SUMS.
   * @param keyFile The OpenPGP key that must have signed that file. Without it, the source is trusted.
   * @throws {RucheError} `packages-unusable` or `signature-unverified`.
   */
  static async open(
    source = resolve(existsSync(BUILD_OUTPUT) ? BUILD_OUTPUT : '.'),
    keyFile?: string,
  ): Promise<Packages> {
    const checksums = await read(source, 'SHA256SUMS');
    if (keyFile !== undefined) {
      const signature = await read(source, 'SHA256SUMS.asc').catch((cause: unknown) => {
        throw provisionError('signature-unverified', {
          keyFile,
          reason: 'they are not signed, or SHA256SUMS.asc is unreadable',
          cause,
        });
      });
      await verifySignature(checksums, signature, keyFile);
    }
    return new Packages(source, String(checksums));
  }

  /** Returns the verified package for a platform such as `amd64.deb`. It is read only once. */
  load(platform: string): Promise<Buffer> {
    const file = this.#files.get(platform) ?? this.#read(`ruche_${this.version}_${platform}`);
    this.#files.set(platform, file);
    return file;
  }

  async #read(name: string): Promise<Buffer> {
    if (!this.#checksums.includes(name)) throw unusable(this.#source, `${name} is missing`);
    const data = await read(this.#source, name);
    if (this.#checksums.includes(`${hash('sha256', data)}  ${name}`)) return data;
    throw unusable(this.#source, `${name} does not match its checksum`);
  }
}

/** Returns whether version `a` precedes `b`. A prerelease precedes its release. */
export function isOlder(a: string, b: string): boolean {
  const key = (version: string) => (version.includes('-') ? version.replace('-', '.0.') : `${version}.1`);
  return key(a).localeCompare(key(b), 'en', { numeric: true }) < 0;
}

const unusable = (source: string, reason: string) => provisionError('packages-unusable', { source, reason });

async function read(source: string, name: string): Promise<Buffer> {
  try {
    if (!source.includes('://')) return await readFile(join(source, name));
    requireSecure(source);
    const response = await fetch(`${source.replace(/\/$/, '')}/${name}`, {
      signal: AbortSignal.timeout(DOWNLOAD_TIMEOUT_MS),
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
