import type { Clock } from '../../base/index.ts';
import {
  autoscaleJob,
  certificateJobs,
  credentialRefreshJob,
  failureLogJob,
  type ImageResolver,
  imageJobs,
  type LeaderJob,
  type LogTailReader,
  type UsageReader,
} from '../../control/index.ts';
import { runCredentialHelper } from '../../distribution/index.ts';
import type { ContainerLogBatch, ContainerLogOptions } from '../../engine/index.ts';
import { certificateIssuer } from '../../ingress/index.ts';
import { registryCredentialsOf, type Task } from '../../model/index.ts';

/** Only this much of each log record is decoded, because the node that sends it is not trusted. */
const MAX_RECORD_BYTES = 2_048;

export type TaskLogs = (
  task: Task,
  options: ContainerLogOptions,
  signal: AbortSignal,
) => AsyncIterable<ContainerLogBatch>;

/**
 * Creates the leader's jobs with their real I/O. The simulator creates the same jobs with simulated I/O. See
 * docs/checklists/new-leader-job.md.
 */
export function createLeaderJobs(
  wall: Pick<Clock, 'now'>,
  logs: TaskLogs,
  images: ImageResolver,
  usage: UsageReader,
): readonly LeaderJob[] {
  const refreshCredentials = credentialRefreshJob(async (helper, registry, signal) =>
    registryCredentialsOf(registry, await runCredentialHelper(helper, registry, signal)),
  );
  const readFailureLogs = failureLogJob(tailReader(logs));
  return [
    ...certificateJobs(certificateIssuer(wall)),
    ...imageJobs(images),
    refreshCredentials,
    readFailureLogs,
    autoscaleJob(usage),
  ];
}

/** Returns a function that reads the last lines of a task's log. */
export function tailReader(logs: TaskLogs): LogTailReader {
  return async (task, tail, signal) => {
    let lines: string[] = [];
    for await (const batch of logs(task, { stdout: true, stderr: true, follow: false, tail }, signal)) {
      const texts = batch.slice(-tail).map(({ bytes }) => Buffer.from(bytes.subarray(0, MAX_RECORD_BYTES)).toString());
      lines = [...lines, ...texts].slice(-tail);
    }
    return lines;
  };
}
