import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { readIfExists } from '../../../os/index.ts';
import { systemErrorCode } from '../../errors.ts';
import type { ContainerTop } from '../../interface/local.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import type { Container } from './container.ts';

const DEFAULT_ARGUMENTS = '-ef';

/** Lists a running container's processes with their host PIDs, by running the host's ps with the given arguments. */
export async function containerTop(
  context: EngineContext,
  container: Container,
  psArguments: string,
): Promise<ContainerTop> {
  const { id } = container.record;
  if (!container.isRunning) throw embeddedError('container-not-running', { id });
  checkArguments(psArguments);
  const pids = await containerPids(context, id);
  const args = (psArguments || DEFAULT_ARGUMENTS).split(' ').filter((arg) => arg !== '');
  const filtered = await context.launcher.run('ps', [...args, `-q${pids.join(',')}`]);
  // Some arguments cannot be combined with `-q`. In that case, list all processes and filter them here.
  const { code, stdout, stderr } = filtered.code === 0 ? filtered : await context.launcher.run('ps', args);
  const [reason = ''] = stderr.split('\n');
  if (code !== 0) throw embeddedError('container-top-failed', { reason: `ps: ${reason || `status ${code}`}` });
  const top = parseProcesses(stdout, new Set(pids));
  context.events.emit(container.record, 'top');
  return top;
}

/** A column titled PID must contain the process ID, because rows are filtered by it. */
function checkArguments(psArguments: string): void {
  for (const [, key = '', title = ''] of psArguments.matchAll(/\s(\S*)=\s*(PID\S*)/g))
    if (key !== 'pid')
      throw embeddedError('container-top-failed', { reason: `specifying "${key}=${title}" is not allowed` });
}

/** Parses the output of ps and keeps the rows of the given processes and their threads. */
export function parseProcesses(output: string, pids: ReadonlySet<number>): ContainerTop {
  const [header = '', ...lines] = output.split('\n');
  const Titles = splitFields(header);
  const column = Titles.indexOf('PID');
  if (column < 0) throw embeddedError('container-top-failed', { reason: "Couldn't find PID field in ps output" });
  const Processes: string[][] = [];
  let isInContainer = false;
  for (const line of lines) {
    const fields = splitFields(line);
    const pid = fields[column];
    if (pid === undefined) continue;
    // In some formats, a thread has no PID of its own and follows its process.
    if (pid !== '-') isInContainer = pids.has(Number(pid));
    // The last column may contain spaces.
    const last = Titles.length - 1;
    if (isInContainer) Processes.push([...fields.slice(0, last), fields.slice(last).join(' ')]);
  }
  return { Titles, Processes };
}

/** Columns are separated by spaces and tabs. Other whitespace may be part of a command. */
function splitFields(line: string): string[] {
  return line.split(/[ \t]+/).filter((field) => field !== '');
}

/** Any of these cgroup v1 hierarchies lists all of a container's processes. cgroup v2 has a single hierarchy. */
const controllers = ['pids', 'memory', 'cpu'];

/** Returns the host PIDs of a container's processes, including those in nested cgroups. */
async function containerPids(context: EngineContext, id: string): Promise<number[]> {
  const [directory] = controllers.flatMap((controller) => context.cgroups.directory(id, controller) ?? []);
  return directory === undefined ? [] : await listPidsRecursively(directory);
}

async function listPidsRecursively(directory: string): Promise<number[]> {
  const text = (await readIfExists(join(directory, 'cgroup.procs'))) ?? '';
  const direct = text
    .split('\n')
    .filter((line) => line !== '')
    .map(Number);
  const nested = await Promise.all((await childCgroups(directory)).map(listPidsRecursively));
  return [...direct, ...nested.flat()];
}

async function childCgroups(directory: string): Promise<string[]> {
  try {
    const entries = await readdir(directory, { withFileTypes: true });
    return entries.filter((entry) => entry.isDirectory()).map(({ name }) => join(directory, name));
  } catch (cause) {
    // The cgroup was removed when its last process exited.
    if (systemErrorCode(cause) === 'ENOENT' || systemErrorCode(cause) === 'ENODEV') return [];
    throw cause;
  }
}
