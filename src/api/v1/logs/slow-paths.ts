/** Ranks the paths of a stack by their response times in the access log. */
import { compareText } from '../../../base/index.ts';
import type { SlowPath } from '../../../contract/index.ts';

const MAX_PATHS = 10;
const MAX_PATH_CHARACTERS = 200;

/** HAProxy escapes the quotes inside these fields, so a client cannot forge the end of one. */
const REQUEST = / method="((?:[^"\\]|\\.)*)" host="((?:[^"\\]|\\.)*)" path="((?:[^"\\]|\\.)*)" /;
const OUTCOME = / status=(-?\d+) bytes=\d+ duration_ms=(\d+) route=\S+ task=\S+ termination=\S+ response_ms=(-?\d+)$/;
/** A number, a UUID or a digest. */
const IDENTIFIER = /^(\d+|[\da-f-]{16,})$/i;

interface TimedRequest {
  readonly Method: string;
  readonly Host: string;
  readonly Path: string;
  readonly ms: number;
}

/** Returns `undefined` for a request that no task has responded to, unless it timed out. */
function parseLine(line: string): TimedRequest | undefined {
  const [, Method, Host = '', path = ''] = REQUEST.exec(line) ?? [];
  const [, status, durationMs, responseMs] = OUTCOME.exec(line) ?? [];
  const ms = Number(status === '504' ? durationMs : responseMs);
  if (Method === undefined || !(ms >= 0)) return undefined;
  const segments = path.split('/').map((segment) => (IDENTIFIER.test(segment) ? '*' : segment));
  return { Method, Host, Path: segments.join('/').slice(0, MAX_PATH_CHARACTERS), ms };
}

/** Returns the paths with the highest median. Paths that differ only in their identifiers count as one. */
export function slowestPaths(lines: readonly string[]): SlowPath[] {
  const requests = lines.flatMap((line) => parseLine(line) ?? []);
  const byPath = Map.groupBy(requests, ({ Method, Host, Path }) => `${Method} ${Host} ${Path}`);
  const paths = [...byPath.values()].flatMap((group) => {
    const [first] = group;
    if (first === undefined) return [];
    const times = group.map(({ ms }) => ms).sort((a, b) => a - b);
    const quantile = (share: number) => times[Math.ceil(share * times.length) - 1] ?? first.ms;
    const { Method, Host, Path } = first;
    return { Method, Host, Path, Requests: times.length, MedianMs: quantile(0.5), P99Ms: quantile(0.99) };
  });
  paths.sort((a, b) => b.MedianMs - a.MedianMs || b.P99Ms - a.P99Ms || compareText(a.Path, b.Path));
  return paths.slice(0, MAX_PATHS);
}
