/** Decides when and what a continuous backup saves. The I/O is in `src/volumes/chains`. */
export { type ChainExpiry, type ChainIo, chainJobs, type IntervalResult } from './jobs.ts';
export {
  advanceTip,
  type ChainPlan,
  chainMembersOf,
  chooseParents,
  continuousWriters,
  findChain,
  findTip,
  HOUR_MS,
  intervalOfChain,
  isThrottled,
  type LinkParent,
  mayExpireLinks,
  needsRenewal,
  planChain,
  renewTip,
  type StoredLink,
} from './plan.ts';
