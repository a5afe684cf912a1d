/** Finds the services that may write to a database, to tell whether its dump has all of their writes. */
import {
  clockOffsetMs,
  databaseOf,
  desiredReplicas,
  isJob,
  isTerminal,
  nameOf,
  type Service,
  taskNetworks,
  usesHostNetwork,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isLive, mayStillRun } from '../../replicas/tasks/index.ts';

/** Returns the services that share a network with a database, except for other databases. It scans the services. */
function clientsOf(view: View, database: Service): Service[] {
  const networks = new Set(taskNetworks(database.Spec).map(({ Target }) => Target));
  return [...view.list('service')]
    .filter(({ ID, Spec }) => ID !== database.ID && databaseOf(Spec) === undefined)
    .filter(({ Spec }) => taskNetworks(Spec).some(({ Target }) => networks.has(Target)));
}

/** Reports whether a client of a service has been scaled to zero, but still has a task that is stopping. */
export function hasStoppingClients(view: View, serviceId: string): boolean {
  const service = view.get('service', serviceId);
  const stopped = service === undefined ? [] : clientsOf(view, service).filter(isScaledToZero);
  return stopped.some(({ ID }) => [...view.tasksOfService(ID)].some((task) => isLive(task) || mayStillRun(view, task)));
}

function isScaledToZero({ Spec }: Service): boolean {
  return Spec.Mode?.Replicated !== undefined && desiredReplicas(Spec) === 0;
}

/**
 * Who may have written to a database since a time.
 *
 * - `nobody`: it has clients in the cluster, and all of them have been stopped throughout.
 * - `services`: these clients have run.
 * - `unknown`: it has no clients in the cluster, or it can be reached from outside.
 */
export type Writers =
  { readonly kind: 'nobody' | 'unknown' } | { readonly kind: 'services'; readonly services: readonly Service[] };

/** @param sinceMs A time of day, in milliseconds since the epoch. */
export function writersSince(view: View, database: Service, sinceMs: number): Writers {
  const clients = clientsOf(view, database);
  const since = sinceMs - clockOffsetMs(view);
  const hasRun = (client: Service) => {
    const tasks = [...view.tasksOfService(client.ID)];
    if (tasks.some(({ Status, Internal }) => !isTerminal(Status.State) || Internal.AppliedAt > since)) return true;
    // A service that is scaled down loses its tasks. A job keeps that of its last run.
    return !isJob(client.Spec) && Date.parse(client.UpdatedAt) > sinceMs;
  };
  const services = clients.filter(hasRun).sort((a, b) => nameOf('service', a).localeCompare(nameOf('service', b)));
  if (services.length > 0) return { kind: 'services', services };
  const isPublished = (database.Spec.EndpointSpec?.Ports ?? []).length > 0 || usesHostNetwork(database.Spec);
  return { kind: clients.length === 0 || isPublished ? 'unknown' : 'nobody' };
}
