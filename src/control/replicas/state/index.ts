/**
 * Says whether a replica is up. Every operation and every report that needs to know asks `replicaState`, and none of them
 * has a rule of its own. See docs/design/replica-state.md.
 */
export {
  declaredDependencies,
  dependentsOf,
  dependsOnOf,
  hasCheck,
  hasStoppedDatabase,
  RETRY_PERIOD_MS,
  ranWithoutDependency,
} from './dependencies.ts';
export { describePreparation, describeReplica, describeTask, describeWait, type Explanation } from './describe.ts';
export { findDisconnection, findDisconnections } from './disconnected.ts';
export { crashesAmong, deployingStack, isCleanExit, isCompletion, isExpectedExit, isFailedStart } from './exits.ts';
export {
  completionsOf,
  findEarlyCompletion,
  hasSkippedRun,
  isCompletedOneShot,
  isKnownOneShot,
  jobsToRepeat,
  jobsUndoneIn,
  jobWarnings,
  staysCompleted,
  withoutRepetition,
} from './jobs.ts';
export { findLastKill } from './kills.ts';
export { lastOutcomeOf, mayComplete, withJobResults } from './results.ts';
export { replicasOf, slotsOf } from './service.ts';
export { isSettled, isUp, MAX_FAILED_STARTS, type Observation, type ReplicaState, replicaState } from './state.ts';
