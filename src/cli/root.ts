import { delimiter, isAbsolute } from 'node:path';
import { Command, InvalidArgumentError } from 'commander';
import { hintFor } from './other/help/hints.ts';
import { exitWithError } from './shared/exit-with-error.ts';
import { printableLines } from './shared/output.ts';
import { checkFileOptions, withoutSynonyms } from './shared/spellings.ts';
import { version } from './shared/version.ts';

/** Returns the `ruche` command without subcommands. */
export function createRoot(): Command {
  return new Command('ruche')
    .description('Ruche runs Compose projects on your servers, even when one of them fails')
    .version(version, '-v, --version', 'Print the version')
    .option('-p, --project-name <name>', 'Name of the project, which is also the name of its stack', projectName)
    .on('option:project-name', (name: string) => {
      process.env.COMPOSE_PROJECT_NAME = name;
    })
    .configureHelp({ subcommandTerm: (command) => command.name() })
    .enablePositionalOptions()
    .showHelpAfterError('(run with --help for usage)');
}

/** Runs the command line of this process. An error is printed and ends the process with status 1. */
export function runProgram(program: Command): void {
  removeRelativeSearchPaths(process.env);
  let running = program;
  program.hook('preAction', (_program, command) => {
    running = command;
    checkFileOptions(command);
  });
  const given = process.argv.slice(2);
  const projectOption = leadingProjectOption(given);
  const words = withoutSynonyms(program, given.slice(projectOption.length));
  const hint = hintFor(program, words);
  if (hint !== undefined) program.error(`error: ${printableLines(hint)}`);
  program
    .parseAsync([...projectOption, ...words], { from: 'user' })
    .catch((error: unknown) => exitWithError(error, running, 1));
}

/** An unset variable in a script must not select the default project, which may be in production. */
function projectName(text: string): string {
  if (text === '') throw new InvalidArgumentError('It must not be empty.');
  return text;
}

/** Returns the words of `-p NAME`, which comes before the command, as in Compose. */
function leadingProjectOption(words: readonly string[]): readonly string[] {
  const [first = ''] = words;
  if (first === '-p' || first === '--project-name') return words.slice(0, 2);
  return /^(-p|--project-name=)/.test(first) ? [first] : [];
}

/**
 * Keeps this process and its children from finding a program such as `docker` or `tar` among a project's files. An empty entry of `PATH`,
 * which a stray colon creates, stands for the working directory too.
 */
export function removeRelativeSearchPaths(env: NodeJS.ProcessEnv): void {
  const directories = (env.PATH ?? '').split(delimiter).filter((directory) => isAbsolute(directory));
  if (directories.length > 0) env.PATH = directories.join(delimiter);
  else delete env.PATH;
}
