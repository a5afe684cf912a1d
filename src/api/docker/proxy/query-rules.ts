import type { RucheError } from '../../../base/index.ts';
import { formatApiVersion } from '../../../engine/docker/index.ts';
import { BUILD_CPU_SHARES, engineError, stepMemoryBytes } from '../../../engine/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { onlyClientHas, onlyEngineHas, type Translation } from './translation.ts';

/**
 * Query parameters that engines older than `minApiMinor` silently ignore, from the Engine API version history.
 *
 * The image parameter `manifests` is not listed. Docker CLI 29 sends it for `docker images`, and even a current engine
 * can omit the manifests from its response.
 */
const newerParameters: ReadonlyArray<{
  readonly route: Translation['endpoint'];
  readonly name: string;
  readonly minApiMinor: number;
}> = [
  { route: 'POST /containers/create', name: 'platform', minApiMinor: 41 },
  { route: 'POST /containers/{id}/stop', name: 'signal', minApiMinor: 42 },
  { route: 'POST /containers/{id}/restart', name: 'signal', minApiMinor: 42 },
  { route: 'GET /images/json', name: 'shared-size', minApiMinor: 42 },
  { route: 'GET /system/df', name: 'type', minApiMinor: 42 },
  { route: 'POST /images/{name:.*}/push', name: 'platform', minApiMinor: 46 },
  { route: 'GET /images/{name:.*}/history', name: 'platform', minApiMinor: 48 },
  { route: 'GET /images/{name:.*}/get', name: 'platform', minApiMinor: 48 },
  { route: 'GET /images/get', name: 'platform', minApiMinor: 48 },
  { route: 'POST /images/load', name: 'platform', minApiMinor: 48 },
  { route: 'POST /build/prune', name: 'max-used-space', minApiMinor: 48 },
  { route: 'POST /build/prune', name: 'min-free-space', minApiMinor: 48 },
  { route: 'GET /images/{name:.*}/json', name: 'platform', minApiMinor: 49 },
  { route: 'DELETE /images/{name:.*}', name: 'platforms', minApiMinor: 50 },
];

/** Since API 1.42, `POST /volumes/prune` skips named volumes unless the `all` filter is set. */
const PRUNE_ANONYMOUS_API_MINOR = 42;

/** API 1.48 renamed the `keep-storage` parameter of `POST /build/prune` to `reserved-space`. */
const RESERVED_SPACE_API_MINOR = 48;

/** Values that Docker treats as an unset flag. */
const falseWords = new Set(['', '0', 'false', 'no', 'none']);

/**
 * Escapes what Go's parser and `URLSearchParams` read differently, so that the engine acts on the values that were
 * authorized and audited. Go drops or splits a pair with a semicolon or an invalid escape, and it keeps a leading `?`.
 */
export function unambiguousQuery(query: string): string {
  return query.replace(/^\?/, '').replace(/[;#]|%(?![0-9a-f]{2})/gi, encodeURIComponent);
}

/** Throws if a request has a form. The engine would prefer its fields to the query, and the audit log would miss them. */
export function rejectForm({ request, hasBody }: Exchange): void {
  const types = request.headersDistinct['content-type'] ?? [];
  if (hasBody && types.some((type) => /x-www-form-urlencoded|multipart\//i.test(type))) throw apiError('form-body');
}

/** Translates a query string for the engine. Throws an error that names any parameter the engine is too old for. */
export function translateQuery(translation: Translation, query: string): string {
  const route = translation.endpoint;
  const params = new URLSearchParams(query);
  for (const rule of newerParameters) {
    if (rule.route !== route || !onlyClientHas(translation, rule.minApiMinor)) continue;
    const isUsed = params.getAll(rule.name).some((value) => !falseWords.has(value.trim().toLowerCase()));
    if (isUsed) throw engineTooOldError(`the parameter "${rule.name}" of ${route}`, rule.minApiMinor, translation);
  }
  if (route === 'POST /volumes/prune') return translateVolumePrune(translation, params, query);
  if (route === 'POST /build/prune' && onlyClientHas(translation, RESERVED_SPACE_API_MINOR)) {
    const reserved = params.get('reserved-space');
    if (reserved === null) return query;
    params.delete('reserved-space');
    params.set('keep-storage', reserved);
    return params.toString();
  }
  return query;
}

/** Adds the node's limits to the query of a build. Only Docker's classic builder applies them. */
export function withBuildLimits(query: string, memoryBytes: number): string {
  const params = new URLSearchParams(unambiguousQuery(query));
  const isUnset = (name: string) => !Number(params.get(name));
  const limit = String(stepMemoryBytes(Number(params.get('memory')), memoryBytes));
  params.set('memory', limit);
  if (isUnset('memswap')) params.set('memswap', limit);
  if (isUnset('cpushares')) params.set('cpushares', String(BUILD_CPU_SHARES));
  return params.toString();
}

/** Translates the `all` filter. A mistake here would lose data, because older engines also prune named volumes. */
function translateVolumePrune(translation: Translation, params: URLSearchParams, query: string): string {
  const isNewerClient = onlyClientHas(translation, PRUNE_ANONYMOUS_API_MINOR);
  const isOlderClient = onlyEngineHas(translation, PRUNE_ANONYMOUS_API_MINOR);
  if (!isNewerClient && !isOlderClient) return query;
  const filters = parseFilters(params.get('filters'));
  // The engine rejects malformed filters before it prunes anything.
  if (filters === undefined) return query;
  if (isOlderClient) {
    params.set('filters', JSON.stringify({ ...filters, all: ['1'] }));
    return params.toString();
  }
  const { all, ...others } = filters;
  if (!filterValues(all).some((value) => ['1', 'true', 't', 'T', 'TRUE', 'True'].includes(value))) {
    throw apiError('engine-volume-prune-anonymous', {
      required: formatApiVersion(PRUNE_ANONYMOUS_API_MINOR),
      actual: formatApiVersion(translation.engine),
    });
  }
  params.set('filters', JSON.stringify(others));
  return params.toString();
}

function parseFilters(text: string | null): Readonly<Record<string, unknown>> | undefined {
  if (text === null || text === '') return {};
  try {
    const parsed: unknown = JSON.parse(text);
    // A non-array object has string keys.
    return typeof parsed === 'object' && parsed !== null && !Array.isArray(parsed)
      ? (parsed as Record<string, unknown>)
      : undefined;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}

/** Returns a filter's values, which clients send either as a list or as the keys of an object. */
function filterValues(filter: unknown): readonly string[] {
  if (Array.isArray(filter)) return filter.map(String);
  return typeof filter === 'object' && filter !== null ? Object.keys(filter) : [];
}

function engineTooOldError(field: string, minApiMinor: number, { engine }: Translation): RucheError {
  return engineError('engine-field-too-old', {
    field,
    required: formatApiVersion(minApiMinor),
    supported: formatApiVersion(engine),
  });
}
