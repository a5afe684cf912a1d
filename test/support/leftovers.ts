import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';
import { until } from './command.ts';

/** What the kernel still knows of something that was to be gone. */
export interface Traces {
  readonly mounts: readonly string[];
  readonly cgroups: readonly string[];
  readonly namespaces: readonly string[];
  /** `PID COMMAND`. */
  readonly processes: readonly string[];
}

/** Everything on this machine that names one of `marks`: a directory, a container, a task. */
export function traces(marks: readonly string[]): Traces {
  const isOurs = (text: string) => marks.some((mark) => text.includes(mark));
  return {
    mounts: readFileSync('/proc/self/mountinfo', 'utf8').split('\n').filter(isOurs),
    cgroups: cgroupsBelow('/sys/fs/cgroup', isOurs),
    namespaces: (ifThere(() => readdirSync('/run/netns')) ?? []).filter(isOurs),
    processes: processes(isOurs),
  };
}

/** Throws with what is left of `marks` once their processes, which may be ending, have had time to go. */
export async function untilNoTrace(marks: readonly string[]): Promise<void> {
  let left = traces(marks);
  try {
    await until('processes have gone', async () => {
      left = traces(marks);
      return left.processes.length === 0;
    });
  } catch (cause) {
    throw new Error(`something is left: ${JSON.stringify(left)}`, { cause });
  }
  if (Object.values(left).some((kind) => kind.length > 0))
    throw new Error(`something is left: ${JSON.stringify(left)}`);
}

/** The topmost that fit: what is below them goes with them. */
function cgroupsBelow(directory: string, isOurs: (path: string) => boolean): string[] {
  const entries = ifThere(() => readdirSync(directory, { withFileTypes: true })) ?? [];
  return entries
    .filter((entry) => entry.isDirectory())
    .flatMap(({ name }) => {
      const path = join(directory, name);
      return isOurs(name) ? [path] : cgroupsBelow(path, isOurs);
    });
}

function processes(isOurs: (text: string) => boolean): string[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name) && Number(name) !== process.pid)
    .flatMap((pid) => {
      const read = (name: string) => ifThere(() => readFileSync(join('/proc', pid, name), 'utf8')) ?? '';
      // A zombie is gone; whoever has to reap it may take its time.
      if (/^State:\s+Z/m.test(read('status'))) return [];
      const command = read('cmdline').replaceAll('\0', ' ').trim();
      const root = ifThere(() => readlinkSync(join('/proc', pid, 'root'))) ?? '';
      return [command, read('cgroup'), root].some(isOurs) ? [`${pid} ${command}`] : [];
    });
}

/** Not there any more, or none of ours: the links of strangers may be closed to us, whoever we are. */
const passedOver = ['ENOENT', 'ESRCH', 'EACCES'];

/** What is read of a process, a control group or a directory that may go at any moment; nothing when it has. */
export function ifThere<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof Error && 'code' in error && passedOver.includes(String(error.code))) return undefined;
    throw error;
  }
}
