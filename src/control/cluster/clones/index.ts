/**
 * Runs sealed, temporary copies of stacks: for a command on past data, for the rehearsal of a release, and for the drill of
 * a backup. Start with `loop.ts`. See docs/design/clones.md.
 */
export { buildsOf, findRehearsedBuild } from './builds.ts';
export { DRILL_LABEL, drillScheduleLoop, drillStateOf } from './drill-schedule.ts';
export { rehearsalCheckJob } from './entry-point-job.ts';
export { cloneImpossible } from './errors.ts';
export { stackEviction } from './eviction.ts';
export { type CloneIo, cloneAdmissionJob, drillCheckJob } from './jobs.ts';
export { cloneLoop } from './loop.ts';
export {
  type CloneData,
  findRehearsal,
  needsUnprotectedData,
  planExec,
  planRehearsal,
  servicesForExec,
} from './plans.ts';
export {
  type CloneRequest,
  cloneCreation,
  cloneEnd,
  cloneRenewal,
  isActive as isCloneActive,
  newCloneNames,
} from './records.ts';
export { dataVolumesOf } from './seal.ts';
export { hasDataOf, nameInRelease, releaseAt, runningRelease } from './selection.ts';
