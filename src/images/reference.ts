import type { RucheError } from '../base/index.ts';
import { type Digest, isDigest } from './digest.ts';
import { imageError } from './errors.ts';

/** The registry for names that do not specify one, as in Docker. */
export const DEFAULT_DOMAIN = 'docker.io';
const OFFICIAL_PREFIX = 'library/';
export const DEFAULT_TAG = 'latest';
/** Docker's limit on the combined length of the domain and the path. */
const MAX_NAME_CHARACTERS = 255;

/** An image reference: a registry, a repository, and an optional tag and digest. */
export interface Reference {
  readonly domain: string;
  readonly path: string;
  readonly tag?: string;
  readonly digest?: Digest;
}

const DOMAIN_LABEL = '(?:[a-zA-Z0-9]|[a-zA-Z0-9][a-zA-Z0-9-]*[a-zA-Z0-9])';
const DOMAIN = new RegExp(`^(?:${DOMAIN_LABEL}(?:\\.${DOMAIN_LABEL})*|\\[(?:[a-fA-F0-9:]+)\\])(?::[0-9]+)?$`);
const PATH_COMPONENT = '[a-z0-9]+(?:(?:\\.|_|__|-+)[a-z0-9]+)*';
const PATH = new RegExp(`^${PATH_COMPONENT}(?:/${PATH_COMPONENT})*$`);
const TAG = /^[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}$/;
const HEX_64 = /^[0-9a-f]{64}$/;

/**
 * Parses an image reference and expands short forms: `busybox` becomes docker.io/library/busybox. It does not add a
 * default tag (see `withDefaultTag`). Errors use Docker's wording.
 */
export function parseReference(text: string): Reference {
  if (HEX_64.test(text)) {
    throw invalid(`invalid repository name (${text}), cannot specify 64-byte hexadecimal strings`);
  }
  const { name, tag, digest } = splitReference(text);
  const { domain, path } = splitDomain(name);
  if (path !== path.toLowerCase() && PATH.test(path.toLowerCase())) {
    throw invalid(`invalid reference format: repository name (${path}) must be lowercase`);
  }
  if (!PATH.test(path) || !DOMAIN.test(domain)) throw invalid();
  if (tag !== undefined && !TAG.test(tag)) throw invalid();
  if (digest !== undefined && !isDigest(digest)) throw invalidDigest(digest);
  if (domain.length + 1 + path.length > MAX_NAME_CHARACTERS) {
    throw invalid(`repository name must not be more than ${MAX_NAME_CHARACTERS} characters`);
  }
  return { domain, path, ...(tag === undefined ? {} : { tag }), ...(digest === undefined ? {} : { digest }) };
}

/** Adds the tag `latest` if the reference has neither a tag nor a digest. */
export function withDefaultTag(reference: Reference): Reference {
  return reference.tag === undefined && reference.digest === undefined ? { ...reference, tag: DEFAULT_TAG } : reference;
}

/** Returns the domain and path that identify a repository, such as `docker.io/library/busybox`. */
export function repositoryName(reference: Reference): string {
  return `${reference.domain}/${reference.path}`;
}

/** Returns the fully qualified name, including any tag and digest. */
export function canonicalName(reference: Reference): string {
  return repositoryName(reference) + suffix(reference);
}

/** Returns the short name for display: `busybox:latest`, `user/app`, `registry.local:5000/app@sha256:…`. */
export function familiarName(reference: Reference): string {
  return familiarRepository(reference) + suffix(reference);
}

/** Returns the short repository name, without tag or digest. */
export function familiarRepository(reference: Reference): string {
  if (reference.domain !== DEFAULT_DOMAIN) return repositoryName(reference);
  const { path } = reference;
  const short = path.startsWith(OFFICIAL_PREFIX) ? path.slice(OFFICIAL_PREFIX.length) : path;
  // Keep the prefix or domain if the short form would parse as another repository: library/a/b, docker.io/a.b/c.
  const plain = path.startsWith(OFFICIAL_PREFIX) && !short.includes('/') ? short : path;
  return splitDomain(plain).domain === DEFAULT_DOMAIN ? plain : repositoryName(reference);
}

function suffix(reference: Reference): string {
  return `${reference.tag === undefined ? '' : `:${reference.tag}`}${reference.digest === undefined ? '' : `@${reference.digest}`}`;
}

function splitReference(text: string): { name: string; tag: string | undefined; digest: string | undefined } {
  const at = text.indexOf('@');
  const digest = at === -1 ? undefined : text.slice(at + 1);
  const beforeDigest = at === -1 ? text : text.slice(0, at);
  // A colon before the last slash belongs to a registry's port.
  const colon = beforeDigest.indexOf(':', beforeDigest.lastIndexOf('/') + 1);
  return colon === -1
    ? { name: beforeDigest, tag: undefined, digest }
    : { name: beforeDigest.slice(0, colon), tag: beforeDigest.slice(colon + 1), digest };
}

/** As in Docker, the first component is a registry if it has a dot, a port or uppercase letters, or is `localhost`. */
function splitDomain(name: string): { domain: string; path: string } {
  const slash = name.indexOf('/');
  const first = slash === -1 ? '' : name.slice(0, slash);
  const isDomain = first !== '' && (/[.:]/.test(first) || first === 'localhost' || first !== first.toLowerCase());
  const domain = !isDomain ? DEFAULT_DOMAIN : first === 'index.docker.io' ? DEFAULT_DOMAIN : first;
  const path = isDomain ? name.slice(slash + 1) : name;
  return domain === DEFAULT_DOMAIN && path !== '' && !path.includes('/')
    ? { domain, path: OFFICIAL_PREFIX + path }
    : { domain, path };
}

function invalid(text = 'invalid reference format'): RucheError {
  return imageError('image-reference-invalid', { text });
}

function invalidDigest(digest: string): RucheError {
  if (/^sha256:[0-9a-fA-F]*$/.test(digest)) return invalid('invalid checksum digest length');
  return /^[A-Za-z][A-Za-z0-9+._-]*:[0-9a-fA-F]{32,}$/.test(digest)
    ? invalid('unsupported digest algorithm')
    : invalid();
}
