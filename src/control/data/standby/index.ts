/**
 * Decides which volumes have a copy on another node, where, and when it is updated. The I/O is in `src/volumes/standby`, and the design
 * is in docs/design/standby.md.
 */
export {
  type FailoverGroup,
  failoverGroupsOn,
  findFailoverGroup,
  findStandbyGroup,
  mainWriterOf,
  nameOfGroup,
  planSync,
  type StandbyGroup,
  type SyncPlan,
  standbyGroupsOn,
  standbyNodeOf,
  templatesOfStandby,
} from './group.ts';
export { type ComparisonPlan, type StandbyIo, standbyComparisonJob, standbyImageJob, standbySyncJob } from './jobs.ts';
export { declinesFailover, hasManagersForLeases, leaseLoop } from './lease-loop.ts';
export { currentStandbyObstacle, describeMisfit, standbyLoop } from './loop.ts';
export { type Outage, outageOf, poolHealthOf } from './outage.ts';
export { standbyReleaseJob } from './release-job.ts';
export { type StandbyReport, standbyReport } from './report.ts';
export { planRetirement, type Retirement, retirementJob } from './retirement.ts';
