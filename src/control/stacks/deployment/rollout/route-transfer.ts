/**
 * Moves an address, which is a host name with a path, to its next service when that service is ready. One transaction
 * changes both services, so an address always has exactly one. See docs/design/ingress.md.
 */

import type { Instant } from '../../../../base/index.ts';
import {
  desiredReplicas,
  equalCanonical,
  filterRouteAddresses,
  type HttpRoute,
  hasRouteAddress,
  httpRoutes,
  isPassthrough,
  type RouteAddress,
  routeAddresses,
  routeAddressKey,
  type Service,
  type ServiceId,
  type ServiceSpec,
  serviceModeKind,
  stackId,
} from '../../../../model/index.ts';
import type { Change, Transaction, View } from '../../../../store/index.ts';
import {
  isLastingGuard,
  routeHolder,
  routeOwners,
  withTransfer,
  workingTasks,
} from '../../../network/ingress/index.ts';
import { isFinished, isOutdated } from '../../../replicas/tasks/index.ts';
import type { Loop } from '../../../runtime/loop.ts';
import { eachInSteps } from '../../../runtime/steps.ts';
import { type Decision, settled, Worklist } from '../../../runtime/worklist.ts';
import { unchanged } from '../../../runtime/writes.ts';
import { matchesDuringDeployment } from '../revisions/compare.ts';
import { contentOf, latestRecord, servicesOfStack, stackOfSpec } from '../revisions/lookup.ts';
import { assessService } from '../revisions/readiness.ts';

/**
 * How often a transfer is examined, in milliseconds. As for a deployment, the interval grows with the number of tasks.
 */
const INTERVAL_MS = 200;
const INTERVAL_PER_TASK_MS = 0.1;

/** A service takes addresses from at most this many others in one transaction. */
const MAX_HOLDERS = 10;

export function routeTransferLoop(): Loop {
  const services = new Worklist<ServiceId>('route-transfer');
  const decide = (view: View, id: ServiceId, now: Instant): Decision => {
    const service = view.get('service', id);
    if (service?.Internal.RouteTransfer === undefined) return settled;
    const transaction = advanceTransfer(view, service, now);
    const scanned = [...view.tasksOfService(id)].length;
    const recheckAt = now + INTERVAL_MS + Math.ceil(scanned * INTERVAL_PER_TASK_MS);
    return { transactions: transaction === undefined ? [] : [transaction], scanned, recheckAt };
  };
  return {
    name: 'route-transfer',
    start(view) {
      services.clear();
      return eachInSteps(view.find('service', 'has', 'routeTransfer'), ({ ID }) => services.mark(ID));
    },
    dependsOn: (changed) => changed.table === 'service' && changed.after?.Internal.RouteTransfer !== undefined,
    mark({ changes }) {
      for (const changed of changes)
        if (changed.table === 'service' && changed.after?.Internal.RouteTransfer) services.mark(changed.after.ID);
    },
    reconcile(view, context) {
      const out: Transaction[] = [];
      // Advance only one transfer in each run of the loop, because two transfers can write the same service.
      services.decide(context, out, (id) =>
        out.length === 0 ? decide(view, id, context.now) : { transactions: [], more: true },
      );
      return out;
    },
    nextDeadline: () => services.nextDeadline(),
  };
}

