import { getSystemErrorMessage } from 'node:util';
import { RucheError } from '../../../../base/index.ts';
import { describeExit, osError, reportProgress, spawn, TOOL_ENVIRONMENT, waitForExit } from '../../../../os/index.ts';
import { systemErrorCode } from '../../../errors.ts';
import { embeddedError } from '../../errors.ts';
import { descriptorPath, displayName } from '../../rootfs/descriptors.ts';
import type { Entry } from './file-tree.ts';

const MAX_MESSAGE_BYTES = 500;

/** Returns the path by which a tool refers to the file at `index` in its `files`. */
export function toolPath(index: number): string {
  return descriptorPath(3 + index);
}

/**
 * Runs one of the host's tools, and yields its output. The tool receives `files` as descriptors, so `args`
 * never needs a name from a container.
 */
export async function* runTool(tool: string, args: readonly string[], files: readonly Entry[]): AsyncGenerator<Buffer> {
  // Ignoring a stream would require /dev/null, which a jail lacks.
  const child = spawn(tool, args, {
    env: TOOL_ENVIRONMENT,
    stdio: ['pipe', 'pipe', 'pipe', ...files.map(({ fd }) => fd)],
  });
  const exited = waitForExit(child, MAX_MESSAGE_BYTES);
  // A failure is thrown after the output.
  exited.catch(() => undefined);
  child.stdin?.end();
  for await (const chunk of child.stdout ?? []) {
    reportProgress();
    yield chunk;
  }
  const status = await exited;
  if (status.code === 0) return;
  const pathOf = (fd: string): string => displayName(files[Number(fd) - 3]?.path ?? '');
  const reason = describeExit(status).replaceAll(/\/proc\/self\/fd\/(\d+)/g, (_match, fd: string) => pathOf(fd));
  throw osError('engine-tool-failed', { tool, reason });
}

/** Converts a system error to one that names the file as the container knows it. Returns other errors unchanged. */
export function fileError(cause: unknown, path: string): unknown {
  if (cause instanceof RucheError || !(cause instanceof Error && 'errno' in cause)) return cause;
  const code = systemErrorCode(cause);
  if (code === 'EROFS') return embeddedError('container-path-read-only', { what: 'the file system', cause });
  if (code === 'ENOSPC' || code === 'EDQUOT') return embeddedError('container-disk-full', { cause });
  const reason = getSystemErrorMessage(Number(cause.errno));
  return embeddedError('container-file-failed', { path: displayName(path), reason, cause });
}
