import { connect } from 'node:net';
import { pipeline } from 'node:stream/promises';
import { type Command, Option } from 'commander';
import { type DaemonAddress, dockerAddress } from '../client/index.ts';
import { readConfiguration } from '../daemon/index.ts';
import { cliError } from './errors.ts';

export interface ConnectionOptions {
  readonly host?: string;
  readonly context?: string;
  readonly socket?: string;
  readonly config?: string;
}

/** Adds the options that select a daemon to a command. Its action passes them to `resolveDaemon`. */
export function withConnection(command: Command): Command {
  const options = [
    new Option('-H, --host <address>', 'Daemon to connect to (default: DOCKER_HOST or the current docker context)'),
    new Option('--context <name>', 'Docker context to use'),
    new Option('--socket <path>', "Path to the daemon's API socket"),
    new Option('--config <file>', 'Configuration file that names the socket'),
  ];
  const names = options.map((option) => option.name());
  for (const option of options)
    command.addOption(
      option.conflicts(names.filter((name) => name !== option.name())).helpGroup('Connection options:'),
    );
  return command;
}

/** Returns the daemon that the options select, or else the one that the docker CLI uses, or else this host's daemon. */
export async function resolveDaemon(options: ConnectionOptions, env = process.env): Promise<DaemonAddress> {
  const { config, socket } = options;
  const selected = socket ?? (config === undefined ? dockerAddress(options, env) : undefined);
  return selected ?? (await readConfiguration(config)).socket;
}

/** Registers the command that serves an `ssh://` connection on a host without the docker CLI. */
export function registerDialStdio(program: Command): void {
  withConnection(program.command('dial-stdio', { hidden: true })).action(async (options: ConnectionOptions) => {
    const path = await resolveDaemon(options);
    if (typeof path !== 'string') throw cliError('dial-stdio-remote');
    await pipeline(process.stdin.pipe(connect({ path, allowHalfOpen: true })), process.stdout, { end: false });
    process.stdin.destroy();
  });
}