/** Returns the next step of a service's transfer, or `undefined` if it has none or must wait. */
export function advanceTransfer(view: View, service: Service, now: Instant): Transaction | undefined {
  const { RouteTransfer } = service.Internal;
  if (RouteTransfer === undefined) return undefined;
  const goal = new TransferGoal(view, service, now);
  const withheld = new Set(RouteTransfer.Withheld.map(routeAddressKey));
  const holders = new Map<ServiceId, Service>();
  const guarded = routeAddresses(RouteTransfer.Retained).filter((address) => isLastingGuard(service, address));
  const lasting = new Set(guarded.length > 0 && hasOldTasks(view, service) ? guarded.map(routeAddressKey) : []);
  const Withheld: RouteAddress[] = [];
  for (const address of routeAddresses(httpRoutes(service.Spec.Labels))) {
    if (lasting.has(routeAddressKey(address))) Withheld.push(address);
    const holder = withheld.has(routeAddressKey(address)) ? routeHolder(view, address) : undefined;
    if (holder === undefined || holder.service.ID === service.ID) continue;
    const { ID } = holder.service;
    if (holders.size === MAX_HOLDERS || !goal.mayTake(address, holder.service, holder.route)) Withheld.push(address);
    else {
      const kept = goal.longerPaths(address, holder.route);
      if (kept.length > 0 || hasRouteAddress([holder.route], address))
        holders.set(ID, withoutAddress(holders.get(ID) ?? holder.service, address, kept));
    }
  }
  const Retained = filterRouteAddresses(
    RouteTransfer.Retained,
    (address) => lasting.has(routeAddressKey(address)) || goal.mustRetain(address),
  );
  const updated = withTransfer(service, { Withheld, Retained });
  if (equalCanonical(updated.Internal.RouteTransfer, RouteTransfer)) return undefined;
  const written = [updated, ...holders.values()];
  return {
    preconditions: written.map((object) => unchanged('service', object)),
    changes: written.map((object): Change => ({ kind: 'put', table: 'service', object })),
  };
}

/** A task on a node that is down does not count, because the proxies no longer use it. */
function hasOldTasks(view: View, service: Service): boolean {
  return [...view.tasksOfService(service.ID)].some((task) => {
    const isReachable = view.get('node', task.NodeID ?? '')?.Status.State !== 'down';
    return !isFinished(task) && isReachable && isOutdated(view, service, task);
  });
}

/**
 * Returns a service that no longer serves an address. If its labels still have the address, it is listed in `Withheld`,
 * so that a rollback can give it back.
 *
 * @param kept The parts of the address that the service continues to serve.
 */
function withoutAddress(service: Service, address: RouteAddress, kept: readonly HttpRoute[]): Service {
  const { Withheld = [], Retained = [] } = service.Internal.RouteTransfer ?? {};
  const others = filterRouteAddresses(
    Retained,
    (each) => routeAddressKey(each) !== routeAddressKey(address) && !hasRouteAddress(kept, each),
  );
  return withTransfer(service, {
    Withheld: hasRouteAddress(httpRoutes(service.Spec.Labels), address) ? [...Withheld, address] : Withheld,
    Retained: [...others, ...kept],
  });
}

/**
 * Where the addresses of one service should end up: as in the revision that is being deployed, or else as in the
 * labels.
 */
class TransferGoal {
  readonly #view: View;
  readonly #service: Service;
  readonly #now: Instant;
  readonly #revision: ReturnType<typeof revisionInProgress>;
  readonly #specs: readonly ServiceSpec[];
  readonly #owners: ReturnType<typeof routeOwners>;
  /** The addresses that the other services of the stack should get, by host name. */
  readonly #addressesOfOthers: ReadonlyMap<string, readonly RouteAddress[]>;
  /** A cache of the results that need a scan of tasks. Many addresses share each of them. */
  readonly #known = new Map<Service | HttpRoute, boolean>();

