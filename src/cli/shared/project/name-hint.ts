/** A clone in a directory with another name belongs to another stack, which has none of the data. These hints say so. */
import type { Command } from 'commander';
import { type DaemonAddress, fetchApi, withoutFailover } from '../../../client/index.ts';
import type { Stack } from '../../../compose/index.ts';
import { dataMounts, parsePreviewStack, type Service, STACK_LABEL } from '../../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../connection.ts';
import { localProject } from './project.ts';

/** How long an error may wait for its hint. */
const LOOKUP_TIMEOUT_MS = 2_000;

/** Returns the stack that has exactly the services with these keys, unless `stack` itself has services. */
export function findNamesake(services: readonly Service[], stack: string, keys: readonly string[]): string | undefined {
  const byStack = Map.groupBy(services, ({ Spec }) => Spec.Labels?.[STACK_LABEL]);
  if (byStack.has(stack)) return undefined;
  for (const [name, ofStack] of byStack) {
    if (name === undefined || parsePreviewStack(name) !== undefined || ofStack.length !== keys.length) continue;
    // Many projects consist of one service named `web`, so that match counts only if data is at stake.
    if (keys.length === 1 && ofStack.every(({ Spec }) => dataMounts(Spec).length === 0)) continue;
    const names = new Set(ofStack.map(({ Spec }) => Spec.Name));
    if (keys.every((key) => names.has(`${name}_${key}`))) return name;
  }
  return undefined;
}

function adviceFor(namesake: string): string {
  return `The stack ${namesake} has services with the same names. Only if it is this application, add "name: ${namesake}" to the Compose file.`;
}

/** Returns a warning for a plan that would create a second stack. Call it only for a project that its directory has named. */
export async function describeNamesake(daemon: DaemonAddress, stack: Stack): Promise<string[]> {
  const keys = stack.services.map(({ key }) => key);
  const namesake = findNamesake(await fetchApi<Service[]>(daemon, '/services'), stack.name, keys);
  if (namesake === undefined) return [];
  return [`This creates the stack ${stack.name}, which is named after its directory. ${adviceFor(namesake)}`];
}

async function listServices(options: ConnectionOptions): Promise<Service[]> {
  return fetchApi(withoutFailover(await resolveDaemon(options)), '/services', { timeoutMs: LOOKUP_TIMEOUT_MS });
}

/** Reports whether a command acts on the project in the working directory, as far as its command line shows. */
function usesLocalProject(command: Command): boolean {
  const { file, name, projectName, stack, preview } = command.opts();
  if ([file, name, projectName, stack, preview].flat().some((value) => value !== undefined)) return false;
  const placeholder = command.registeredArguments[0]?.name() ?? '';
  const namesStack = placeholder.startsWith('stack') && command.args.length > 0;
  return /^(stack|service|volume)/.test(placeholder) && !namesStack;
}

/**
 * Returns a hint for a command that has failed in such a clone. That includes a deployment that fails before its plan,
 * because it lacks the files and variables that the other stack keeps.
 *
 * Rejects if the project cannot be read or the cluster does not respond.
 */
export async function hintForClone(
  command: Command,
  lookups = { localProject, listServices },
): Promise<string | undefined> {
  const project = usesLocalProject(command) ? await lookups.localProject() : undefined;
  if (!project?.isNamedByDirectory) return undefined;
  const services = await lookups.listServices(command.opts());
  const namesake = findNamesake(services, project.stack, [...project.services.keys()]);
  return namesake && `This project is named ${project.stack}, after its directory. ${adviceFor(namesake)}`;
}
