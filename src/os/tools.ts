import { osError } from './errors.ts';
import { ExecError, type ExecOptions, type ExecResult, exec } from './exec.ts';

/** runc and ip normally finish within milliseconds. This leaves enough time on a heavily loaded host. */
export const TOOL_TIMEOUT_MS = 30_000;

/** The complete environment of system tools, so that the daemon's environment never reaches a container. */
export const TOOL_ENVIRONMENT = {
  PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
  LC_ALL: 'C',
  // Monitors write log timestamps in their local time zone.
  TZ: 'UTC',
} as const;

/**
 * Runs a system tool with `TOOL_ENVIRONMENT` and a default timeout.
 *
 * @throws `engine-tool-failed` if the tool cannot be started or times out.
 */
export async function runCommand(
  file: string,
  args: readonly string[],
  options: ExecOptions = {},
): Promise<ExecResult> {
  try {
    return await exec(file, args, { env: TOOL_ENVIRONMENT, timeoutMs: TOOL_TIMEOUT_MS, ...options });
  } catch (cause) {
    if (!(cause instanceof ExecError)) throw cause;
    throw osError('engine-tool-failed', { tool: file, reason: cause.reason, cause });
  }
}
