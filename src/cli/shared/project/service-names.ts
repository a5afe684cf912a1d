import type { Argument, Command } from 'commander';
import { formatList, messageOf, RucheError } from '../../../base/index.ts';
import { COMMAND, commandLine } from '../../../model/index.ts';
import type { ConnectionOptions } from '../connection.ts';
import type { LocalProject } from './find-project.ts';
import { objectNames } from './object-names.ts';
import { localProject } from './project.ts';

/** Reports whether an argument names services of the cluster. A deployment names those of a Compose file instead. */
function namesServices(command: Command, argument: Argument): boolean {
  return argument.name().startsWith('service') && command.name() !== 'deploy';
}

export interface RequestedService {
  /** The name on the command line. */
  readonly argument: string;
  /** The name that was looked up. In a project, it includes the project's stack. */
  readonly resolved: string;
}

/** Returns the services of the cluster that a command's arguments name. */
export function serviceArguments(command: Command): RequestedService[] {
  // The forms `db.1` and `db=3` name a service too.
  const serviceOf = (value: string) => value.replace(/[.=]\d+$/, '');
  return command.registeredArguments.flatMap((argument, at) => {
    if (!namesServices(command, argument)) return [];
    const values: string[] = [command.processedArgs[at] ?? []].flat();
    return values.map((value, offset) => ({
      argument: serviceOf(command.args[at + offset] ?? value),
      resolved: serviceOf(value),
    }));
  });
}

/**
 * Returns the message of an error. If something was not found, and one of the `requested` services, such as `web`, exists
 * only in a stack, a second line suggests `shop_web`. If it has a profile, that line says how to deploy it. It never rejects.
 */
export async function messageWithSuggestion(
  error: unknown,
  requested: readonly RequestedService[],
  options: ConnectionOptions,
  listServices = (connection: ConnectionOptions) => objectNames('service', connection),
): Promise<string> {
  const message = messageOf(error);
  if (requested.length === 0 || !isNotFound(error)) return message;
  // The original error matters more than a failure of this lookup.
  const names = await listServices(options).catch((): string[] => []);
  const unknown = requested.filter(({ resolved }) => !names.includes(resolved));
  const profileHint = await localProject()
    .then((project) => project && describeProfile(project, unknown))
    .catch(() => undefined);
  if (profileHint !== undefined) return `${message}\n${profileHint}`;
  const matches = names
    .filter((candidate) => unknown.some(({ argument }) => candidate.endsWith(`_${argument}`)))
    .sort();
  if (matches.length === 0) return message;
  return `${message}\nThe name of a service includes its stack. Did you mean ${formatList(matches)}?`;
}

/** A cluster knows only the deployed services, and not those whose profile was never enabled. */
function describeProfile(project: LocalProject, missing: readonly RequestedService[]): string | undefined {
  for (const [key, name] of project.services) {
    const profile = missing.some(({ resolved }) => resolved === name) ? project.profileOf(key) : undefined;
    if (profile === undefined) continue;
    return `The service ${key} has a profile. Deploy it first: ${commandLine(COMMAND.deploy, '--profile', profile, key)}`;
  }
  return undefined;
}

function isNotFound(error: unknown): boolean {
  if (!(error instanceof RucheError)) return false;
  if (error.code === 'daemon-rejected') return error.params.status === 404;
  return error.code === 'target-unknown' || error.code === 'service-unknown';
}
