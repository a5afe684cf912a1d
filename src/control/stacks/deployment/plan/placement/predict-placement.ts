/** Predicts for a plan where tasks would run. The forecast runs the real scheduler on a copy of the cluster's state. */
import { formatList } from '../../../../../base/index.ts';
import {
  describeVolumes,
  hasRequiredData,
  isJob,
  type RevisionService,
  type Service,
  type ServiceSpec,
  type VolumeRecord,
} from '../../../../../model/index.ts';
import type { Transaction, View } from '../../../../../store/index.ts';
import type { RouteOwners } from '../../../../network/ingress/index.ts';
import { isAssigned, isLive, isPaused } from '../../../../replicas/tasks/index.ts';
import type { Forecast, Prediction, Scenario } from '../../../../services/forecast/index.ts';
import { hasFallenBack } from '../../../../services/update/index.ts';
import { serviceRemoval } from '../../../../services/writes/index.ts';
import type { ServiceChange } from '../../revisions/compare.ts';
import { nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import { removedFirst } from '../../revisions/volume-handover.ts';
import { portReleases } from '../../rollout/port-handover.ts';
import { plannedRouteOwners } from '../../rollout/route-order.ts';
import { writeService } from '../../rollout/write-service.ts';
import { plannedRecords } from '../effects/change-effects.ts';
import type { ProposedRevision } from '../proposed-revision.ts';
import { type StartCheck, startCheckOf } from './start-requirements.ts';

type Write = NonNullable<Scenario['writes']>[number];

export interface Fit {
  /** The services whose tasks find no node, with the scheduler's reason. */
  readonly unplaced: ReadonlyMap<string, string>;
  /** The services whose `start-first` update would fall back to `stop-first`. */
  readonly stopsFirst: readonly string[];
  /** The services that would start on another node without the data of their volumes, as sentences. */
  readonly lostData: readonly string[];
  /** Where the stack's volumes would be. */
  readonly locations: ReadonlyArray<Pick<VolumeRecord, 'Name' | 'NodeID'>>;
  /** What to check on the nodes, such as host paths, for the services that can be placed. */
  readonly startChecks: readonly StartCheck[];
}

const NO_WRITE: Transaction = { preconditions: [], changes: [] };

/**
 * Predicts whether the tasks of a deployment find nodes, including the extra tasks of `start-first` updates. The
 * services to remove keep their resources, because a deployment removes them last, unless they hand over a volume.
 *
 * @throws {RucheError} If a write fails on the copy, for example because services exchange a port.
 */
export function* predictFit(
  forecast: Forecast,
  { stack, preparations, view: before }: Pick<ProposedRevision, 'stack' | 'preparations' | 'view'>,
  changes: readonly ServiceChange[],
): Generator<undefined, Fit> {
  const routeOwners = plannedRouteOwners(changes.flatMap(({ desired }) => desired ?? []));
  const prepared = preparations.map((transaction) => () => transaction);
  const unplaced = new Map<string, string>();
  const stopsFirst: string[] = [];
  const records = new Map<string, VolumeRecord[]>();
  const startChecks: StartCheck[] = [];
  const specs = changes.flatMap(({ desired }) => desired?.Spec ?? []);
  const updated = new Set(changes.filter(({ startsTasks }) => startsTasks).map(({ name }) => name));
  const keepsData = ({ live, desired }: ServiceChange) =>
    [live, desired].every((each) => hasRequiredData(each?.Spec ?? {}));
  const withData = new Set(
    changes.filter((change) => keepsData(change) || plannedRecords(before, change).length > 0).map(({ name }) => name),
  );
  const inspectUpdated = (view: View, name: string, service: Service) => {
    if (service.UpdateStatus && hasFallenBack(service)) stopsFirst.push(name);
    const check = startCheckOf(view, service, specs, withData);
    if (check !== undefined) startChecks.push(check);
  };
  const predict = (writes: readonly Write[], names: readonly string[]) =>
    forecast.predict({
      writes: [...prepared, ...writes],
      inspect(view) {
        for (const [name, copies] of Map.groupBy(view.find('volumeRecord', 'stack', stack), ({ Name }) => Name))
          records.set(name, copies);
        for (const [name, service] of servicesOfStack(view, stack)) {
          if (!names.includes(name)) continue;
          const reason = unplacedReason(view, service);
          if (reason !== undefined) unplaced.set(name, reason);
          else if (updated.has(name)) inspectUpdated(view, name, service);
        }
      },
    });

  const serviceWrites = removedFirst(changes).map(({ name }) => removal(name));
  for (const { desired } of portReleases(changes))
    if (desired !== undefined) serviceWrites.push(write(desired, false, routeOwners));
  const services: string[] = [];
  for (const { name, action, startsTasks, desired } of changes) {
    if (desired === undefined) continue;
    if (!isJob(desired.Spec)) {
      services.push(name);
      if (action === 'replace') serviceWrites.push(removal(name));
      if (action !== 'none') serviceWrites.push(write(desired, action === 'restart', routeOwners));
    } else if (startsTasks) {
      // A job frees its resources when it ends, so it must fit only beside the services that come before it.
      const standIn = write({ ...desired, Spec: asService(desired.Spec) }, false, routeOwners);
      yield* predict([...serviceWrites, removal(name), standIn], [name]);
    }
  }
  const prediction = yield* predict(serviceWrites, services);
  const locations = [...records.values()].flat().map(({ Name, NodeID }) => ({ Name, NodeID }));
  return { unplaced, stopsFirst, locations, startChecks, lostData: describeLostData(prediction, services) };
}

/**
 * Returns the write of a service for the forecast. It poses as a rollback, so that the update replaces all replicas
 * instead of stopping at a canary.
 */
function write(desired: RevisionService, restarts: boolean, routeOwners: RouteOwners | undefined): Write {
  return (view, context) => {
    const [live] = view.byName('service', nameOfSpec(desired.Spec));
    return writeService(view, { live, desired, restarts, isRollback: true, routeOwners }, context).transaction;
  };
}

function removal(name: string): Write {
  return (view, { now }) => {
    const [live] = view.byName('service', name);
    return live === undefined ? NO_WRITE : serviceRemoval(view, live, now);
  };
}

/**
 * Converts a job to a service, because the forecast does not simulate jobs. One replica stands for a replicated job,
 * whose tasks can run one after another.
 */
function asService(job: ServiceSpec): ServiceSpec {
  return { ...job, Mode: job.Mode?.GlobalJob ? { Global: {} } : { Replicated: { Replicas: 1 } } };
}

function unplacedReason(view: View, service: Service): string | undefined {
  const waiting = [...view.tasksOfService(service.ID)].find((task) => isLive(task) && !isAssigned(task));
  if (waiting !== undefined) return waiting.Status.Err ?? waiting.Status.Message;
  // Every task that gets a node starts in a forecast, so only `ruche.update.deadline` can have ended the update.
  return isPaused(service) ? service.UpdateStatus?.Message : undefined;
}

function describeLostData({ services }: Prediction, names: readonly string[]): string[] {
  return services.flatMap(({ service, replicas }) => {
    const name = nameOfSpec(service.Spec);
    const locations = replicas.flatMap(({ kind, lostData }) => (kind === 'moves' && lostData) || []);
    if (locations.length === 0 || !names.includes(name)) return [];
    const volumes = describeVolumes([...new Set(locations.flatMap(({ Volumes }) => Volumes))]);
    const nodes = formatList([...new Set(locations.map(({ Hostname }) => Hostname))]);
    return `${name}: it moves to another node, without the data in ${volumes} on ${nodes}`;
  });
}
