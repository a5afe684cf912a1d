import type { Observer } from '../world/observer.ts';
import type { World } from '../world/world.ts';
import { acknowledgedWritesStay } from './acknowledged-writes-stay.ts';
import { deadNodesGoDown } from './dead-nodes-go-down.ts';
import { drainKeepsReplicas } from './drain-keeps-replicas.ts';
import { drainedNodesEmpty } from './drained-nodes-empty.ts';
import { endsToldTruly } from './ends-told-truly.ts';
import { heldNodesStayUp } from './held-nodes-stay-up.ts';
import { historyWithinLimit } from './history-within-limit.ts';
import { holdsAreKept } from './holds-are-kept.ts';
import { indexesEqualRebuild } from './indexes-equal-rebuild.ts';
import type { Invariant } from './invariant.ts';
import { jobsRunAsAsked } from './jobs-run-as-asked.ts';
import { levelsFit } from './levels-fit.ts';
import { lostNodesLeft } from './lost-nodes-left.ts';
import { leadershipReturns, managersAgree, readsAreCurrent } from './managers-agree.ts';
import { namesLeadToWhoRuns } from './names-lead-to-who-runs.ts';
import { noRefusalOfOurs } from './no-refusal-of-ours.ts';
import { noStrayContainer } from './no-stray-container.ts';
import { nobodyWaitsInVain } from './nobody-waits-in-vain.ts';
import { nodesShownAsTheyAre } from './nodes-shown-as-they-are.ts';
import { oneContainerPerTask } from './one-container-per-task.ts';
import { oneOwner } from './one-owner.ts';
import { oneTaskPerSlot } from './one-task-per-slot.ts';
import { placesAsAsked } from './places-as-asked.ts';
import { reservationsFit } from './reservations-fit.ts';
import { restartsAsAsked } from './restarts-as-asked.ts';
import { runningMeansHealthy } from './running-means-healthy.ts';
import { secretsWhereNeeded } from './secrets-where-needed.ts';
import { statesEnd } from './states-end.ts';
import { statesGoForward } from './states-go-forward.ts';
import { stoppedWhenWithdrawn } from './stopped-when-withdrawn.ts';
import { updatesAsAsked } from './updates-as-asked.ts';
import { updatesComeOn } from './updates-come-on.ts';
import { vxlanIdsRest } from './vxlan-ids-rest.ts';
import { waitsOnlyForRoom } from './waits-only-for-room.ts';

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
