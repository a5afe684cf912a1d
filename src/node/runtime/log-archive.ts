import { join } from 'node:path';
import { LogArchive } from '../../engine/task-logs/index.ts';
import { nanosToMs, parseDuration } from '../../model/index.ts';
import type { EngineContext } from '../context.ts';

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
