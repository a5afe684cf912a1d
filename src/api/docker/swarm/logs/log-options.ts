import type { ContainerLogOptions } from '../../../../engine/index.ts';
import { parseUnixNanos } from '../../../../model/index.ts';
import { apiError } from '../../../errors.ts';
import { flag } from '../../../http/query.ts';

/** A parsed log request: which records to return, and which prefixes to add to each line. */
export interface LogRequest {
  readonly options: ContainerLogOptions;
  readonly timestamps: boolean;
  readonly details: boolean;
}

/** Parses the query of a log request. Errors use Docker's messages and status codes. */
export function parseLogRequest(query: URLSearchParams): LogRequest {
  const stdout = flag(query, 'stdout');
  const stderr = flag(query, 'stderr');
  if (!stdout && !stderr) throw apiError('logs-no-stream');
  const since = query.get('since') ?? '';
  if (since !== '' && parseUnixNanos(since) === undefined) throw apiError('logs-bad-since', { value: since });
  const tail = parseTail(query.get('tail') ?? '');
  return {
    options: {
      stdout,
      stderr,
      follow: flag(query, 'follow'),
      ...(since !== '' && since !== '0' && { since }),
      ...(tail !== undefined && { tail }),
    },
    timestamps: flag(query, 'timestamps'),
    details: flag(query, 'details'),
  };
}

/** Parses the query of a container's log request. Unlike for services, Docker returns all lines for an invalid `tail`. */
export function parseContainerLogRequest(query: URLSearchParams): LogRequest {
  if (!flag(query, 'stdout') && !flag(query, 'stderr')) throw apiError('container-logs-no-stream');
  const lenient = new URLSearchParams(query);
  if (!/^\+?[0-9]+$/.test(query.get('tail') ?? '')) lenient.delete('tail');
  return parseLogRequest(lenient);
}

function parseTail(text: string): number | undefined {
  if (text === '' || text === 'all') return undefined;
  if (!/^[+-]?[0-9]+$/.test(text)) throw apiError('logs-bad-tail');
  const tail = Number(text);
  if (tail < 0) throw apiError('logs-negative-tail');
  return tail;
}
