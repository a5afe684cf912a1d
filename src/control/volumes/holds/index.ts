/**
 * Stops the tasks of some slots and keeps them stopped, without changing their services.
 *
 * 1. Commit `holdCreation` together with the state of your operation. The hold loop shuts down the slots' tasks and
 *    creates their replacements, which the scheduler leaves pending. It does the same with any task that an update or a
 *    restart adds.
 * 2. Wait until `holdStatus` has no stopping task. A change of a task or a node can end the wait.
 * 3. Commit `holdRelease`. Add `dataRelocation` to the same transaction if the replacements must start on another node.
 * 4. Report success only when `resumptionOf` says that the replicas have settled.
 *
 * A hold has no deadline, and it survives a change of leader. Its owner must release it on every path, and must give
 * the user a way to cancel. Holds may overlap. They do not cover standalone containers. A job that is stopped runs
 * again afterward, unless its restart policy forbids that. A task whose assignment raced with the hold can also run
 * briefly, so the node must check that no container runs before it changes data.
 */
export { findHold, holdCreation, holdReduction, holdRelease, holdStatus } from './hold.ts';
export { holdLoop } from './loop.ts';
export { type Resumption, resumptionOf, START_TIMEOUT_MS } from './resumption.ts';
