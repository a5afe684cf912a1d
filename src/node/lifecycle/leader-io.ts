import type { Clock } from '../../base/index.ts';
import type { ExamineNode, ImageResolver, LeaderIo, LogTailReader, UsageReader } from '../../control/index.ts';
import { runCredentialHelper } from '../../distribution/index.ts';
import type { ContainerLogBatch, ContainerLogOptions } from '../../engine/index.ts';
import { certificateIssuer, type PublishChallenge } from '../../ingress/index.ts';
import { registryCredentialsOf, type Task } from '../../model/index.ts';

/** Only this much of each log record is decoded, because the node that sends it is not trusted. */
const MAX_RECORD_BYTES = 2_048;

export type TaskLogs = (
  task: Task,
  options: ContainerLogOptions,
  signal: AbortSignal,
) => AsyncIterable<ContainerLogBatch>;

/** Creates the I/O that every manager has for the leader's jobs. */
export function createLeaderIo(
  wall: Pick<Clock, 'now'>,
  logs: TaskLogs,
  images: ImageResolver,
  usage: UsageReader,
  examineNode: ExamineNode,
  publishChallenge: PublishChallenge,
  runDirectory: string,
): Omit<LeaderIo, 'waitForNetworks'> {
  return {
    certificates: certificateIssuer(wall, runDirectory, publishChallenge),
    images,
    runCredentialHelper: async (helper, registry, signal) =>
      registryCredentialsOf(registry, await runCredentialHelper(helper, registry, signal)),
    readLogTail: tailReader(logs),
    readUsage: usage,
    examineNode,
  };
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
