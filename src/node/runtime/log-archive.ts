import { join } from 'node:path';
import { AccessLogs, LogArchive } from '../../engine/task-logs/index.ts';
import { nanosToMs, parseDuration } from '../../model/index.ts';
import type { EngineContext } from '../context.ts';

/** Access logs get this share of `logRetentionBytes` in addition, so that requests cannot displace the logs of tasks. */
const ACCESS_LOG_SHARE = 0.25;

/** Opens the archive with the logs of this node's removed tasks. */
export function openLogArchive({ configuration, clock, log }: EngineContext): LogArchive {
  return new LogArchive({
    directory: join(configuration.stateDirectory, 'task-logs'),
    maxBytes: configuration.logRetentionBytes,
    maxAgeMs: nanosToMs(parseDuration(configuration.logRetentionAge) ?? 0),
    clock,
    log,
  });
}

/** Opens the logs of the requests that this node's proxy has served. */
export function openAccessLogs({ configuration, clock, log }: EngineContext): AccessLogs {
  return new AccessLogs({
    directory: join(configuration.stateDirectory, 'access-logs'),
    maxBytes: configuration.logRetentionBytes * ACCESS_LOG_SHARE,
    maxAgeMs: nanosToMs(parseDuration(configuration.logRetentionAge) ?? 0),
    clock,
    log,
  });
}
