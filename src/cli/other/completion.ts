import { Argument, type Command, type Option } from 'commander';
import { writeOutput } from '../shared/output.ts';
import { type NameKind, nameKinds, objectNames } from '../shared/project/object-names.ts';
import { localProject } from '../shared/project/project.ts';
import { withoutSynonyms } from '../shared/spellings.ts';

/** Each script passes the words up to the cursor to `ruche __complete`, and completes file names if it prints nothing. */
export const completionScripts: Readonly<Record<string, string>> = {
  // COMP_WORDS is not used, because bash splits it at the colon of an address.
  bash: `_ruche() {
  local line=\${COMP_LINE:0:COMP_POINT} words
  read -ra words <<<"$line"
  [[ $line == *' ' ]] && words+=('')
  mapfile -t COMPREPLY < <(ruche __complete -- "\${words[@]:1}" 2>/dev/null)
  [[ $COMP_WORDBREAKS != *=* ]] || COMPREPLY=("\${COMPREPLY[@]#*=}")
}
complete -o default -F _ruche ruche`,
  zsh: `_ruche() {
  local -a found
  found=(\${(f)"$(ruche __complete -- "\${(@)words[2,CURRENT]}" 2>/dev/null)"})
  if (( $#found )); then compadd -a found; else _files; fi
}
compdef _ruche ruche`,
  fish: `function __ruche_complete
  set -l current (commandline -ct)
  set -l found (ruche __complete -- (commandline -opc)[2..] "$current" 2>/dev/null)
  if set -q found[1]; printf '%s\\n' $found; else; __fish_complete_path "$current"; end
end
complete -c ruche -f -a '(__ruche_complete)'`,
};

/** Registers `ruche completion` and the hidden command that its scripts call. */
export function registerCompletion(program: Command): void {
  program
    .command('completion')
    .description('Print a script for bash, zsh or fish that completes commands, options and names')
    .addArgument(new Argument('<shell>').choices(Object.keys(completionScripts)))
    .action((shell: string) => writeOutput(`${completionScripts[shell]}\n`));
  program.command('__complete [words...]', { hidden: true }).action(async (words: string[]) => {
    writeOutput((await complete(program, words)).map((word) => `${word}\n`).join(''));
  });
}

/** A worker chooses its own name, and bash inserts a completion without quoting it. */
const SAFE_NAME = /^\w[\w.-]*$/;

/** Returns the completions of the last word. */
export async function complete(program: Command, words: readonly string[], listNames = objectNames): Promise<string[]> {
  const current = words.at(-1) ?? '';
  const [, option, value = ''] = /^(--[\w-]+)=(.*)$/.exec(current) ?? [];
  if (option !== undefined) {
    const found = await complete(program, [...words.slice(0, -1), option, value], listNames);
    return found.map((name) => `${option}=${name}`);
  }
  const matching = (names: readonly string[]) => [...new Set(names)].filter((name) => name.startsWith(current)).sort();
  const { command, position, values, pending } = parseWords(program, withoutSynonyms(program, words.slice(0, -1)));
  const help = command.createHelp();
  if (pending === undefined) {
    if (current.startsWith('-')) return matching(help.visibleOptions(command).flatMap(({ long }) => long ?? []));
    if (command.commands.length > 0) return matching(help.visibleCommands(command).map((child) => child.name()));
  }
  const { registeredArguments } = command;
  const parameter = pending ?? registeredArguments[position] ?? registeredArguments.find(({ variadic }) => variadic);
  if (parameter === undefined) return [];
  if (parameter.argChoices !== undefined) return matching(parameter.argChoices);

  const kinds = kindsOf(parameter);
  const acceptsShortNames = pending === undefined && kinds[0] === 'service' && values.stack === undefined;
  const shortNames = acceptsShortNames ? matching(await projectServices()) : [];
  const isProjectEnough = shortNames.length > 0 || command.name() === 'deploy';
  const names = isProjectEnough ? shortNames : (await Promise.all(kinds.map((kind) => listNames(kind, values)))).flat();
  return matching(names).filter((name) => SAFE_NAME.test(name));
}

/** Returns what a parameter names, judging by `<nodes...>`, `<volume-or-service>`, `--stack <name>` or `--to <node>`. */
function kindsOf(parameter: Argument | Option): NameKind[] {
  const placeholder = parameter instanceof Argument ? parameter.name() : /<(.+)>/.exec(parameter.flags)?.[1];
  const words = (placeholder === 'name' ? parameter.name() : (placeholder ?? '')).split(/\W/);
  return words.flatMap((word) => nameKinds.filter((kind) => word === kind || word === `${kind}s`));
}

async function projectServices(): Promise<string[]> {
  // The full names still work while a Compose file is invalid.
  const project = await localProject().catch(() => undefined);
  return [...(project?.services.keys() ?? [])];
}

/** Finds the subcommand, the number of its arguments, its option values, and the option that still needs a value. */
function parseWords(program: Command, words: readonly string[]) {
  const values: Record<string, string> = {};
  let command = program;
  let position = 0;
  let pending: Option | undefined;
  for (const word of words.flatMap((typed) => /^(--[\w-]+)=(.*)$/.exec(typed)?.slice(1) ?? typed)) {
    const child = command.commands.find((candidate) => candidate.name() === word);
    if (pending !== undefined) {
      values[pending.attributeName()] = word;
      pending = undefined;
    } else if (word.startsWith('-'))
      pending = command.options.find(({ long, short, required }) => required && [long, short].includes(word));
    else if (child !== undefined) command = child;
    else position++;
  }
  return { command, position, values, pending };
}
