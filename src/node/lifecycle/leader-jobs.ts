import type { LeaderJob } from '../../manager/index.ts';

/**
 * Creates the leader's jobs with their real I/O. The simulator creates the same jobs with simulated I/O. See
 * docs/checklists/new-leader-job.md.
 */
export function createLeaderJobs(): readonly LeaderJob[] {
  return [];
}
