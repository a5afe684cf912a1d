/**
 * The restart supervisor replaces tasks that have terminated or lost their node, according to their restart policy, and
 * starts tasks whose start delay has ended.
 *
 * - A task gets at most one replacement, created in the transaction that shuts it down.
 * - All state that a decision needs, such as attempts and deadlines, is in the store.
 */

export { drainObstacle, withDrainError } from './blocked-drain.ts';
export { decideReplacement, mayUpdateGlobal, replaceUnstarted } from './decide.ts';
export { restartLoop } from './loop.ts';
export { hasSuccessor, isOnDrained, startMove } from './migration.ts';
