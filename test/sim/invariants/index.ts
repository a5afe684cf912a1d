import type { Observer } from '../world/observer.ts';
import type { World } from '../world/world.ts';
import { acknowledgedWritesStay } from './acknowledged-writes-persist.ts';
import { heldNodesStayUp } from './connected-nodes-stay-up.ts';
import { deadNodesGoDown } from './dead-nodes-go-down.ts';
import { namesLeadToWhoRuns } from './dns-resolves-to-running-tasks.ts';
import { drainKeepsReplicas } from './drain-keeps-replicas.ts';
import { drainedNodesEmpty } from './drained-nodes-empty.ts';
import { endsToldTruly } from './exit-status-accurate.ts';
import { historyWithinLimit } from './history-within-limit.ts';
import { holdsAreKept } from './holds-are-kept.ts';
import { indexesEqualRebuild } from './indexes-equal-rebuild.ts';
import type { Invariant } from './invariant.ts';
import { jobsRunAsAsked } from './jobs-match-spec.ts';
import { levelsFit } from './levels-fit.ts';
import { lostNodesLeft } from './lost-nodes-left.ts';
import { leadershipReturns, managersAgree, readsAreCurrent } from './managers-agree.ts';
import { noRefusalOfOurs } from './no-internal-rejection.ts';
import { noStrayContainer } from './no-stray-container.ts';
import { nobodyWaitsInVain } from './no-stuck-waiter.ts';
import { nodesShownAsTheyAre } from './node-status-accurate.ts';
import { oneContainerPerTask } from './one-container-per-task.ts';
import { oneOwner } from './one-owner.ts';
import { oneTaskPerSlot } from './one-task-per-slot.ts';
import { waitsOnlyForRoom } from './pending-only-without-capacity.ts';
import { placesAsAsked } from './placement-matches-spec.ts';
import { reservationsFit } from './reservations-fit.ts';
import { restartsAsAsked } from './restarts-match-policy.ts';
import { runningMeansHealthy } from './running-means-healthy.ts';
import { secretsWhereNeeded } from './secrets-where-needed.ts';
import { statesEnd } from './states-end.ts';
import { statesGoForward } from './states-go-forward.ts';
import { stoppedWhenWithdrawn } from './stopped-after-draining.ts';
import { updatesAsAsked } from './updates-match-config.ts';
import { updatesComeOn } from './updates-progress.ts';
import { vxlanIdsRest } from './vxlan-id-cooldown.ts';

/** All that must hold, in the order in which they look. */
export const invariants: readonly Invariant[] = [
  statesGoForward,
  oneTaskPerSlot,
  reservationsFit,
  placesAsAsked,
  waitsOnlyForRoom,
  oneOwner,
  vxlanIdsRest,
  nobodyWaitsInVain,
  holdsAreKept,
  jobsRunAsAsked,
  runningMeansHealthy,
  stoppedWhenWithdrawn,
  namesLeadToWhoRuns,
  noRefusalOfOurs,
  secretsWhereNeeded,
  oneContainerPerTask,
  indexesEqualRebuild,
  acknowledgedWritesStay,
  historyWithinLimit,
  noStrayContainer,
  nodesShownAsTheyAre,
  drainedNodesEmpty,
  drainKeepsReplicas,
  lostNodesLeft,
  statesEnd,
  updatesComeOn,
  updatesAsAsked,
  restartsAsAsked,
  endsToldTruly,
  heldNodesStayUp,
  deadNodesGoDown,
  managersAgree,
  leadershipReturns,
  readsAreCurrent,
  levelsFit,
];

export function observersOf(world: World): readonly Observer[] {
  return invariants.map((invariant) => invariant.observe(world));
}
