/**
 * A gate is a condition that must hold before a deployment writes a service. The rollout stores the reason of the first
 * closed gate as the service's progress, and a plan lists the services that the gates wait for. To make a service wait
 * for a new reason, add a gate.
 */
import { formatList } from '../../../../base/index.ts';
import {
  databaseOf,
  isJob,
  nextLoader,
  publishesUnhealthyTasks,
  type RevisionService,
  routeAddresses,
  type Service,
  type ServiceDependency,
  type ServiceProgress,
  servedRoutes,
} from '../../../../model/index.ts';
import { updateObstacle } from '../../../services/update/index.ts';
import { matches } from '../revisions/compare.ts';
import { latestRecord } from '../revisions/lookup.ts';
import { assessService, meetsCondition, type Readiness } from '../revisions/readiness.ts';
import { gainedVolumes, predecessorsOf, writtenVolumes } from '../revisions/volume-handover.ts';
import { awaitsFailureLog } from './failure-log.ts';
import { claimedPorts, withoutClaimedPorts } from './port-handover.ts';
import { desiredOf, isOptional, isTransferDue, isUnfinished, mayRecover, type RolloutState } from './rollout-state.ts';
import { hasStopped } from './write-service.ts';

/** A write that a closed gate needs in order to open. */
export type Prerequisite = { readonly entry: ServiceProgress } & (
  | { readonly kind: 'remove'; readonly live: Service }
  | { readonly kind: 'release-ports'; readonly desired: RevisionService }
  /** The service gets its new spec without waiting for its dependencies, so that it gives up a volume. */
  | { readonly kind: 'hand-over' }
);

/** Why a service must wait. */
export interface Wait {
  /** The line of progress for the user. It is absent if the wait is too short to be worth one. */
  readonly message?: string;
  /** The other services that must act first. */
  readonly services?: readonly string[];
  readonly prerequisites?: readonly Prerequisite[];
}

/** Returns why a service must wait, or `undefined` if the gate is open. A gate changes nothing. */
type Gate = (state: RolloutState, entry: ServiceProgress) => Wait | undefined;

/**
 * The gates that put the services in order. An unchanged service passes them too, which makes dependencies transitive.
 */
const orderGates: readonly Gate[] = [dumpLoaded, dependenciesReady, routesTakenOver];

/** The gates that decide whether a write is safe. Those that stop a service come last, so that its outage is short. */
const writeGates: readonly Gate[] = [peersReachable, failureLogRead, volumesReleased, oldModeStopped, portsReleased];

/** Yields the reason of each gate that is closed for a waiting service, in the order in which they must open. */
export function* closedGates(state: RolloutState, entry: ServiceProgress): Generator<Wait> {
  // A service that gives up a volume does not wait for its turn. The service that takes the volume may be one of its
  // dependencies, and each would then wait for the other.
  const needsTurn = !state.handingOver.has(entry.Name);
  for (const gate of [...(needsTurn ? orderGates : []), ...(needsWrite(state, entry) ? writeGates : [])]) {
    const wait = gate(state, entry);
    if (wait !== undefined) yield wait;
  }
}

/**
 * Reports whether a service must still be written. A service with the failure action `rollback` can revert its own spec
 * at any time, so the action that was planned at the start of a stack's rollback may be outdated.
 */
export function needsWrite(state: RolloutState, { Name, Action }: ServiceProgress): boolean {
  return Action !== 'none' || !matches(state.live.get(Name), desiredOf(state, Name));
}

/** Returns the services that each service will wait for, by name, given the state before the first step. */
export function plannedWaits(initial: RolloutState): ReadonlyMap<string, string[]> {
  const entries = [...initial.entries.values()].filter(({ Action }) => Action !== 'remove');
  const handovers = entries.flatMap((entry) => volumesReleased(initial, entry)?.services ?? []);
  const state = { ...initial, handingOver: new Set(handovers) };
  const awaitedBy = (entry: ServiceProgress) => [...closedGates(state, entry)].flatMap(({ services = [] }) => services);
  return new Map(entries.map((entry) => [entry.Name, [...new Set(awaitedBy(entry))]]));
}

function waitFor(services: readonly string[]): Wait | undefined {
  return services.length === 0 ? undefined : { message: `waiting for ${formatList(services)}`, services };
}

