/** Lets commands use the Compose project in the working directory. What a name means never depends on the cluster's state. */

import { type Command, Option } from 'commander';
import { messageOf } from '../../../base/index.ts';
import { MAX_PREVIEW_STACK_LENGTH, parsePreviewStack, previewStackName } from '../../../model/index.ts';
import { cliError } from '../errors.ts';
import { printNote } from '../output.ts';
import type { LocalProject } from './find-project.ts';

export interface StackFlag {
  readonly stack?: string;
}

/** The option that takes the place of a project. The `--stack` of other commands is a filter or an owner. */
export class StackOption extends Option {
  constructor() {
    super('--stack <name>', 'Stack of the services (default: the project in this directory)');
  }
}

/** Returns the project in the working directory or above it. Rejects if its files cannot be read. */
export async function localProject(): Promise<LocalProject | undefined> {
  // The Compose loader would slow down the start of the commands that do not need it.
  const { findProject } = await import('./find-project.ts');
  return findProject();
}

/** Returns the given stack, or else that of the project, if there is one. Rejects if the project cannot be read. */
export async function selectedStack(explicitName: string | undefined): Promise<string | undefined> {
  return explicitName ?? (process.env.COMPOSE_PROJECT_NAME || (await localProject())?.stack);
}

/** Like `selectedStack`, but without a stack, it tells the user to name `what`. */
export async function requireStack(explicitName: string | undefined, what = 'a stack'): Promise<string> {
  const stack = await selectedStack(explicitName);
  if (stack === undefined) throw cliError('project-missing', { what });
  return stack;
}

/** @throws {RucheError} `preview-name-invalid`, also for an empty name, with which a script must not reach the stack itself. */
export function stackOfPreview(parent: string, name: string): string {
  const stack = previewStackName(parent, name);
  if (parsePreviewStack(stack)?.name === name) return stack;
  const maxLength = Math.max(0, MAX_PREVIEW_STACK_LENGTH - previewStackName(parent, '').length);
  throw cliError('preview-name-invalid', { name, parent, maxLength });
}

const takesStackArgument = (command: Command) => command.registeredArguments[0]?.name() === 'stack';

/** Adds `--preview` to the commands for daily work. The others take the full names, such as `shop--preview-pr-1_web`. */
function addPreviewOptions(program: Command): void {
  const takesService = (command: Command) => command.registeredArguments[0]?.name().startsWith('service');
  const nested = program.commands.flatMap(({ commands }) => commands);
  const commands = [
    ...program.commands.filter((command) => takesService(command) && command.name() !== 'deploy'),
    ...nested.filter((command) => command.parent?.name() === 'stack' && takesStackArgument(command)),
  ];
  for (const command of commands)
    command.addOption(new Option('--preview <name>', 'Use this preview of the stack').conflicts('allStacks'));
}

/** Puts the stack of the chosen preview wherever a command takes its stack, and returns it. */
async function selectPreview(command: Command): Promise<string | undefined> {
  const { preview, stack } = command.opts<StackFlag & { readonly preview?: string }>();
  if (preview === undefined) return undefined;
  const parent = await requireStack(takesStackArgument(command) ? command.processedArgs[0] : stack);
  const selected = stackOfPreview(parent, preview);
  if (takesStackArgument(command)) command.processedArgs[0] = selected;
  else command.setOptionValue('stack', selected);
  return selected;
}

/** Makes all commands accept `web` for the project's service `shop_web`, also in `web.2` and `web=3`, and `data` for its volume `shop_data`. */
export function acceptShortNames(program: Command): void {
  addPreviewOptions(program);
  program.hook('preAction', async (_program, command) => {
    // A deployment names the services of its own Compose files.
    if (command.name() === 'deploy') return;
    const preview = await selectPreview(command);
    let qualifier = preview === undefined ? undefined : prefixWith(preview);
    const qualify = async (value: string | string[] | undefined, placeholder: string) => {
      if (!/^(service|volume)/.test(placeholder) || !value?.length) return value;
      qualifier ??= await qualifierFor(command, program.opts().projectName);
      const fullName = qualifier;
      return typeof value === 'string'
        ? fullName(value, placeholder)
        : value.map((name) => fullName(name, placeholder));
    };
    for (const [at, argument] of command.registeredArguments.entries())
      command.processedArgs[at] = await qualify(command.processedArgs[at], argument.name());
    for (const option of command.options) {
      const value = command.getOptionValue(option.attributeName());
      const qualified = await qualify(value, /<(.+)>/.exec(option.flags)?.[1] ?? '');
      if (qualified !== value) command.setOptionValue(option.attributeName(), qualified);
    }
  });
}

/** Returns the full name of a service that is only a part of an argument, which `acceptShortNames` cannot replace. */
export async function fullServiceName(command: Command, name: string): Promise<string> {
  const qualifier = await qualifierFor(command, command.parent?.opts().projectName);
  return qualifier(name, 'service');
}

/** Returns a full name. The placeholder in the command's usage, such as `volume-or-service`, says what it can name. */
type Qualifier = (name: string, placeholder: string) => string;

async function qualifierFor(command: Command, projectName: string | undefined): Promise<Qualifier> {
  const { stack } = command.opts<StackFlag>();
  if (stack !== undefined && command.options.some((option) => option instanceof StackOption)) return prefixWith(stack);
  const project = await localProject().catch((error) => {
    // A file that is being edited must not keep anyone from reaching a service.
    printNote(`Warning: services and volumes need their full names, because ${messageOf(error)}`);
    return undefined;
  });
  if (project === undefined && projectName !== undefined) return prefixWith(stack ?? projectName);
  if (project === undefined || (stack !== undefined && stack !== project.stack)) return (name) => name;
  return (name, placeholder) => {
    const volume = placeholder.includes('volume') ? project.volumeName(name) : undefined;
    return volume ?? (placeholder.includes('service') ? qualifyInProject(project, name) : name);
  };
}

function prefixWith(stack: string): Qualifier {
  return (name) => (name.startsWith(`${stack}_`) ? name : `${stack}_${name}`);
}

function qualifyInProject({ services }: LocalProject, name: string): string {
  const keys = [...services.keys()].filter((key) => name.startsWith(key) && /^($|[.=])/.test(name.slice(key.length)));
  // A key can have dots itself.
  const [longest] = keys.sort((a, b) => b.length - a.length);
  return longest === undefined ? name : `${services.get(longest)}${name.slice(longest.length)}`;
}
