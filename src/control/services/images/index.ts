/** The leader jobs that pin image tags, watch them and prefetch images. `../writes/service-image.ts` decides when a tag is resolved. */
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { imageListingJob } from './listing-job.ts';
import { imageRecheckJob } from './recheck-job.ts';
import { imageResolutionJob } from './resolution-job.ts';
import type { ImageResolver } from './resolver.ts';
import { imageWatchJob } from './watch-job.ts';

export { imagePrefetchJob, upcomingTemplates } from './prefetch-job.ts';
export { describeFailure as describeResolutionFailure, type ImageQuery, type ImageResolver } from './resolver.ts';

export function imageJobs(resolver: Pick<ImageResolver, 'resolve'>): readonly LeaderJob[] {
  return [imageResolutionJob(resolver), imageWatchJob(resolver), imageRecheckJob(resolver), imageListingJob(resolver)];
}
export {
  type FetchForTask,
  type FetchObstacle,
  type FetchRequest,
  preparationJob,
  templatesToPrepare,
} from './preparation-job.ts';