/** This gate holds back the services that are not needed to load the next dump, so that no job runs on empty data. */
function dumpLoaded(state: RolloutState, { Name }: ServiceProgress): Wait | undefined {
  const loader = nextLoader(state.stack.Deployment.VolumeSteps);
  if (loader === undefined) return undefined;
  const needed = new Set([loader]);
  for (const name of needed) for (const { Service } of state.desired.get(name)?.DependsOn ?? []) needed.add(Service);
  return needed.has(Name) ? undefined : { message: `waiting for the data of ${loader}`, services: [loader] };
}

/** This gate opens when the conditions of the service's `depends_on` are met. */
function dependenciesReady(state: RolloutState, { Name }: Pick<ServiceProgress, 'Name'>): Wait | undefined {
  const { Spec, DependsOn } = desiredOf(state, Name);
  const dependencies = isJob(Spec) ? DependsOn.map((dependency) => withReadyDatabase(state, dependency)) : DependsOn;
  const unmet = dependencies.filter((dependency) => isAwaited(state, dependency));
  return waitFor(unmet.map(({ Service }) => Service));
}

/** Other services restart until their database accepts connections, but a job may have only one attempt. */
function withReadyDatabase({ desired }: RolloutState, dependency: ServiceDependency): ServiceDependency {
  const spec = desired.get(dependency.Service)?.Spec ?? {};
  // The health check of a database that is reachable before it passes may be waiting for this job.
  const isAwaitable = databaseOf(spec) !== undefined && !publishesUnhealthyTasks(spec);
  return isAwaitable && dependency.Condition === 'started' ? { ...dependency, Condition: 'healthy' } : dependency;
}

function isAwaited(state: RolloutState, { Service: name, Condition }: ServiceDependency): boolean {
  const entry = state.entries.get(name);
  if (entry?.State === 'failed') return state.kind === 'release' && !isOptional(state, name);
  const readiness = state.readiness.get(name) ?? readinessBeforeWrite(state, name);
  if (readiness !== undefined && meetsCondition(readiness, Condition)) return false;
  if (entry === undefined || !state.tolerated.has(name)) return true;
  const live = state.live.get(name);
  // If an update waits because of `ruche.max-unavailable`, the old replicas keep serving, although they do not count as
  // ready.
  if (live !== undefined && updateObstacle(live) !== undefined) return false;
  return readiness?.ready === 0 && state.kind === 'release' && mayRecover(state, entry);
}

/**
 * Returns the readiness of a dependency that has not been written yet, but already runs the right containers. It may be
 * waiting for its dependent to take over its routes, and each would otherwise wait for the other.
 */
function readinessBeforeWrite(state: RolloutState, Name: string): Readiness | undefined {
  const live = state.live.get(Name);
  if (live === undefined || !state.routeOrder.isUpToDate(Name)) return undefined;
  return dependenciesReady(state, { Name }) === undefined ? assessService(state.view, live, state.now) : undefined;
}

/**
 * This gate opens when other services have taken over the routes that this one gives up. Its new version may no longer
 * handle them.
 */
function routesTakenOver(state: RolloutState, { Name }: ServiceProgress): Wait | undefined {
  // Do not wait if the service has been stopped for a restore. It serves no routes then, and its successor may depend
  // on it.
  if (state.stack.Deployment.Data?.Services.includes(Name)) return undefined;
  const unready = state.routeOrder.successorsOf(Name).filter((successor) => {
    // A rollback has no entry for a service that the deployment did not touch.
    const entry = state.entries.get(successor);
    return (entry !== undefined && isUnfinished(state, entry)) || isTransferDue(state, successor);
  });
  return waitFor(unready);
}

/**
 * This gate opens when the nodes' networks let new tasks reach the unchanged services. A service whose old tasks are
 * gone does not wait, because it is down already.
 */
function peersReachable({ disconnections }: RolloutState, { RemovedID }: ServiceProgress): Wait | undefined {
  const [message] = disconnections.values();
  return message === undefined || RemovedID !== undefined ? undefined : { message };
}

/**
 * This gate opens when the log of the failed task has been saved for the error report, because rolling its service back
 * can delete that task. A service with local volumes does not wait, because its failed image could change the data in
 * the meantime.
 */
