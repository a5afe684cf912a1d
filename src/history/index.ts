/**
 * What the nodes remember outside Raft: the cluster's failures, deployments and node changes, the audit log,
 * and past usage (`usage/`).
 */

export { MAX_AGE_MS } from './archive.ts';
export { AuditLog, newest } from './audit-log.ts';
export { History, type HistoryHealth } from './history.ts';
export { excerptMethod, fetchExcerpt, type IndexRange } from './peers.ts';
export { type Group, groupOfKind, groups, parseShareKey, type Share } from './shares.ts';
export { lastIndexOf, mergeRecords, mostRecent } from './timeline.ts';
export { NODE_SERIES, UsageArchive } from './usage/archive.ts';
export { diskSeries, GROWTH_WINDOW_MS, predictFullDisk, volumeSeries } from './usage/growth.ts';
export { type TaskIdentity, UsageHistory } from './usage/history.ts';
export {
  describeResponseTimes,
  describeTraffic,
  histogramSeries,
  isTrafficSeries,
  TrafficRates,
  type TrafficReading,
  trafficSeries,
} from './usage/traffic.ts';
