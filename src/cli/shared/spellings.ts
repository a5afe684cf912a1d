/** The spellings that work although the help does not show them. docs/checklists/new-command.md has the grammar. */
import { type Command, Option } from 'commander';
import { cliError } from './errors.ts';

/** As in the docker CLI, these words work in every group. */
const synonyms = new Map([
  ['list', 'ls'],
  ['remove', 'rm'],
]);

/** Returns a hidden option that Compose users type from habit, and that describes what the command does anyway. */
export function composeOption(flags: string): Option {
  return new Option(flags).default(true).hideHelp();
}

/** Returns the words of a command line with `ls` and `rm` for their synonyms. Arguments and options stay as they are. */
export function withoutSynonyms(program: Command, words: readonly string[]): string[] {
  const path: string[] = [];
  let command = program;
  for (const word of words) {
    const name = synonyms.get(word) ?? word;
    const child = command.commands.find((candidate) => candidate.name() === name);
    if (child === undefined) break;
    path.push(name);
    command = child;
  }
  return [...path, ...words.slice(path.length)];
}

/** Throws if an option has taken the next option as its file name, as in `--output --yes`. */
export function checkFileOptions(command: Command): void {
  for (const option of command.options.filter(({ flags }) => /<(file|directory|path)>/.test(flags))) {
    const values: unknown[] = [command.getOptionValue(option.attributeName())].flat();
    const value = values.map(String).find((text) => /^-./.test(text));
    if (value !== undefined) throw cliError('option-path-missing', { option: `--${option.name()}`, value });
  }
}
