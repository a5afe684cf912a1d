import { Command } from 'commander';
import { messageOf } from '../base/index.ts';
import { printableLines } from './output.ts';
import { version } from './version.ts';

/** Returns the `ruche` command without subcommands. */
export function createRoot(): Command {
  return new Command('ruche')
    .description('A container orchestrator compatible with Docker Swarm mode. Manage it with the docker CLI.')
    .version(version, '-v, --version', 'Print the version')
    .enablePositionalOptions()
    .showHelpAfterError('(run with --help for usage)');
}

/** Runs the command line of this process. An error is printed and ends the process with status 1. */
export function runProgram(program: Command): void {
  program.parseAsync().catch((error: unknown) => {
    process.exitCode = 1;
    // Exit explicitly, because handles left open by a failed start would keep the process alive.
    process.stderr.write(`ruche: ${printableLines(messageOf(error))}\n`, () => process.exit());
  });
}
