import { join } from 'node:path';
import { AccessLogs, LogArchive } from '../../engine/task-logs/index.ts';
import { nanosToMs, parseDuration } from '../../model/index.ts';
import { measureDisk } from '../../os/index.ts';
import { type EngineContext, type NodeConfig, SHARE_OF_DISK } from '../context.ts';

/** Access logs get this share of `logRetentionBytes` in addition, so that requests cannot displace the logs of tasks. */
const ACCESS_LOG_SHARE = 0.25;
/** The default limit is this share of the state directory's file system, up to `MAX_DEFAULT_BYTES`. A search reads all logs. */
const DISK_SHARE = 0.05;
const MAX_DEFAULT_BYTES = 1024 ** 3;

/** Opens the archive with the logs of this node's removed tasks. */
export async function openLogArchive({ configuration, clock, log }: EngineContext): Promise<LogArchive> {
  return new LogArchive({
    directory: join(configuration.stateDirectory, 'task-logs'),
    maxBytes: await retentionBytes(configuration),
    maxAgeMs: nanosToMs(parseDuration(configuration.logRetentionAge) ?? 0),
    clock,
    log,
  });
}

/** Opens the logs of the requests that this node's proxy has served. */
export async function openAccessLogs({ configuration, clock, log }: EngineContext): Promise<AccessLogs> {
  return new AccessLogs({
    directory: join(configuration.stateDirectory, 'access-logs'),
    maxBytes: (await retentionBytes(configuration)) * ACCESS_LOG_SHARE,
    maxAgeMs: nanosToMs(parseDuration(configuration.logRetentionAge) ?? 0),
    clock,
    log,
  });
}

async function retentionBytes({ logRetentionBytes, stateDirectory }: NodeConfig): Promise<number> {
  if (logRetentionBytes !== SHARE_OF_DISK) return logRetentionBytes;
  const { totalBytes } = await measureDisk(stateDirectory);
  return Math.min(MAX_DEFAULT_BYTES, Math.floor(totalBytes * DISK_SHARE));
}
