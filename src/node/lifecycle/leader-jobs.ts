import type { Clock } from '../../base/index.ts';
import { certificateJobs, type ImageResolver, imageJobs, type LeaderJob } from '../../manager/index.ts';
import { certificateIssuer } from '../certificates/issuer.ts';

/**
 * Creates the leader's jobs with their real I/O. The simulator creates the same jobs with simulated I/O. See
 * docs/checklists/new-leader-job.md.
 */
export function createLeaderJobs(wall: Pick<Clock, 'now'>, images: ImageResolver): readonly LeaderJob[] {
  return [...certificateJobs(certificateIssuer(wall)), ...imageJobs(images)];
}
