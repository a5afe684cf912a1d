import { crc32 } from 'node:zlib';
import type { Instant } from '../base/index.ts';
import {
  isClientFault,
  isUnavailableStatus,
  MAX_REMEMBERED_OUTCOMES,
  MAX_REMEMBERED_REQUESTS,
  type RequestHistory,
} from '../model/index.ts';
import type { LoggedRequest } from './access-log.ts';

/** HAProxy escapes the quotes inside these fields, so a client cannot forge the end of one. */
const METHOD_AND_PATH = / method=("(?:[^"\\]|\\.)*") .* path=("(?:[^"\\]|\\.)*") status=/;
/** The state of a session that the client has aborted. */
const CLIENT_ABORT = / termination=[Cc]\S* response_ms=\S+$/;

/** The statuses of a web server that cannot find or read its files. */
const MISSES: readonly number[] = [403, 404];

interface Outcome {
  readonly at: Instant;
  readonly server: string;
  readonly status: number;
}

/** The latest outcomes of one request, oldest first. The lists are separate, so a flood of errors displaces no success. */
interface Outcomes {
  readonly successes: Outcome[];
  readonly errors: Outcome[];
  readonly misses: Outcome[];
}

/**
 * Remembers how the latest distinct requests of each route have ended, so that a release can be compared with the one
 * before it. HAProxy's counters are not enough for that: they cannot distinguish a page that a release has broken from
 * one that has always failed, and that a single client keeps requesting.
 */
export class RequestHistories {
  /** By backend, and then by the key of the request. The least recently used request is the first one. */
  readonly #backends = new Map<string, Map<number, Outcomes>>();

  /**
   * Call this for each line of the access log. A miss is recorded only for a known request, so that a scanner displaces
   * nothing. Any other status of 4xx is no evidence for or against a release, and is ignored.
   */
  record(
    { backend, server, status, text }: Pick<LoggedRequest, 'backend' | 'server' | 'status' | 'text'>,
    at: Instant,
  ) {
    const isSuccess = status >= 100 && status < 400;
    const isError = status >= 500 && !isClientFault(status) && !CLIENT_ABORT.test(text);
    const isMiss = MISSES.includes(status);
    const match = isSuccess || isError || isMiss ? METHOD_AND_PATH.exec(text) : null;
    if (match === null) return;
    const key = crc32(`${match[1]}${match[2]}`);
    if (isMiss && !this.#backends.get(backend)?.has(key)) return;
    const { successes, errors, misses } = this.#touch(backend, key);
    const failures = isMiss ? misses : errors;
    const list = isSuccess ? successes : failures;
    list.push({ at, server, status });
    if (list.length > MAX_REMEMBERED_OUTCOMES) list.shift();
  }

  /**
   * Returns the outcomes of a backend's requests.
   *
   * @param servers The tasks that serve the backend now. The responses of other tasks, and those of the proxy itself
   *   while it had no task, are left out.
   */
  read(backend: string, servers: ReadonlySet<string>, now: Instant): RequestHistory[] {
    const isCurrent = ({ server }: Outcome) => servers.has(server);
    const ageOf = ({ at }: Outcome) => Math.max(0, Math.round(now - at));
    return [...(this.#backends.get(backend) ?? [])].flatMap(([key, outcomes]) => {
      const successes = outcomes.successes.filter(isCurrent);
      const errors = outcomes.errors.filter(isCurrent);
      const misses = outcomes.misses.filter(isCurrent);
      if (successes.length + errors.length + misses.length === 0) return [];
      return {
        key: key.toString(16).padStart(8, '0'),
        successAgesMs: successes.map(ageOf),
        errorAgesMs: errors.map(ageOf),
        missAgesMs: misses.map(ageOf),
        isUnavailable: isUnavailableStatus(errors.at(-1)?.status ?? 0),
      };
    });
  }

  /** Forgets all backends except these. */
  retain(backends: ReadonlySet<string>): void {
    for (const backend of this.#backends.keys()) if (!backends.has(backend)) this.#backends.delete(backend);
  }

  /** Returns the outcomes of a request, and marks it as the most recently used one. */
  #touch(backend: string, key: number): Outcomes {
    const requests = this.#backends.get(backend) ?? new Map<number, Outcomes>();
    this.#backends.set(backend, requests);
    const outcomes = requests.get(key) ?? { successes: [], errors: [], misses: [] };
    requests.delete(key);
    requests.set(key, outcomes);
    const [oldest = key] = requests.keys();
    if (requests.size > MAX_REMEMBERED_REQUESTS) requests.delete(oldest);
    return outcomes;
  }
}
