/** Runs a service's backup command or its restore command in one of its containers. */
import { randomUUID } from 'node:crypto';
import { type Log, messageOf } from '../../base/index.ts';
import type { OutputFrame } from '../../engine/index.ts';
import { type ContainerId, commandFailure, type DatabaseFunction } from '../../model/index.ts';
import { readScript } from '../../os/index.ts';
import { failed, refused } from '../errors.ts';
import { resultOf } from '../streams.ts';
import type { LoadRequest } from '../transport/operations.ts';
import { type HostEngines, requireDirectory } from './directories.ts';
import { requireSpace, type SpaceLimits, watchSpace } from './space.ts';
import { syncFileSystem } from './staging.ts';

const MAX_STDERR_CHARACTERS = 400;
const STOP_TIMEOUT_MS = 30_000;

const DATABASE_SCRIPTS = { ruche_postgresql: 'postgresql.sh', ruche_mysql: 'mysql.sh' } as const satisfies Record<
  DatabaseFunction,
  string
>;

/** Returns the arguments of an exec. The command of a recognized database gets the function that it calls. */
function wrapped(mode: 'dump' | 'load', command: string, ...rest: string[]): string[] {
  const [name, script] = Object.entries(DATABASE_SCRIPTS).find(([each]) => command.startsWith(`${each} `)) ?? [];
  const text = script === undefined ? command : `${name}() {\n${readScript(script)}}\n${command}`;
  return ['/bin/sh', '-c', readScript('backup-command.sh'), 'sh', mode, text, ...rest];
}

/** Matches the first line that the wrapper script writes to stderr. It has the ID of the command's process group. */
const GROUP_LINE = /^group (\d{1,10})\n/;
/** Stops a process group. It sends SIGTERM before SIGKILL, so that a script can release its locks. */
const STOP_SCRIPT = 'kill -TERM "-$1" || exit 0; sleep 5; kill -KILL "-$1"';

/**
 * Yields the output of a command, and throws at the end unless there was output and the exit code is 0.
 *
 * A Docker Engine drops the end of the output if its reader is slow when the process exits, and still reports success. The shell
 * therefore appends a marker after a successful command, and the output counts only if it ends with that marker.
 */
