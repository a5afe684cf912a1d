import type { Observer } from '../world/observer.ts';
import type { World } from '../world/world.ts';
import { acknowledgedWritesPersist } from './acknowledged-writes-persist.ts';
import { brokenNodesContained } from './broken-nodes-contained.ts';
import { budgetsHold } from './budgets-hold.ts';
import { canariesStaySmall } from './canaries-stay-small.ts';
import { chainsCanBeRestored } from './chains-can-be-restored.ts';
import { clockStepsAreHarmless } from './clock-steps-are-harmless.ts';
import { connectedNodesStayUp } from './connected-nodes-stay-up.ts';
import { copiesAreConsistent } from './copies-are-consistent.ts';
import { dataSurvives } from './data-survives.ts';
import { deadNodesGoDown } from './dead-nodes-go-down.ts';
import { dnsResolvesToRunningTasks } from './dns-resolves-to-running-tasks.ts';
import { downNodesEvicted } from './down-nodes-evicted.ts';
import { drainKeepsReplicas } from './drain-keeps-replicas.ts';
import { drainedNodesEmpty } from './drained-nodes-empty.ts';
import { exitStatusAccurate } from './exit-status-accurate.ts';
import { failoversAreSafe } from './failovers-are-safe.ts';
import { featureLevelSupported } from './feature-level-supported.ts';
import { globalUpdatesPassFullNodes } from './global-updates-pass-full-nodes.ts';
import { historyWithinLimit } from './history-within-limit.ts';
import { holdsMatchNeeds } from './holds-match-needs.ts';
import { imagesOpenTheirData } from './images-open-their-data.ts';
import { indexesMatchTables } from './indexes-match-tables.ts';
import type { Invariant } from './invariant.ts';
import { jobsMatchSpec } from './jobs-match-spec.ts';
import { lifecycleRestartsNothing } from './lifecycle-restarts-nothing.ts';
import { leadershipReturns, managersAgree, readsAreCurrent } from './managers-agree.ts';
import { noInternalRejection } from './no-internal-rejection.ts';
import { noStrayContainer } from './no-stray-container.ts';
import { noStuckTask } from './no-stuck-task.ts';
import { noStuckWaiter } from './no-stuck-waiter.ts';
import { nodeStatusAccurate } from './node-status-accurate.ts';
import { oneContainerPerTask } from './one-container-per-task.ts';
import { oneImagePerVersion } from './one-image-per-version.ts';
import { oneTaskPerSlot } from './one-task-per-slot.ts';
import { oneWriterPerSlot } from './one-writer-per-slot.ts';
import { onlyFailuresUseAttempts } from './only-failures-use-attempts.ts';
import { operationsAreSound } from './operations-are-sound.ts';
import { pendingOnlyWithoutCapacity } from './pending-only-without-capacity.ts';
import { placementMatchesSpec } from './placement-matches-spec.ts';
import { previewsLeaveNothing } from './previews-leave-nothing.ts';
import { promisedFailoversHappen } from './promised-failovers-happen.ts';
import { reservationsFit } from './reservations-fit.ts';
import { restartsMatchPolicy } from './restarts-match-policy.ts';
import { runningMeansHealthy } from './running-means-healthy.ts';
import { scheduledRunsStartOnce } from './scheduled-runs-start-once.ts';
import { secretsWhereNeeded } from './secrets-where-needed.ts';
import { stacksMatchRevisions } from './stacks-match-revisions.ts';
import { standbysAreSound } from './standbys-are-sound.ts';
import { startDelaysHonored } from './start-delays-honored.ts';
import { statesAreMonotonic } from './states-are-monotonic.ts';
import { stoppedAfterDraining } from './stopped-after-draining.ts';
import { stopsArePrepared } from './stops-are-prepared.ts';
import { tasksStayWithVolumes } from './tasks-stay-with-volumes.ts';
import { uniqueAllocations } from './unique-allocations.ts';
import { unreadyTasksGetNoTraffic } from './unready-tasks-get-no-traffic.ts';
import { updatesKeepSpread } from './updates-keep-spread.ts';
import { updatesMatchConfig } from './updates-match-config.ts';
import { updatesProgress } from './updates-progress.ts';
import { vxlanIdCooldown } from './vxlan-id-cooldown.ts';
import { writesStayReachable } from './writes-stay-reachable.ts';

/** All invariants, in the order in which they are checked. */
export const invariants: readonly Invariant[] = [
  statesAreMonotonic,
  oneTaskPerSlot,
  oneWriterPerSlot,
  oneImagePerVersion,
  reservationsFit,
  placementMatchesSpec,
  pendingOnlyWithoutCapacity,
  tasksStayWithVolumes,
  writesStayReachable,
  failoversAreSafe,
  dataSurvives,
  imagesOpenTheirData,
  holdsMatchNeeds,
  standbysAreSound,
  chainsCanBeRestored,
  copiesAreConsistent,
  promisedFailoversHappen,
  uniqueAllocations,
  vxlanIdCooldown,
  noStuckWaiter,
  startDelaysHonored,
  clockStepsAreHarmless,
  jobsMatchSpec,
  runningMeansHealthy,
  stoppedAfterDraining,
  stopsArePrepared,
  dnsResolvesToRunningTasks,
  unreadyTasksGetNoTraffic,
  noInternalRejection,
  secretsWhereNeeded,
  oneContainerPerTask,
  indexesMatchTables,
  acknowledgedWritesPersist,
  historyWithinLimit,
  noStrayContainer,
  lifecycleRestartsNothing,
  nodeStatusAccurate,
  drainedNodesEmpty,
  drainKeepsReplicas,
  budgetsHold,
  downNodesEvicted,
  noStuckTask,
  brokenNodesContained,
  updatesProgress,
  updatesMatchConfig,
  restartsMatchPolicy,
  onlyFailuresUseAttempts,
  updatesKeepSpread,
  globalUpdatesPassFullNodes,
  exitStatusAccurate,
  connectedNodesStayUp,
  deadNodesGoDown,
  managersAgree,
  leadershipReturns,
  readsAreCurrent,
  featureLevelSupported,
  stacksMatchRevisions,
  operationsAreSound,
  previewsLeaveNothing,
  canariesStaySmall,
  scheduledRunsStartOnce,
];

/** Creates a fresh observer for each invariant. */
export function createObservers(world: World): readonly Observer[] {
  return invariants.map((invariant) => invariant.observe(world));
}
