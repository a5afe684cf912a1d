/**
 * Says whether a replica is up. Every operation and every report that needs to know asks `replicaState`, and none of them
 * has a rule of its own. See docs/design/replica-state.md.
 */
export { describeReplica, describeTask, describeWait, type Explanation } from './describe.ts';
export { crashesAmong, deployingStack, isExpectedExit, isFailedStart } from './exits.ts';
export { replicasOf, slotsOf } from './service.ts';
export { isSettled, isUp, MAX_FAILED_STARTS, type Observation, type ReplicaState, replicaState } from './state.ts';
