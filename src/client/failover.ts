/** Chooses the manager that serves the requests of a login. See docs/design/api.md#the-client-chooses-a-manager. */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import { messageOf, RucheError } from '../base/index.ts';
import { type SessionInfo, v1 } from '../contract/index.ts';
import { type DaemonAddress, type Failover, parseEndpoint, type RemoteAddress } from './address.ts';
import { callApi, isTimeout } from './api-client.ts';
import { hostOf } from './connect.ts';
import { clientError } from './errors.ts';

/** The time limits of a choice, in milliseconds. */
export interface FailoverTiming {
  /** How long the first address of a command is tried alone. */
  readonly headStartMs: number;
  /** How long the manager in use is tried alone. It is longer, because a move interrupts streams. */
  readonly activeHeadStartMs: number;
  /** How long a manager without a leader waits for a better one. */
  readonly fallbackMs: number;
  readonly probeTimeoutMs: number;
  /** How often the manager is checked while a request is open. */
  readonly checkIntervalMs: number;
}

const defaultTiming: FailoverTiming = {
  headStartMs: 2_000,
  activeHeadStartMs: 4_000,
  fallbackMs: 2_000,
  probeTimeoutMs: 15_000,
  checkIntervalMs: 3_000,
};

/** The limit for the addresses that a cluster reports, because all of them may be tried at once. */
const MAX_ADDRESSES = 32;

/** A manager is silent after this many probes in a row have timed out. One also times out if the client was suspended. */
const MAX_MISSED_PROBES = 2;

/** One IP address of an endpoint. */
interface ResolvedEndpoint {
  readonly address: RemoteAddress;
  /** Whether its certificate covers its own URL, which the docker CLI requires. It is set by the TLS handshake. */
  isCertified: boolean;
}

interface Answer {
  readonly target: ResolvedEndpoint;
  readonly session: Pick<SessionInfo, 'HasLeader' | 'URLs'> | undefined;
}

/** What each manager has responded to its last probe. */
const sessions = new WeakMap<RemoteAddress, SessionInfo>();

/** Returns the session of a login, or `undefined` if it has none. After the choice of a manager, that needs no request. */
export async function readSession(daemon: DaemonAddress): Promise<SessionInfo | undefined> {
  const known = typeof daemon === 'string' ? undefined : sessions.get(daemon.failover?.current ?? daemon);
  if (known !== undefined) return known;
  const response = await callApi(daemon, v1('GET /session'));
  return response.ok ? response.body : undefined;
}

/**
 * Returns an address whose requests go to whichever manager works, if the given one belongs to a login or has a token.
 * Any other address is returned unchanged. It also keeps the login's docker context pointed at a working manager.
 *
 * @param report Receives a sentence whenever the manager changes.
 */
export function withFailover(
  address: DaemonAddress,
  report: (notice: string) => void,
  timing = defaultTiming,
): DaemonAddress {
  if (typeof address === 'string' || address.alternatives === undefined || address.failover !== undefined)
    return address;
  return { ...address, failover: new ManagerChoice(address, report, timing) };
}

/** Returns the address for a command that acts on the node that it reaches, and so must not move to another one. */
export function withoutFailover(address: DaemonAddress): DaemonAddress {
  return typeof address === 'string' ? address : { ...address, failover: undefined };
}

class ManagerChoice implements Failover {
  readonly #origin: RemoteAddress;
  readonly #report: (notice: string) => void;
  readonly #timing: FailoverTiming;
  /** The address that the user has given. A certificate that covers it is valid for all managers. */
  readonly #home: URL;
  /** The same address always has the same object, so that its connections are reused. */
  readonly #targets = new Map<string, ResolvedEndpoint>();
  readonly #watches = new Map<RemoteAddress, SilenceWatch>();
  #urls: readonly URL[];
  #chosen: ResolvedEndpoint | undefined;
  #choosing: Promise<RemoteAddress> | undefined;
  #hasReportedContextError = false;

  constructor(origin: RemoteAddress, report: (notice: string) => void, timing: FailoverTiming) {
    this.#origin = origin;
    this.#report = report;
    this.#timing = timing;
    this.#home = origin.alternatives?.[0] ?? origin.url;
    this.#urls = distinct([this.#home, origin.url, ...(origin.alternatives ?? [])]);
  }

