import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { readIfThere } from '../../../os/index.ts';
import type { ContainerTop } from '../../port/local.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import type { Container } from './container.ts';

const DEFAULT_ARGUMENTS = '-ef';

/**
 * The processes of a running container as the machine's ps shows them with these arguments; process ids are the machine's. Refuses
 * with ps's own words what ps does not take.
 */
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
  const chosen = await context.launcher.run('ps', [...args, `-q${pids.join(',')}`]);
  // Not all arguments go with a choice of processes: then all are listed, and chosen here.
  const { code, stdout, stderr } = chosen.code === 0 ? chosen : await context.launcher.run('ps', args);
  const [why = ''] = stderr.split('\n');
  if (code !== 0) throw embeddedError('container-top-failed', { why: `ps: ${why || `status ${code}`}` });
  const top = parseProcesses(stdout, new Set(pids));
  context.events.emit(container.record, 'top');
  return top;
}

/** A column named PID must be the process id: processes are told apart by it. */
function checkArguments(psArguments: string): void {
  for (const [, key = '', title = ''] of psArguments.matchAll(/\s+(\S*)=\s*(PID\S*)/g))
    if (key !== 'pid')
      throw embeddedError('container-top-failed', { why: `specifying "${key}=${title}" is not allowed` });
}

/** Reads the table that ps prints; of its lines those of the given processes, with the threads that may follow each. */
export function parseProcesses(output: string, pids: ReadonlySet<number>): ContainerTop {
  const [head = '', ...lines] = output.split('\n');
  const Titles = fieldsOf(head);
  const column = Titles.indexOf('PID');
  if (column < 0) throw embeddedError('container-top-failed', { why: "Couldn't find PID field in ps output" });
  const Processes: string[][] = [];
  let isOurs = false;
  for (const line of lines) {
    const fields = fieldsOf(line);
    const pid = fields[column];
    if (pid === undefined) continue;
    // A thread in some formats has no process id of its own and follows its process.
    if (pid !== '-') isOurs = pids.has(Number(pid));
    // The last column may hold spaces.
    const last = Titles.length - 1;
    if (isOurs) Processes.push([...fields.slice(0, last), fields.slice(last).join(' ')]);
  }
  return { Titles, Processes };
}

/** Columns stand apart by blanks; other white space may be part of a command. */
function fieldsOf(line: string): string[] {
  return line.split(/[ \t]+/).filter((field) => field !== '');
}

/** One of these hierarchies holds all of a container's processes; with version 2 there is one for everything. */
const controllers = ['pids', 'memory', 'cpu'];

/** The machine's process ids of a container's processes, also of those in groups that it has made within its own. */
async function containerPids(context: EngineContext, id: string): Promise<number[]> {
  const [directory] = controllers.flatMap((controller) => context.cgroups.directory(id, controller) ?? []);
  return directory === undefined ? [] : await pidsBelow(directory);
}

async function pidsBelow(directory: string): Promise<number[]> {
  const text = (await readIfThere(join(directory, 'cgroup.procs'))) ?? '';
  const own = text
    .split('\n')
    .filter((line) => line !== '')
    .map(Number);
  const below = await Promise.all((await groupsIn(directory)).map(pidsBelow));
  return [...own, ...below.flat()];
}

async function groupsIn(directory: string): Promise<string[]> {
  try {
    const entries = await readdir(directory, { withFileTypes: true });
    return entries.filter((entry) => entry.isDirectory()).map(({ name }) => join(directory, name));
  } catch (cause) {
    // The group has gone with its last process.
    if (cause instanceof Error && 'code' in cause && (cause.code === 'ENOENT' || cause.code === 'ENODEV')) return [];
    throw cause;
  }
}
