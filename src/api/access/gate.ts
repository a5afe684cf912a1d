import { isDeepStrictEqual } from 'node:util';
import { type Instant, RucheError, unreachable } from '../../base/index.ts';
import { visibleView, withoutHiddenNames } from '../../control/index.ts';
import { formatScope } from '../../model/index.ts';
import { accessError, denied } from '../http/errors.ts';
import type { Caller, Exchange } from '../http/exchange.ts';
import type { Middleware } from '../http/pipeline.ts';
import type { ApiResponse } from '../http/response.ts';
import type { ContainerLocator } from '../lookup/locator.ts';
import { requireManager, tryCatchUp } from '../manager/manager-access.ts';
import type { ApiPorts } from '../ports.ts';
import { applyFilter, concealQuotes, type Filter } from './filters.ts';
import {
  endpointOf,
  findIdentity,
  type Presented,
  presentedBy,
  recentRotation,
  requireIdentity,
  wallTime,
} from './identity.ts';
import type { Rule } from './rule-context.ts';
import { adminOnly, ruleFor } from './rules.ts';
import { ViewerSocket } from './viewer-socket.ts';

/** A manager that has had no leader for this long may have missed a revocation. An election takes much less time. */
export const MAX_LEADERLESS_MS = 10_000;

/** Path syntax that a Docker Engine might resolve to another route than the one that was authorized. */
const AMBIGUOUS_PATH = /[#?\\%]|\/\.\.?(\/|$)/;

/** Authenticates and authorizes the requests of users, and ends those whose permission has been withdrawn. */
export class AccessGate {
  readonly #ports: ApiPorts;
  readonly #locator: ContainerLocator;
  readonly #viewer: ViewerSocket;
  readonly #open = new Map<Exchange, Presented>();
  #leaderSeenAt: Instant = Number.NEGATIVE_INFINITY;

  constructor(ports: ApiPorts, locator: ContainerLocator, stopping: AbortSignal) {
    this.#ports = ports;
    this.#locator = locator;
    this.#viewer = new ViewerSocket(ports, stopping);
  }

  /** Sets `Exchange.identity`, which outer middleware can read once `next` has returned. */
  readonly middleware: Middleware = (exchange, next) =>
    isTrusted(exchange.caller) ? next() : this.#serve(exchange, next);

  /** Disconnects the open requests whose credential is no longer valid, or whose user has lost a grant. */
  sweep(): void {
    this.#viewer.sweep();
    const manager = this.#ports.swarm.manager();
    if (manager?.leader() !== undefined) this.#leaderSeenAt = this.#ports.clock.now();
    const view = manager?.view();
    for (const [exchange, presented] of this.#open) {
      // A pipelined request gets no `close` event if its connection ends before its turn.
      if (exchange.socket.destroyed) this.#open.delete(exchange);
      // A request that revokes its own credential still gets its response.
      if (exchange.route.deadline !== 'unbounded' && exchange.request.complete) continue;
      const current = view && endpointOf(view)?.Spec.Enabled && findIdentity(view, presented, wallTime(this.#ports));
      const isIntact =
        current &&
        exchange.identity?.permissions.grants.every((grant) =>
          current.permissions.grants.some((other) => isDeepStrictEqual(grant, other)),
        );
      if (!isIntact || this.#isUnconfirmed(exchange)) exchange.socket.destroy();
    }
  }

  /** Removes the names of the objects that the user of a request may not see from an error, and names a token's limits. */
  concealError(cause: unknown, { identity }: Exchange): unknown {
    const scope = identity?.credential.Spec.Scope;
    const isScopeDenial = scope !== undefined && cause instanceof RucheError && cause.code === 'access-denied';
    const error = isScopeDenial
      ? denied(`${cause.params.reason}; this token is limited (${formatScope(scope)})`)
      : cause;
    if (identity === undefined || identity.permissions.viewsAllStacks) return error;
    const view = this.#ports.swarm.manager()?.view();
    return view === undefined ? error : withoutHiddenNames(error, view, identity.permissions);
  }

  async #serve(exchange: Exchange, next: () => Promise<ApiResponse>): Promise<ApiResponse> {
    if (exchange.caller.kind === 'viewer') return this.#viewer.serve(exchange, exchange.caller.nodeId, next);
    const rule = ruleFor(exchange.route) ?? adminOnly;
    const { origin, host } = exchange.request.headers;
    if (origin !== undefined && URL.parse(origin)?.host !== host) throw denied('the request comes from another origin');
    if (rule === 'public') return next();
    const presented = presentedBy(exchange);
    if (presented === undefined) {
      // A client does not send a certificate of a CA that the server no longer names.
      const rotatedAt = recentRotation(this.#ports.swarm.manager()?.view(), wallTime(this.#ports));
      throw accessError('login-required', { rotatedAt });
    }
    checkBrowser(exchange, presented);

    const { swarm } = this.#ports;
    const manager = requireManager(swarm);
    const { index } = manager.view();
    let filter: Filter | undefined;
    try {
      filter = await this.#authorize(exchange, presented, rule);
    } catch (error) {
      // The credential or the object may be newer than this manager's state. Only rejections pay for the read barrier.
      if (error instanceof RucheError && manager.leader() !== undefined) await tryCatchUp(swarm, exchange.signal);
      if (manager.view().index === index) throw error;
      filter = await this.#authorize(exchange, presented, rule);
    }
    if (!exchange.isClosed) {
      this.#open.set(exchange, presented);
      exchange.once('close', () => this.#open.delete(exchange));
    }
    const response = filter === undefined ? await next() : await applyFilter(await next(), filter, exchange);
    const permissions = exchange.identity?.permissions;
    return permissions === undefined ? response : concealQuotes(response, exchange, permissions, manager.view());
  }

  async #authorize(exchange: Exchange, presented: Presented, rule: Rule): Promise<Filter | undefined> {
    const manager = requireManager(this.#ports.swarm);
    const identify = () => requireIdentity(manager.view(), presented, wallTime(this.#ports));
    const identity = identify();
    const { user, permissions } = identity;
    exchange.identity = identity;
    if (this.#isUnconfirmed(exchange)) throw accessError('access-unconfirmed');
    if (permissions.isAdmin) return undefined;
    if (permissions.grants.length === 0 && exchange.route.resource !== 'session')
      throw denied(`user ${user.Spec.Name} has no role; ask an administrator for one`);
    if (AMBIGUOUS_PATH.test(exchange.target.path)) throw denied('the path contains reserved characters');
    const view = () => manager.view();
    const visible = () => visibleView(view(), permissions);
    const membership = this.#ports.swarm.membership();
    const nodeId = 'nodeId' in membership ? membership.nodeId : undefined;
    const filter = await rule({ exchange, permissions, view, visible, nodeId, locator: this.#locator });
    // The rule may have waited for the body, which a client can delay until after a revocation.
    if (exchange.hasBody && !isDeepStrictEqual(identify().permissions.grants, permissions.grants))
      throw denied('your grants changed during the request; try again');
    return filter;
  }

  #isUnconfirmed({ route: { verb } }: Exchange): boolean {
    const { clock, swarm } = this.#ports;
    if (verb === 'list' || verb === 'read' || swarm.manager()?.leader() !== undefined) return false;
    return clock.now() - this.#leaderSeenAt > MAX_LEADERLESS_MS;
  }
}

/** Reports whether being able to connect implies full access. */
function isTrusted(caller: Caller): boolean {
  switch (caller.kind) {
    case 'unix':
    case 'mounted':
    case 'node':
    case 'tcp':
    case 'tls':
      return true;
    case 'viewer':
    case 'https':
      return false;
    default:
      return unreachable(caller);
  }
}

/** Prevents cross-site request forgery. Browsers attach cookies and certificates to the requests of any page. */
function checkBrowser({ request: { headers, method }, isUpgrade }: Exchange, { type }: Presented): void {
  const site = headers['sec-fetch-site'];
  if (site === 'cross-site' || site === 'same-site') throw denied('the request comes from another origin');
  const isSafe = (method === 'GET' || method === 'HEAD') && !isUpgrade;
  if (type === 'session' && !isSafe && headers.origin === undefined)
    throw denied('a change with a session cookie requires an Origin header');
}