  get current(): RemoteAddress | undefined {
    return this.#chosen?.address;
  }

  get checkIntervalMs(): number {
    return this.#timing.checkIntervalMs;
  }

  choose(): Promise<RemoteAddress> {
    this.#choosing ??= this.#findManager()
      .then((answer) => this.#adopt(answer))
      .finally(() => {
        this.#choosing = undefined;
      });
    return this.#choosing;
  }

  watch(manager: RemoteAddress, onSilence: () => void): () => void {
    const watch = this.#watches.get(manager) ?? new SilenceWatch(manager, this.#timing);
    this.#watches.set(manager, watch);
    return watch.add(onSilence);
  }

  /** Returns the first manager that has a leader, or else any manager that responds. */
  async #findManager(): Promise<Answer> {
    const { headStartMs, activeHeadStartMs, fallbackMs } = this.#timing;
    const finished = new AbortController();
    const { signal } = finished;
    const failures = new Map<string, unknown>();
    const fallback = Promise.withResolvers<Answer>();
    const fail = (url: URL) => (error: unknown) => {
      failures.set(url.host, error);
      throw error;
    };
    const probe = async (target: ResolvedEndpoint): Promise<Answer> => {
      const answer = await this.#probe(target, signal).catch(fail(target.address.url));
      if (answer.session !== undefined && answer.session.HasLeader !== false) return answer;
      fallback.resolve(answer);
      throw clientError('manager-unusable');
    };
    const resolve = (url: URL) => this.#resolve(url).catch(fail(url));
    const probeAll = async (targets: Promise<readonly ResolvedEndpoint[]>) => Promise.any((await targets).map(probe));

    try {
      const chosen = this.#chosen;
      const first = chosen === undefined ? resolve(this.#origin.url) : Promise.resolve([chosen]);
      const preferred = probeAll(first);
      // A slow DNS server does not count against the manager.
      const headStart = first.then(() =>
        delay(chosen === undefined ? headStartMs : activeHeadStartMs, undefined, { signal }),
      );
      const quick = await Promise.race([preferred, headStart]).catch(() => undefined);
      if (quick !== undefined) return quick;

      const others = this.#urls.filter(({ href }) => chosen !== undefined || href !== this.#origin.url.href);
      const best = Promise.any([preferred, ...others.map((url) => probeAll(resolve(url)))]);
      const afterWaiting = fallback.promise.then((answer) => delay(fallbackMs, answer, { signal }));
      return await Promise.race([best, afterWaiting]).catch(() => {
        // This has no effect if a manager has responded.
        fallback.reject(noManagerError(failures));
        return fallback.promise;
      });
    } finally {
      finished.abort();
    }
  }

  async #resolve(url: URL): Promise<ResolvedEndpoint[]> {
    const found = await lookup(hostOf(url), { all: true }).catch((cause: unknown) => {
      throw clientError('daemon-unreachable', { address: url.href, cause });
    });
    return found.map(({ address: ip }) => {
      const key = `${url.href} ${ip}`;
      const target = this.#targets.get(key) ?? this.#newTarget(url, ip);
      this.#targets.set(key, target);
      return target;
    });
  }

  #newTarget(url: URL, ip: string): ResolvedEndpoint {
    const { tls, token } = this.#origin;
    // Public CAs certify whoever holds an IP address now, and that may no longer be a manager.
    const trustsOwnName = tls?.ca !== undefined || isIP(hostOf(url)) === 0;
    const verify = (_host: string, certificate: PeerCertificate) => {
      target.isCertified = trustsOwnName && checkServerIdentity(hostOf(url), certificate) === undefined;
      return target.isCertified ? undefined : checkServerIdentity(hostOf(this.#home), certificate);
    };
    const address = { url, ip, token, tls: { ...tls, checkServerIdentity: verify } };
    const target: ResolvedEndpoint = { address, isCertified: false };
    return target;
  }

  /** A manager that rejects the credential has no session. The command's own request then reports the reason. */
  async #probe(target: ResolvedEndpoint, signal: AbortSignal): Promise<Answer> {
    const timeoutMs = this.#timing.probeTimeoutMs;
    if (this.#origin.isAnonymous) {
      const login = await callApi(target.address, v1('GET /login'), { signal, timeoutMs });
      return { target, session: login.ok ? login.body : undefined };
    }
    const response = await callApi(target.address, v1('GET /session'), { signal, timeoutMs });
    if (response.ok) sessions.set(target.address, response.body);
    return { target, session: response.ok ? response.body : undefined };
  }

