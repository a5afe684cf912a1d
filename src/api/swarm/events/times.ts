import { parseUnixNanos } from '../../../model/index.ts';
import { apiError } from '../../errors.ts';

/** `since` and `until` of `GET /events`; both in nanoseconds. */
export function eventWindow(query: URLSearchParams): { readonly since?: bigint; readonly until?: bigint } {
  const since = eventTime(query.get('since') ?? '');
  const until = eventTime(query.get('until') ?? '');
  if (since !== undefined && until !== undefined && since > until) {
    throw apiError('events-since-after-until', { since: query.get('since') ?? '', until: query.get('until') ?? '' });
  }
  return { ...(since !== undefined && { since }), ...(until !== undefined && { until }) };
}

function eventTime(value: string): bigint | undefined {
  if (value === '') return undefined;
  const parsed = parseUnixNanos(value);
  if (parsed === undefined) throw apiError('events-bad-time', { value });
  return parsed;
}