function failureLogRead({ stack, live, now }: RolloutState, { Name }: ServiceProgress): Wait | undefined {
  const isBeingRead = latestRecord(stack).Failure?.Service === Name && awaitsFailureLog(stack, now);
  return isBeingRead && writtenVolumes(live.get(Name)?.Spec).size === 0 ? {} : undefined;
}

/**
 * This gate opens when the services whose volumes this one takes over are gone or have their new spec. The scheduler
 * then keeps the new tasks pending until the old writers have stopped.
 */
function volumesReleased(state: RolloutState, successor: ServiceProgress): Wait | undefined {
  const changeOf = (entry: ServiceProgress) => {
    const { Name: name } = entry;
    return { name, entry, live: state.live.get(name), desired: state.desired.get(name) };
  };
  if (gainedVolumes(changeOf(successor)).size === 0) return undefined;
  const entries = [...state.entries.values()];
  const waiting = entries.filter(({ State }) => State === 'waiting').map(changeOf);
  const prerequisites = predecessorsOf(changeOf(successor), waiting).flatMap(({ entry, live }): Prerequisite | [] => {
    if (entry.Action === 'remove' && live !== undefined) return { kind: 'remove', entry, live };
    // Services that exchange their volumes are written together.
    const isExchange = state.handingOver.has(successor.Name) && state.handingOver.has(entry.Name);
    return isExchange ? [] : { kind: 'hand-over', entry };
  });
  // A rollback can start while a service that the deployment has removed is still stopping.
  const isAnyStopping = [...entries, ...state.stack.Deployment.Services].some((entry) => isStopping(state, entry));
  if (prerequisites.length === 0 && !isAnyStopping) return undefined;
  const services = prerequisites.map(({ entry }) => entry.Name);
  return { message: 'waiting for the previous user of its volumes to stop', services, prerequisites };
}

/**
 * This gate opens when the old tasks of a service whose mode changes have stopped. Such a service is removed and
 * created again, and its old and its new tasks may use the same volume.
 */
function oldModeStopped(state: RolloutState, entry: ServiceProgress): Wait | undefined {
  const message = 'the old tasks are stopping';
  const live = entry.Action === 'replace' ? state.live.get(entry.Name) : undefined;
  if (live !== undefined) return { message, prerequisites: [{ kind: 'remove', entry, live }] };
  return isStopping(state, entry) ? { message } : undefined;
}

function isStopping({ view }: RolloutState, { RemovedID }: ServiceProgress): boolean {
  return RemovedID !== undefined && !hasStopped(view, RemovedID);
}

/**
 * This gate opens when the published ports that the service needs are free. Services that the deployment removes at its
 * end must release them first.
 */
function portsReleased(state: RolloutState, { Name }: ServiceProgress): Wait | undefined {
  const { Spec } = desiredOf(state, Name);
  for (const owner of state.entries.values()) {
    const live = state.live.get(owner.Name);
    if (owner.Action !== 'remove' || live === undefined) continue;
    const ports = [...(live.Spec.EndpointSpec?.Ports ?? []), ...(live.Endpoint?.Ports ?? [])];
    if (claimedPorts(ports, [Spec]).length === 0) continue;
    const wait = { message: `waiting for the ports of ${owner.Name}`, services: [owner.Name] };
    // The owner has been written, and only the allocator has yet to free the port.
    if (owner.Version === undefined) return wait;
    const release = portRelease(state, owner, live);
    if (release !== undefined) return { ...wait, prerequisites: [release] };
  }
  return undefined;
}

/**
 * Returns the write that makes a service give up the ports that the revision needs. There is none if its spec does not
 * name the port, because the port was assigned automatically.
 */
function portRelease(state: RolloutState, entry: ServiceProgress, live: Service): Prerequisite | undefined {
  const servesRoutes = routeAddresses(servedRoutes(live)).length > 0;
  if (state.kind === 'automatic-rollback' && !servesRoutes) return { kind: 'remove', entry, live };
  const specs = Array.from(state.desired.values(), ({ Spec }) => Spec);
  const desired = withoutClaimedPorts(live, specs);
  return desired && { kind: 'release-ports', entry, desired };
}