export async function* dump(
  engines: HostEngines,
  { containerId, command }: { readonly containerId: string; readonly command: string },
  log: Pick<Log, 'warn'>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, undefined> {
  const container = await requireRunning(engines, containerId, signal);
  const marker = Buffer.from(randomUUID());
  const frames = engines.volumes.exec(container.Id, { Cmd: wrapped('dump', command, `${marker}`) }, signal);
  let tail = Buffer.alloc(0);
  let stderr = '';
  let isEmpty = true;
  /** The process group of the command, until it has exited or has been stopped. */
  let group: string | undefined;
  let hasReadGroup = false;
  const stop = () => {
    if (group !== undefined) stopGroup(engines, container.Id, group, log);
    group = undefined;
  };
  // Also stop the command on an abort. A generator whose reader is gone never reaches `finally`.
  signal.addEventListener('abort', stop);
  try {
    for (let next = await frames.next(); ; next = await frames.next()) {
      if (next.done) {
        group = undefined;
        if (next.value === 0) break;
        // The command's output can contain data or passwords. `commandFailure` formats the error in a way that lets
        // alerts to other systems omit that output.
        throw failed(commandFailure('backup', [String(next.value)], stderr.trim()));
      }
      if (next.value.stream === 'stderr') {
        let text = Buffer.from(next.value.bytes).toString();
        if (!hasReadGroup) {
          hasReadGroup = true;
          [, group] = GROUP_LINE.exec(text) ?? [];
          text = text.replace(GROUP_LINE, '');
        }
        stderr = (stderr + text).slice(-MAX_STDERR_CHARACTERS);
        continue;
      }
      const bytes = Buffer.concat([tail, next.value.bytes]);
      tail = bytes.subarray(-marker.length);
      if (bytes.length <= marker.length) continue;
      isEmpty = false;
      yield bytes.subarray(0, -marker.length);
    }
  } finally {
    signal.removeEventListener('abort', stop);
    stop();
    await frames.return(0);
  }
  if (!tail.equals(marker)) throw failed('the output of the backup command is incomplete');
  if (isEmpty) throw failed('the backup command has written nothing to its standard output');
}

/**
 * Passes a dump to a command, and syncs the volumes. It throws unless the command has read all of it and exited with 0. After a failure, the
 * command may run until its task is stopped.
 */
export async function load(
  engines: HostEngines,
  limits: SpaceLimits,
  request: Omit<LoadRequest, 'operationId'>,
  input: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): Promise<void> {
  await syncFileSystem(await loadUnflushed(engines, limits, request, input, signal), signal);
}

/** Like `load`, but the caller must sync the file system of the returned directory. */
export async function loadUnflushed(
  engines: HostEngines,
  limits: SpaceLimits,
  { containerId, command, volumes, sizeBytes }: Omit<LoadRequest, 'operationId'>,
  input: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): Promise<string> {
  const container = await requireRunning(engines, containerId, signal);
  // One directory is enough to watch the free space, because the swap has checked that all volumes are on one file
  // system.
  const [directory] = await Array.fromAsync(volumes, (volume) => requireDirectory(engines, volume, signal));
  if (directory === undefined) throw refused('a dump needs a volume');
  if (sizeBytes !== undefined) await requireSpace(limits, directory, sizeBytes);
  const inputFailed = new AbortController();
  using space = watchSpace(limits, directory, AbortSignal.any([signal, inputFailed.signal]));
  let hasInputEnded = false;
  async function* guardedInput() {
    try {
      yield* input;
      hasInputEnded = true;
    } catch (error) {
      inputFailed.abort(error);
      throw error;
    }
  }
  const frames = engines.volumes.exec(container.Id, { Cmd: wrapped('load', command) }, space.signal, guardedInput());
  // If the command was aborted for lack of space, report that instead of the engine's error, which is only its effect.
  const { code, stderr } = await awaitExit(frames).finally(() => space.signal.throwIfAborted());
  if (code !== 0) {
    // A small disk can fill up between two checks, and the command then fails first.
    await requireSpace(limits, directory);
    throw failed(commandFailure('restore', [String(code)], stderr.trim()));
  }
  if (!hasInputEnded) throw failed('the restore command has ended before the end of the dump');
  return directory;
}

/**
 * Throws unless the container with exactly this ID is running. An engine also looks up names and prefixes, which could
 * select another container once that of the task is gone.
 */
export async function requireRunning({ engine }: HostEngines, id: string, signal: AbortSignal) {
  const container = await engine.inspectContainer(id, signal);
  if (container?.Id !== id || !container.State.Running) throw refused("the task's container is not running");
  return container;
}

async function awaitExit(frames: AsyncGenerator<OutputFrame, number>): Promise<{ code: number; stderr: string }> {
  let stderr = '';
  for (let next = await frames.next(); ; next = await frames.next()) {
    if (next.done) return { code: next.value, stderr };
    stderr = (stderr + Buffer.from(next.value.bytes).toString()).slice(-MAX_STDERR_CHARACTERS);
  }
}

/**
 * Kills an abandoned command in the background. Otherwise, each retry of a dump that hangs would leave another process,
 * with its locks and connections. No engine kills the children of an exec, so a second exec does that, with only the
 * container's own privileges.
 */
function stopGroup({ volumes }: HostEngines, id: ContainerId, group: string, log: Pick<Log, 'warn'>): void {
  const command = { Cmd: ['/bin/sh', '-c', STOP_SCRIPT, 'sh', group] };
  resultOf(volumes.exec(id, command, AbortSignal.timeout(STOP_TIMEOUT_MS))).catch((error: unknown) =>
    log.warn({ container: id, error: messageOf(error) }, 'failed to stop an abandoned backup command'),
  );
}
