/** Predicts when the services of an automatic failover will be back. See docs/design/standby.md. */
import { formatList, type Instant } from '../base/index.ts';
import type { FailoverProgress } from '../contract/index.ts';
import {
  findFailoverObstacle,
  findLockHolder,
  findOperation,
  listOperations,
  outageOf,
  type StandbyGroup,
  stackOf,
  standbyGroupsOn,
  standbyNodeOf,
  whenFenced,
} from '../control/index.ts';
import { isUp, replicasOf } from '../control/replicas/state/index.ts';
import { nodeFencedAt } from '../control/replicas/tasks/index.ts';
import { hasOperationEnded, isJob, nameOf, type Service, volumeLock } from '../model/index.ts';
import type { View } from '../store/index.ts';
import type { ProtectionSource } from './protection-source.ts';

/** The usual time from the end of the fencing until the tasks run on the standby. */
const START_MS = 3_000;
/** Estimates are rounded up to this many seconds, because they are not more exact than that. */
const ROUNDING_SECONDS = 5;

export interface ExpectedFailover {
  readonly services: readonly Service[];
  readonly progress: FailoverProgress;
}

/** Lists the automatic failovers that need nothing but time, and whose services the caller may see. */
export function expectedFailovers(source: ProtectionSource): ExpectedFailover[] {
  const { view, permissions } = source;
  const isVisible = (service: Service) => permissions?.views(stackOf(service)) ?? true;
  const failovers = [...beforePromotion(source), ...afterPromotion(view, source.now)];
  return failovers.filter(({ services }) => services.every(isVisible));
}

function beforePromotion(source: ProtectionSource): ExpectedFailover[] {
  const { view, now } = source;
  const lostNodes = [...view.list('node')].filter((node) => outageOf(node) !== undefined);
  return lostNodes.flatMap((primary) =>
    standbyGroupsOn(view, primary.ID).flatMap((group) => {
      const standby = view.get('node', standbyNodeOf(group) ?? '');
      const promotionAt = expectedPromotionAt(source, group);
      if (standby === undefined || promotionAt === undefined) return [];
      const Stack = group.records[0]?.Stack;
      const remainingMs = Math.max(0, promotionAt - now) + START_MS;
      const progress: FailoverProgress = {
        Services: namesOf(group.services),
        ...(Stack && { Stack }),
        NodeID: primary.ID,
        Hostname: nameOf('node', primary),
        StandbyHostname: nameOf('node', standby),
        RemainingSeconds: ROUNDING_SECONDS * Math.ceil(remainingMs / 1_000 / ROUNDING_SECONDS),
      };
      return { services: group.services, progress };
    }),
  );
}

/** Returns the store time at which the copy of a lost group can be promoted, or `undefined` if something prevents that. */
function expectedPromotionAt({ view, now, responses }: ProtectionSource, group: StandbyGroup): Instant | undefined {
  const primary = view.get('node', group.nodeId);
  if (primary === undefined) return undefined;
  const fencedAt = nodeFencedAt(primary) ?? now;
  const decision = group.records[0]?.Standby?.Failover;
  if (decision !== undefined && decision.DownSince === outageOf(primary)?.since) {
    const operation = 'OperationID' in decision ? findOperation(view, decision.OperationID) : undefined;
    if (operation === undefined || hasOperationEnded(operation) || operation.Status.Error !== undefined)
      return undefined;
    return findFailoverObstacle(view, group) === undefined ? (whenFenced(view, operation) ?? fencedAt) : undefined;
  }

  const response = responses.get(standbyNodeOf(group) ?? group.nodeId);
  const observation = response?.kind === 'inventory' ? { inventory: response.inventory, now } : undefined;
  const locks = group.records.map(({ Name }) => volumeLock(group.nodeId, Name));
  const isBlocked = findFailoverObstacle(view, group, observation) ?? findLockHolder(view, locks);
  return isBlocked ? undefined : fencedAt;
}

/** Lists the failovers that have promoted their copy, and whose tasks are not ready yet. */
function afterPromotion(view: View, now: Instant): ExpectedFailover[] {
  const isStarting = (service: Service) =>
    !isJob(service.Spec) && !replicasOf(view, service, { since: now, now, version: 'any' }).replicas.every(isUp);
  return listOperations(view).flatMap(({ Spec: { Source, Target, MovedSlots, Stack }, Status }) => {
    if (Source.Kind !== 'standby' || Source.DownSince === undefined || Status.Phase !== 'starting') return [];
    const services = [...new Set(MovedSlots.flatMap(({ ServiceID }) => view.get('service', ServiceID) ?? []))];
    if (!services.some(isStarting)) return [];
    const progress: FailoverProgress = {
      Services: namesOf(services),
      ...(Stack && { Stack }),
      NodeID: Source.NodeID,
      Hostname: Source.Hostname,
      StandbyHostname: Target.Hostname,
      RemainingSeconds: 0,
    };
    return { services, progress };
  });
}

function namesOf(services: readonly Service[]): string[] {
  return services.flatMap((service) => (isJob(service.Spec) ? [] : nameOf('service', service))).sort();
}

/** Returns a sentence that says where and when the services of a failover will be back. */
export function describeProgress({ Services, StandbyHostname, RemainingSeconds }: FailoverProgress): string {
  const when = RemainingSeconds === 0 ? 'shortly' : `in about ${RemainingSeconds} s`;
  return `${formatList(Services)} should be back ${when}, on the standby ${StandbyHostname}`;
}
