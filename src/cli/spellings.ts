/** The spellings that work although the help does not show them. docs/checklists/new-command.md has the grammar. */
import { type Command, Option } from 'commander';
import { cliError } from './errors.ts';

/** As in the docker CLI, these words work in every group. */
const synonyms = new Map([
  ['list', 'ls'],
  ['remove', 'rm'],
]);

/** The commands of earlier releases, with their current verbs. Scripts rely on them, so never remove one. */
export const renamedCommands: ReadonlyMap<string, string> = new Map([
  ['backup repository show', 'status'],
  ['cron stop', 'cancel'],
  ['endpoint show', 'status'],
  ['notify add', 'create'],
  ['rollout abort', 'cancel'],
]);

/** Returns a hidden option that Compose users type from habit, and that describes what the command does anyway. */
export function composeOption(flags: string): Option {
  return new Option(flags).default(true).hideHelp();
}

/** Returns the words of a command line in their current spelling. Arguments and options stay as they are. */
export function currentSpelling(program: Command, words: readonly string[]): string[] {
  const path: string[] = [];
  let command = program;
  for (const word of words) {
    const name = renamedCommands.get([...path, word].join(' ')) ?? synonyms.get(word) ?? word;
    const child = command.commands.find((candidate) => candidate.name() === name);
    if (child === undefined) break;
    path.push(name);
    command = child;
  }
  const rest = words.slice(path.length);
  if (path.join(' ') === 'backup' && startsWithPath(rest)) path.push('create');
  return [...path, ...rest];
}

/** `ruche backup FILE` is the old form of `ruche backup create FILE`. A word without a dot or a slash may be a mistyped verb. */
function startsWithPath([word = '', ...rest]: readonly string[]): boolean {
  if (!word.startsWith('-')) return /[./\\]/.test(word);
  // Every option of that command has a value.
  const takesNextWord = /^(-\w|--[\w-]+)$/.test(word);
  return startsWithPath(takesNextWord ? rest.slice(1) : rest);
}

/** Throws if an option has taken the next option as its file name, as in `--output --yes`. */
export function checkFileOptions(command: Command): void {
  for (const option of command.options.filter(({ flags }) => /<(file|directory|path)>/.test(flags))) {
    const values: unknown[] = [command.getOptionValue(option.attributeName())].flat();
    const value = values.map(String).find((text) => /^-./.test(text));
    if (value !== undefined) throw cliError('option-path-missing', { option: `--${option.name()}`, value });
  }
}
