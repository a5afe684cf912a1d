/**
 * Brings back what was lost with one node or with all of them. The design is in docs/design/backups.md#recovery-of-a-cluster.
 *
 * - `data-plan.ts` chooses the snapshots for some volume records. Commit `recoveryCreation`, and `loop.ts` restores them.
 * - `node-plan.ts` does that for one node, and removes it. `standby-plan.ts` prefers the copies on its standbys.
 * - `cluster-plan.ts` and `restored-state.ts` turn a backup of the state into the first state of a cluster on new machines.
 */
export { type ClusterRestorePlan, chooseState, planClusterRestore } from './cluster-plan.ts';
export { type DataPlan, dependentServices, planRecoveries } from './data-plan.ts';
export { recoveryLoop } from './loop.ts';
export { affectedServices, nodeRecovery, planNodeRecovery } from './node-plan.ts';
export { type MissingVolume, missingVolumes, unreadyServices } from './progress.ts';
export { clusterRestoreStart, restoredStateChanges } from './restored-state.ts';
export { copiesOfNode, type Promotion, promotionCreations } from './standby-plan.ts';
export { recoveryCancellation, recoveryCreation } from './writes.ts';
