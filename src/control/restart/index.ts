/**
 * Restarts: what follows a task that ended or whose node is lost, by its restart policy, and the end of holds.
 * - At most one replacement a task, made in the same transaction that gives up the old one.
 * - All that a decision needs (attempts, deadlines) is in the store.
 */
export { belongsOn, decideRestart, isLost, mayRunGlobal } from './decide.ts';
export { restartLoop } from './loop.ts';
export { completionOf, countedAttempts, isResult, lastOf, resultOf, specOf, wantsRestart } from './policy.ts';
