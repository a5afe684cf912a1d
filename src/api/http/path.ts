import { apiError } from '../errors.ts';

/** The supported API versions, regardless of the engine. They match the range of Docker CLI 28. */
const MIN_API_MINOR = 24;
export const MAX_API_MINOR = 51;
export const MIN_API_VERSION = `1.${MIN_API_MINOR}`;
export const MAX_API_VERSION = `1.${MAX_API_MINOR}`;

/** The Docker Engine release that introduced `MAX_API_VERSION`. */
const DOCKER_RELEASE = '28.3.0';

/**
 * Returns the engine version in a node's description, such as `28.3.0+ruche.0.1.0`. Tools compare it with Docker's releases to
 * enable features. The suffix is build metadata, because version ranges exclude a prerelease suffix.
 */
export function engineVersion(rucheVersion: string): string {
  return `${DOCKER_RELEASE}+ruche.${rucheVersion}`;
}

/**
 * Returns the version in `GET /version` and `GET /info`, such as `28.3.0+ruche.0-4-0`. cAdvisor rejects a text with more than
 * one `x.y.z`. A node's description keeps the dots, because `ruche cluster upgrade` waits for them.
 */
export function serverVersion(rucheVersion: string): string {
  return engineVersion(rucheVersion.replaceAll('.', '-'));
}

/** A parsed request target. */
export interface Target {
  /** The percent-decoded path without the version prefix. Routes are matched against it. */
  readonly path: string;
  /** The path as it was sent, without the version prefix and the query. */
  readonly rawPath: string;
  /** The unvalidated version after `/v`. Absent if the path has no version prefix. */
  readonly version?: string;
  readonly query: string;
}

const versionPrefix = /^\/v([0-9.]+)(\/.*)$/;

/** Parses a request target. Throws if it has an invalid percent escape. */
export function parseTarget(url: string): Target {
  const target = url.startsWith('/') ? url : stripAuthority(url);
  const queryStart = target.indexOf('?');
  const fullPath = queryStart < 0 ? target : target.slice(0, queryStart);
  const query = queryStart < 0 ? '' : target.slice(queryStart + 1);
  const match = versionPrefix.exec(fullPath);
  const rawPath = match?.[2] ?? fullPath;
  return { path: decode(rawPath), rawPath, query, ...(match?.[1] !== undefined && { version: match[1] }) };
}

/** Returns the redirect location for a path with `//`, `/./` or `/../`, as Go's mux does, or else `undefined`. */
export function cleanTarget(url: string): string | undefined {
  const queryStart = url.indexOf('?');
  const path = queryStart < 0 ? url : url.slice(0, queryStart);
  if (!path.includes('//') && !path.includes('/.')) return undefined;
  const segments: string[] = [];
  for (const segment of path.split('/')) {
    if (segment === '..') segments.pop();
    else if (segment !== '' && segment !== '.') segments.push(segment);
  }
  const trailingSlash = path.endsWith('/') && segments.length > 0 ? '/' : '';
  const cleaned = `/${segments.join('/')}${trailingSlash}`;
  if (cleaned === path) return undefined;
  return queryStart < 0 ? cleaned : cleaned + url.slice(queryStart);
}

/** Returns the requested minor API version, by default the newest. Throws Docker's error if it is unsupported. */
export function parseApiMinor(version: string | undefined): number {
  if (version === undefined) return MAX_API_MINOR;
  const [major = 0, minor = 0, ...extra] = version.split('.').map((segment) => Number(segment === '' ? 0 : segment));
  const order = major - 1 || minor - MAX_API_MINOR || (extra.some((segment) => segment > 0) ? 1 : 0);
  if (order > 0) throw apiError('client-too-new', { version, maximum: MAX_API_VERSION });
  if (major < 1 || minor < MIN_API_MINOR) throw apiError('client-too-old', { version, minimum: MIN_API_VERSION });
  return minor;
}

function stripAuthority(url: string): string {
  const authority = url.indexOf('://');
  const slash = authority < 0 ? -1 : url.indexOf('/', authority + 3);
  return slash < 0 ? '/' : url.slice(slash);
}

function decode(path: string): string {
  if (!path.includes('%')) return path;
  try {
    return decodeURIComponent(path);
  } catch (cause) {
    throw apiError('bad-path-escape', { path, cause });
  }
}
