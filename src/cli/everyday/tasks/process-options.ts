import type { Command } from 'commander';
import { collect } from '../../shared/options.ts';

export interface ProcessFlags {
  readonly interactive?: boolean;
  readonly tty?: boolean;
  readonly user?: string;
  readonly workdir?: string;
  readonly env?: readonly string[];
}

/** Adds the options that `ruche run` and `ruche exec` share. Options after the first argument belong to the remote command. */
export function withProcessOptions(command: Command): Command {
  return command
    .option('-i, --interactive', 'Pass standard input to the command (the default)')
    .option('-n, --no-interactive', 'Do not read standard input')
    .option('-t, --tty', 'Allocate a terminal (the default if input and output are terminals)')
    .option('-T, --no-tty', 'Do not allocate a terminal')
    .option('-u, --user <user>', 'User name or ID (format: <user>[:<group>])')
    .option('-w, --workdir <directory>', 'Working directory inside the container')
    .option(
      '-e, --env <name=value>',
      'Environment variable; a name alone passes its current value (repeatable)',
      collect,
    )
    .passThroughOptions();
}

/** Returns whether the remote command gets a terminal and the standard input. */
export function streamsOf({ interactive, tty }: ProcessFlags): {
  readonly tty: boolean;
  readonly interactive: boolean;
} {
  return { tty: tty ?? Boolean(process.stdin.isTTY && process.stdout.isTTY), interactive: interactive ?? true };
}
