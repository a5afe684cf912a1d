import { messageOf } from '../../../base/index.ts';
import { findExecutable, readIfExists, runCommand, TOOL_ENVIRONMENT } from '../../../os/index.ts';
import type { EngineLogger } from '../../logger.ts';
import { embeddedError } from '../errors.ts';
import { crunObstacle, parseCrunVersion, type RuntimeName } from './differences.ts';

/** The setting `taskRuntime`. */
export type RuntimeSetting = 'auto' | RuntimeName;

export interface FoundCrun {
  /** Set even if new containers do not use crun, because running ones may. */
  readonly path: string;
  /** Set only if new containers use crun. */
  readonly versionInUse: string | undefined;
}

/**
 * Finds the distribution's crun, and decides whether new containers use it.
 *
 * @throws {RucheError} `engine-crun-unusable` if the setting requires crun, and it cannot be used.
 */
export async function findCrun(
  setting: RuntimeSetting,
  userNamespaceObstacle: string | undefined,
  log: EngineLogger,
): Promise<FoundCrun> {
  const installed = findExecutable(TOOL_ENVIRONMENT.PATH.split(':').map((directory) => `${directory}/crun`));
  const path = installed ?? 'crun';
  if (setting === 'runc') return { path, versionInUse: undefined };
  const versionOutput = installed && (await readVersion(installed, log));
  const hybridControllers = (await readIfExists('/sys/fs/cgroup/unified/cgroup.controllers')) ?? '';
  const reason = crunObstacle({ versionOutput, hybridControllers, userNamespaceObstacle });
  if (reason === undefined) return { path, versionInUse: parseCrunVersion(versionOutput ?? '') };
  if (setting === 'crun') throw embeddedError('engine-crun-unusable', { reason });
  if (installed !== undefined) log.info({ path, reason }, 'not using crun');
  return { path, versionInUse: undefined };
}

/** A broken crun must not keep a node from using runc. */
async function readVersion(path: string, log: EngineLogger): Promise<string> {
  try {
    return (await runCommand(path, ['--version'])).stdout;
  } catch (cause) {
    log.warn({ path, reason: messageOf(cause) }, 'failed to run crun');
    return '';
  }
}
