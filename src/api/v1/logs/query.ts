import { messageOf } from '../../../base/index.ts';
import { MAX_PATTERN_CHARACTERS, MAX_TAIL_LINES } from '../../../contract/index.ts';
import { fixedTimestamp, parseTimestamp } from '../../../model/index.ts';
import { apiError } from '../../errors.ts';
import { type QueryParams, strictFlag } from '../../http/query.ts';
import type { ParameterOf } from '../handlers.ts';

const MAX_SERVICES = 100;

/** A search. Its times are in UTC with nine fractional digits. */
export interface LogQuery {
  /** Names, IDs or ID prefixes. */
  readonly services: readonly string[];
  /** A task ID or its start. */
  readonly task: string | undefined;
  readonly since: string | undefined;
  readonly until: string | undefined;
  readonly match: { readonly pattern?: string; readonly ignoreCase?: boolean };
  readonly tail: number | undefined;
  readonly previous: boolean;
  readonly follow: boolean;
  /** Selects the proxies' access logs instead of the tasks' logs. */
  readonly access: boolean;
}

/** @throws {RucheError} `query-invalid` or `log-search-invalid` */
export function parseLogQuery(query: QueryParams<ParameterOf<'GET /logs'>>): LogQuery {
  const invalid = (name: ParameterOf<'GET /logs'>, expected: string) =>
    apiError('query-invalid', { name, value: query.get(name) ?? '', expected });
  const services = [...new Set(query.getAll('service'))];
  if (services.length === 0 || services.length > MAX_SERVICES || services.includes(''))
    throw invalid('service', `the names of 1 to ${MAX_SERVICES} services`);
  const [since, until] = (['since', 'until'] as const).map((name) => {
    const text = query.get(name);
    if (!text) return undefined;
    const time = fixedTimestamp(text);
    if (time === undefined || parseTimestamp(time) === undefined) throw invalid(name, 'an RFC 3339 time');
    return time;
  });
  const tail = query.get('tail') || undefined;
  if (tail !== undefined && (!/^\d+$/.test(tail) || Number(tail) > MAX_TAIL_LINES))
    throw invalid('tail', `a number from 0 to ${MAX_TAIL_LINES}`);
  const [follow, previous] = [strictFlag(query, 'follow'), strictFlag(query, 'previous')];
  if (follow && (previous || until !== undefined))
    throw apiError('log-search-invalid', { reason: 'follow cannot be combined with previous or until' });
  const access = strictFlag(query, 'access');
  if (access && (previous || query.get('task')))
    throw apiError('log-search-invalid', {
      reason: 'access cannot be combined with previous or task; use grep with the ID of the task',
    });
  if (since !== undefined && until !== undefined && since >= until)
    throw apiError('log-search-invalid', { reason: 'since must be earlier than until' });
  const pattern = query.get('grep') || undefined;
  if (pattern !== undefined) checkPattern(pattern);
  return {
    services,
    task: query.get('task') || undefined,
    since,
    until,
    match: pattern === undefined ? {} : { pattern, ignoreCase: strictFlag(query, 'ignoreCase') },
    tail: tail === undefined ? undefined : Number(tail),
    previous,
    follow,
    access,
  };
}

/** Only parses the pattern, which takes linear time. The daemon never runs it. */
function checkPattern(pattern: string): void {
  const invalid = (reason: string) => apiError('log-search-invalid', { reason });
  if (pattern.length > MAX_PATTERN_CHARACTERS)
    throw invalid(`the pattern has more than ${MAX_PATTERN_CHARACTERS} characters`);
  // JavaScript would read these as ordinary characters, and the search would silently find nothing.
  const withoutBackslashPairs = pattern.replaceAll('\\\\', '');
  if (/\[:[a-z]+:\]|\\[pP]\{|\\[AzZQ<>]/.test(withoutBackslashPairs))
    throw invalid(
      'the pattern cannot use [:name:], \\p{name}, \\A, \\z, \\Q, \\< or \\>; use ranges such as [0-9], and ^, $ or \\b',
    );
  try {
    new RegExp(pattern);
  } catch (error) {
    const reason = messageOf(error).split(': ').at(-1)?.toLowerCase();
    throw invalid(`the pattern is not a regular expression (${reason}); put a backslash before special characters`);
  }
}
