/** Runs a service's backup command in one of its containers. */
import { randomUUID } from 'node:crypto';
import { type Log, messageOf } from '../../base/index.ts';
import { type ContainerId, commandFailure } from '../../model/index.ts';
import { failed, refused } from '../errors.ts';
import { resultOf } from '../streams.ts';
import type { HostEngines } from './directories.ts';

const MAX_STDERR_CHARACTERS = 400;
const STOP_TIMEOUT_MS = 30_000;

/** The arguments are the command and the marker. An exec leads its own process group, which the first line of errors names. */
const RUN_SCRIPT = 'echo "group $$" >&2; /bin/sh -c "$1" && printf %s "$2"';
const GROUP_LINE = /^group (\d{1,10})\n/;
/** The first signal lets a script release its locks. */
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
): AsyncGenerator<Uint8Array, void> {
  const container = await engines.engine.inspectContainer(containerId, signal);
  if (!container?.State.Running) throw refused("the task's container is not running");
  const marker = Buffer.from(randomUUID());
  const frames = engines.volumes.exec(container.Id, ['/bin/sh', '-c', RUN_SCRIPT, 'sh', command, `${marker}`], signal);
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
  // A stream whose reader is gone never reaches `finally`.
  signal.addEventListener('abort', stop);
  try {
    for (let next = await frames.next(); ; next = await frames.next()) {
      if (next.done) {
        group = undefined;
        if (next.value === 0) break;
        // Notifications recognize this wording, in order to leave out the output.
        throw failed(commandFailure('backup', [String(next.value)], stderr.trim()));
      }
      if (next.value.stream === 'stderr') {
        let text = Buffer.from(next.value.bytes).toString();
        if (!hasReadGroup) {
          hasReadGroup = true;
          group = GROUP_LINE.exec(text)?.[1];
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
 * Ends an abandoned command in the background. Otherwise, each retry of a dump that hangs would leave another one, with its locks and
 * connections. No engine kills the children of an exec, so a second exec does that, with only the container's own privileges.
 */
function stopGroup({ volumes }: HostEngines, id: ContainerId, group: string, log: Pick<Log, 'warn'>): void {
  const command = ['/bin/sh', '-c', STOP_SCRIPT, 'sh', group];
  resultOf(volumes.exec(id, command, AbortSignal.timeout(STOP_TIMEOUT_MS))).catch((error: unknown) =>
    log.warn({ container: id, error: messageOf(error) }, 'failed to stop an abandoned backup command'),
  );
}