  #adopt({ target, session }: Answer): RemoteAddress {
    const { url } = target.address;
    const previous = this.current?.url ?? this.#origin.url;
    this.#chosen = target;
    if (previous.href !== url.href) this.#report(`The manager at ${previous.host} is unavailable. Using ${url.host}.`);
    // A manager without a leader may have an outdated list.
    if (session?.HasLeader && session.URLs !== undefined) {
      const reported = session.URLs.slice(-MAX_ADDRESSES).flatMap((text) => parseEndpoint(text) ?? []);
      const given = this.#origin.context === undefined ? (this.#origin.alternatives ?? []) : [];
      this.#urls = distinct([this.#home, ...given, url, ...reported]);
    }
    this.#updateContext(target);
    return target.address;
  }

  #updateContext({ address: { url }, isCertified }: ResolvedEndpoint): void {
    const { context } = this.#origin;
    if (context === undefined) return;
    try {
      if (context.remember(this.#urls, isCertified ? url : undefined))
        this.#report(`The docker context "${context.name}" now points to ${url.host}.`);
    } catch (error) {
      // The command works without the update, for example with a read-only home directory.
      if (!this.#hasReportedContextError)
        this.#report(`Warning: cannot update the docker context "${context.name}": ${messageOf(error)}`);
      this.#hasReportedContextError = true;
    }
  }
}

/** Probes one manager while any request depends on it. Any response counts, because `exec` works without a leader. */
class SilenceWatch {
  readonly #manager: RemoteAddress;
  readonly #timing: FailoverTiming;
  readonly #listeners = new Set<() => void>();
  #probing: AbortController | undefined;

  constructor(manager: RemoteAddress, timing: FailoverTiming) {
    this.#manager = manager;
    this.#timing = timing;
  }

  /** Returns a function that removes the listener. */
  add(listener: () => void): () => void {
    if (this.#listeners.size === 0) {
      this.#probing = new AbortController();
      void this.#probeUntil(this.#probing.signal);
    }
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
      if (this.#listeners.size === 0) this.#probing?.abort();
    };
  }

  async #probeUntil(signal: AbortSignal): Promise<void> {
    let missedProbes = 0;
    while (!signal.aborted) {
      try {
        await delay(this.#timing.checkIntervalMs, undefined, { signal, ref: false });
        await callApi(this.#manager, v1('GET /session'), { signal, timeoutMs: this.#timing.probeTimeoutMs });
        missedProbes = 0;
      } catch (error) {
        // A daemon that refuses a connection has stopped, which the open requests notice themselves.
        missedProbes = isTimeout(error) ? missedProbes + 1 : 0;
      }
      if (missedProbes >= MAX_MISSED_PROBES) for (const listener of this.#listeners) listener();
    }
  }
}

function distinct(urls: readonly URL[]): URL[] {
  return [...new Map(urls.map((url) => [url.href, url])).values()];
}

/** @param failures The error of each address, by its host and port. */
export function noManagerError(failures: ReadonlyMap<string, unknown>): unknown {
  const errors = [...failures.values()];
  // An unknown CA has an error of its own, which says what to do.
  const unknownCa = errors.find((error) => error instanceof RucheError && error.code !== 'daemon-unreachable');
  if (unknownCa !== undefined) return unknownCa;
  const reasons = [...failures].map(([host, error]) => {
    const cause = error instanceof Error ? (error.cause ?? error) : error;
    return `${host}: ${messageOf(cause)}`;
  });
  return clientError('managers-unreachable', { reasons: reasons.sort() });
}
