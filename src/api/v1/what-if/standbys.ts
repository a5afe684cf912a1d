/** Adds the standbys to a prediction. A forecast does not run volume operations, because they need I/O. */
import type { StandbyStatus } from '../../../contract/index.ts';
import {
  type Forecast,
  findDepartureObstacle,
  findFailoverObstacle,
  type Prediction,
  planDeparture,
  planFailover,
  type Scenario,
  type StandbyGroup,
  stackOf,
  standbyGroupsOn,
} from '../../../control/index.ts';
import type { Service, VolumeOperation } from '../../../model/index.ts';
import { HIDDEN_REASON, type ProtectionSource, standbyStatus } from '../../../status/index.ts';
import { serviceCountsFor, type View } from '../../../store/index.ts';

/** The failover or the move that takes a group to its standby in a scenario. */
export interface Relocation {
  readonly kind: 'failover' | 'move';
  readonly group: StandbyGroup;
  /** The state of the standby before the scenario. */
  readonly standby: StandbyStatus;
  /** Why the standby cannot be promoted, or undefined if it can. */
  readonly obstacle: string | undefined;
}

export interface PredictionWithStandbys extends Prediction {
  readonly relocations: readonly Relocation[];
  /** The store time of the prediction. */
  readonly now: ProtectionSource['now'];
}

/** Predicts a scenario in which each standby is promoted if possible. The result has only the services that count for drains, and that the caller may see. */
export function* predictWithStandbys(
  forecast: Forecast,
  scenario: Scenario,
  { now, responses, permissions }: Omit<ProtectionSource, 'view'>,
): Generator<undefined, PredictionWithStandbys> {
  const { lose = [], drain = [] } = scenario;
  const isVisible = (stack: string | undefined) => permissions?.views(stack) ?? true;
  const groups = [...new Set([...lose, ...drain])].flatMap((nodeId) => standbyGroupsOn(forecast.view, nodeId));
  const candidates = groups.map(
    (group): Omit<Relocation, 'obstacle'> => ({
      kind: lose.includes(group.nodeId) ? 'failover' : 'move',
      group,
      standby: standbyStatus({ view: forecast.view, now, responses }, group),
    }),
  );

  const obstacles = new Map<StandbyGroup, string>();
  const planners = candidates.map((candidate) => (view: View) => {
    const plan = planRelocation(view, candidate);
    if (!('obstacle' in plan)) return plan;
    const isWhollyVisible = candidate.group.services.every((service) => isVisible(stackOf(service)));
    obstacles.set(candidate.group, isWhollyVisible ? plan.obstacle : HIDDEN_REASON);
    return undefined;
  });
  const { quorum, services } = yield* forecast.predict({ ...scenario, relocations: planners });
  return {
    now,
    quorum,
    // All services compete for the nodes, but a user learns only what happens to their own.
    services: services.filter(
      ({ service }) => isVisible(stackOf(service)) && serviceCountsFor(forecast.view, service, 'drains'),
    ),
    relocations: candidates.map((candidate) => ({
      ...candidate,
      obstacle: quorum.holds ? obstacles.get(candidate.group) : 'that needs a quorum of managers',
    })),
  };
}

/** `view` is the predicted state, in which the standby may be lost too, or full of other tasks. */
function planRelocation(
  view: View,
  { kind, group, standby }: Omit<Relocation, 'obstacle'>,
): VolumeOperation['Spec'] | { readonly obstacle: string } {
  const target = view.get('node', standby.NodeID ?? '');
  const missing = { obstacle: standby.Problem ?? 'it has no standby' };
  if (target === undefined) return missing;
  const obstacle =
    kind === 'move'
      ? findDepartureObstacle(view, group)
      : (standby.FailoverObstacle ?? findFailoverObstacle(view, group)?.reason);
  if (obstacle !== undefined) return { obstacle };
  const plan = kind === 'move' ? planDeparture(view, group) : planFailover(view, group, target);
  return plan?.spec ?? missing;
}

/** Returns the relocations of the groups that a service belongs to. Each replica with its own data has its own group. */
export function relocationsOf(relocations: readonly Relocation[], service: Service): Relocation[] {
  return relocations.filter(({ group }) => group.services.some(({ ID }) => ID === service.ID));
}
