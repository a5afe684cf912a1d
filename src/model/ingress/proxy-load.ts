/**
 * Estimates how long HAProxy takes to load routes. All stacks share that time, because a proxy applies no other change meanwhile.
 * See docs/design/ingress.md.
 */
import type { BasicAuthUser } from './password-file.ts';
import { type HttpRoute, needsCertificate } from './routes.ts';

/** The estimated time for all routes of a proxy, in milliseconds. A machine that is three times slower still meets the timeout of a load. */
export const MAX_PROXY_LOAD_MS = 10_000;

/** A new version of a secret can raise this number without a change of any route, so the proxies enforce it for every stack. */
export const MAX_HASHES_PER_STACK = 500;

/** The longest chain that a proxy loads, which `COST_MS.certificate` assumes. Public CAs use two to four certificates. */
export const MAX_CHAIN_CERTIFICATES = 6;

/** Everything that a stack can add to a configuration, in milliseconds of CPU time. The figures are from HAProxy 2.6 on a small server. */
const COST_MS = {
  route: 0.25,
  /** The two regular expressions of `strip-path`. */
  stripPath: 0.25,
  /** Its rules, and a regular expression in each of up to 20 routes of the service. */
  forwardAuth: 3,
  /** The rules of a rate limit or of a limit on the body. */
  limit: 0.1,
  header: 0.025,
  /** The entries of a host name in the maps and in a redirect. */
  host: 0.025,
  certificate: 3,
  addressRange: 0.025,
  user: 0.04,
  /** HAProxy computes each hash to check its format. */
  hash: 3,
  server: 0.02,
  /** HAProxy compares the cookie of each server of a sticky route with those of all others. */
  cookiePair: 0.00006,
} as const;

export interface LoadCost {
  readonly ms: number;
  readonly hashes: number;
}

/** Adds up the routes of one stack. A certificate or a password file counts once, however many routes use it. */
export class ProxyLoad {
  readonly #usersOf: (secret: string) => readonly BasicAuthUser[];
  readonly #certificates = new Set<string>();
  readonly #passwordFiles = new Set<string>();
  #total: LoadCost = { ms: 0, hashes: 0 };

  /** @param usersOf Returns the users in a password file, or none if it is missing. */
  constructor(usersOf: (secret: string) => readonly BasicAuthUser[]) {
    this.#usersOf = usersOf;
  }

  get total(): LoadCost {
    return this.#total;
  }

  /** Returns what `total` would be with a further route, whose service has this number of tasks. */
  totalWith(route: HttpRoute, tasks: number): LoadCost {
    const { Hosts, Allow, StripPrefix, BasicAuth, Sticky } = route;
    const certificates = needsCertificate(route) ? Hosts.filter((host) => !this.#certificates.has(host)) : [];
    const users = BasicAuth === undefined || this.#passwordFiles.has(BasicAuth) ? [] : this.#usersOf(BasicAuth);
    const hashes = users.filter(({ isHashed }) => isHashed).length;
    const counts: Record<keyof typeof COST_MS, number> = {
      route: 1,
      stripPath: StripPrefix === undefined ? 0 : 1,
      forwardAuth: route.ForwardAuth === undefined ? 0 : 1,
      limit: [route.RateLimit, route.MaxBodyBytes].filter((limit) => limit !== undefined).length,
      header: route.Headers?.length ?? 0,
      host: Hosts.length,
      certificate: certificates.length,
      addressRange: Allow.length,
      user: users.length,
      hash: hashes,
      server: tasks,
      cookiePair: Sticky ? tasks ** 2 : 0,
    };
    let { ms } = this.#total;
    for (const [kind, count] of Object.entries(counts)) ms += count * COST_MS[kind as keyof typeof COST_MS];
    return { ms, hashes: this.#total.hashes + hashes };
  }

  add(route: HttpRoute, tasks: number): void {
    this.#total = this.totalWith(route, tasks);
    if (needsCertificate(route)) for (const host of route.Hosts) this.#certificates.add(host);
    if (route.BasicAuth !== undefined) this.#passwordFiles.add(route.BasicAuth);
  }
}
