import { delimiter, isAbsolute } from 'node:path';
import { Command } from 'commander';
import { hintFor } from './hints.ts';
import { printableLines, writeError } from './output.ts';
import { messageWithSuggestion, serviceArguments } from './service-names.ts';
import { checkFileOptions, currentSpelling } from './spellings.ts';
import { version } from './version.ts';

/** Returns the `ruche` command without subcommands. */
export function createRoot(): Command {
  return new Command('ruche')
    .description('A container orchestrator that is compatible with Docker Swarm mode')
    .version(version, '-v, --version', 'Print the version')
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
  const words = currentSpelling(program, process.argv.slice(2));
  const hint = hintFor(program, words);
  if (hint !== undefined) program.error(`error: ${printableLines(hint)}`);
  program.parseAsync(words, { from: 'user' }).catch((error: unknown) => exitWithError(error, running, 1));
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

/** Prints the error of a command, and ends this process with `status`. */
export async function exitWithError(error: unknown, command: Command, status: number): Promise<void> {
  process.exitCode = status;
  const message = await messageWithSuggestion(error, serviceArguments(command), command.opts());
  // Exit explicitly, because handles left open by a failed start would keep the process alive.
  writeError(`ruche: ${printableLines(message)}\n`, () => process.exit());
}
