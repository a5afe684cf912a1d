import { engineError } from '../errors.ts';

/** The minor version of the newest Engine API (1.51) that the adapter and its callers support. */
export const MAX_API_MINOR = 51;

/** The API of Docker 19.03. Older engines lack `HEAD /_ping`, and no distribution supports them anymore. */
const MIN_ENGINE_MINOR = 40;

/** The minor numbers of the API versions for one engine. All versions have the form `1.<minor>`. */
export interface ApiVersions {
  /** The version to use, which is the newest that both sides support. */
  readonly negotiated: number;
  /** The newest version that the engine supports. */
  readonly newest: number;
  /** The oldest version that the engine supports. */
  readonly oldest: number;
}

/** Chooses the API version from the range that the engine reports. Throws if the engine is too old or too new. */
export function negotiate(address: string, newest: string, oldest: string): ApiVersions {
  const newestMinor = parseMinor(newest) ?? 0;
  const oldestMinor = parseMinor(oldest) ?? 0;
  if (newestMinor < MIN_ENGINE_MINOR) {
    throw engineError('engine-too-old', { address, version: newest, minimum: formatApiVersion(MIN_ENGINE_MINOR) });
  }
  if (oldestMinor > MAX_API_MINOR) {
    throw engineError('engine-too-new', { address, minimum: oldest, maximum: formatApiVersion(MAX_API_MINOR) });
  }
  return { negotiated: Math.min(MAX_API_MINOR, newestMinor), newest: newestMinor, oldest: oldestMinor };
}

/** Formats a minor version, for example 41 as `1.41`. */
export const formatApiVersion = (minor: number): string => `1.${minor}`;

function parseMinor(version: string): number | undefined {
  const match = /^1\.([0-9]{1,4})$/.exec(version);
  return match === null ? undefined : Number(match[1]);
}