  constructor(view: View, service: Service, now: Instant) {
    const stack = stackOfSpec(service.Spec);
    const live = stack === undefined ? [service] : [...servicesOfStack(view, stack).values()];
    this.#view = view;
    this.#service = service;
    this.#now = now;
    this.#revision = stack === undefined ? undefined : revisionInProgress(view, stack);
    this.#specs = (this.#revision?.services ?? live).map(({ Spec }) => Spec);
    this.#owners = routeOwners(this.#specs);
    const otherRoutes = this.#specs.flatMap(({ Name, Labels }) =>
      Name === service.Spec.Name ? [] : httpRoutes(Labels),
    );
    this.#addressesOfOthers = Map.groupBy(routeAddresses(otherRoutes), ({ Host }) => Host);
  }

  /**
   * Reports whether the service may take an address now. The requests for that address currently go to `route` of the
   * service `holder`.
   */
  mayTake(address: RouteAddress, holder: Service, route: HttpRoute): boolean {
    // After a deployment that was not rolled back, both services can want the address. It then stays where it is.
    if (!this.#wants(this.#service, address) || this.#wants(holder, address)) return false;
    if (this.#isReady(this.#service, address)) return true;
    return !this.#works(holder, route) && this.#worksFor(this.#service, address);
  }

  mustRetain(address: RouteAddress): boolean {
    const [owner] = this.#view.byName('service', this.#owners(address) ?? '');
    // The deployment may have yet to create the owner.
    if (owner === undefined) return this.#owners(address) !== undefined;
    if (hasRouteAddress(httpRoutes(this.#service.Spec.Labels), address)) return false;
    // An owner that wants exactly this address takes it in its own transfer. Any other owner covers it with a shorter
    // path or a wildcard.
    if (this.#wants(owner, address)) return true;
    const awaitsOwnRoute = (owner.Internal.RouteTransfer?.Withheld.length ?? 0) > 0;
    return awaitsOwnRoute || (this.#revision !== undefined && !this.#isReady(owner, address));
  }

  /**
   * Returns the paths below an address that `route` serves now, and that are meant for another service than this one.
   * When a service is split, it retains `/api` while it gives up `/`, or the new owner of `/` would get the requests
   * for both.
   */
  longerPaths({ Host, Path }: RouteAddress, route: HttpRoute): HttpRoute[] {
    if (this.#revision === undefined || !route.Hosts.includes(Host) || isPassthrough(route)) return [];
    const prefix = Path === '/' ? Path : `${Path}/`;
    return (this.#addressesOfOthers.get(Host) ?? [])
      .filter((other) => other.Path.startsWith(prefix) && routeHolder(this.#view, other)?.route.Path === route.Path)
      .map((other) => ({ ...route, Hosts: [Host], Path: other.Path }));
  }

  #wants({ Spec }: Service, address: RouteAddress): boolean {
    const spec = this.#revision === undefined ? Spec : this.#specs.find(({ Name }) => Name === Spec.Name);
    return hasRouteAddress(httpRoutes(spec?.Labels), address);
  }

  /**
   * Reports whether a service can take over an address. During a deployment, all its replicas must be stable.
   * Otherwise, it only has to serve the address, because no deadline would end the wait for the other replicas.
   */
  #isReady(service: Service, address: RouteAddress): boolean {
    const isStopped = serviceModeKind(service.Spec) === 'replicated' && desiredReplicas(service.Spec) === 0;
    if (this.#revision === undefined) return isStopped || this.#worksFor(service, address);
    if (this.#revision.isRollback && this.#worksFor(service, address)) return true;
    const desired = this.#revision.services.find(({ Spec }) => Spec.Name === service.Spec.Name);
    return this.#remember(service, () => {
      const isWritten = desired !== undefined && matchesDuringDeployment(service, desired);
      return isWritten && assessService(this.#view, service, this.#now).state === 'settled';
    });
  }

  #worksFor(service: Service, address: RouteAddress): boolean {
    const route = httpRoutes(service.Spec.Labels).find((each) => hasRouteAddress([each], address));
    return route !== undefined && this.#works(service, route);
  }

  #works(service: Service, route: HttpRoute): boolean {
    return this.#remember(route, () => workingTasks(this.#view, service, route).length > 0);
  }

  #remember(key: Service | HttpRoute, compute: () => boolean): boolean {
    const result = this.#known.get(key) ?? compute();
    this.#known.set(key, result);
    return result;
  }
}

/** Returns the services that a stack is moving to, if a deployment or its rollback is in progress. */
function revisionInProgress(view: View, name: string) {
  const stack = view.get('stack', stackId(name));
  if (stack === undefined || stack.Deployment.Result !== undefined) return undefined;
  const { State, Number: latest, RollbackTo = latest } = latestRecord(stack);
  const isRollback = State === 'rolling-back';
  return { isRollback, services: contentOf(view, stack, isRollback ? RollbackTo : latest).Services };
}
