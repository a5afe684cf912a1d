import type { Clock } from '../../base/index.ts';
import {
  certificateJobs,
  credentialRefreshJob,
  type ImageResolver,
  imageJobs,
  type LeaderJob,
} from '../../manager/index.ts';
import { registryCredentialsOf } from '../../model/index.ts';
import { certificateIssuer } from '../certificates/issuer.ts';
import { runCredentialHelper } from '../images/credential-helper.ts';

/**
 * Creates the leader's jobs with their real I/O. The simulator creates the same jobs with simulated I/O. See
 * docs/checklists/new-leader-job.md.
 */
export function createLeaderJobs(wall: Pick<Clock, 'now'>, images: ImageResolver): readonly LeaderJob[] {
  const refreshCredentials = credentialRefreshJob(async (helper, registry, signal) =>
    registryCredentialsOf(registry, await runCredentialHelper(helper, registry, signal)),
  );
  return [...certificateJobs(certificateIssuer(wall)), ...imageJobs(images), refreshCredentials];
}
