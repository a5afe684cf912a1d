import { connect } from 'node:net';
import { pipeline } from 'node:stream/promises';
import { type Command, Option } from 'commander';
import { RucheError } from '../base/index.ts';
import { type DaemonAddress, dockerAddress, tokenAddress, withFailover } from '../client/index.ts';
import { readConfiguration } from '../daemon/index.ts';
import { cliError } from './errors.ts';
import { printable, writeError } from './output.ts';

export interface ConnectionOptions {
  readonly host?: string;
  readonly context?: string;
  readonly socket?: string;
  readonly config?: string;
}

/** Adds the options that select a daemon to a command. Its action passes them to `resolveDaemon`. */
export function withConnection(command: Command): Command {
  const options = [
    new Option(
      '-H, --host <address>',
      'Daemon to connect to (default: RUCHE_URL, DOCKER_HOST or the current docker context)',
    ),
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

/** The docker context that a login creates without `--name`. */
export const DEFAULT_CONTEXT = 'ruche';

/** Returns the daemon to use if nothing selects one. */
let defaultDaemon = async (_env: NodeJS.ProcessEnv): Promise<DaemonAddress> =>
  (await readConfiguration(undefined)).socket;

/** Makes the default login take the place of this host's daemon. A user of the client package may have no docker CLI to select it. */
export function loginAsDefault(): void {
  defaultDaemon = async (env) => {
    try {
      const login = dockerAddress({ context: DEFAULT_CONTEXT }, env);
      if (login !== undefined) return login;
    } catch (error) {
      if (!(error instanceof RucheError && error.code === 'context-unknown')) throw error;
    }
    throw cliError('cluster-not-selected');
  };
}

let showNotice = (notice: string): void => writeError(`${notice}\n`);

/** Lets a command that controls the screen show the notices about a change of manager. Returns a function that undoes this. */
export function redirectNotices(show: (notice: string) => void): () => void {
  const previous = showNotice;
  showNotice = show;
  return () => {
    showNotice = previous;
  };
}

/**
 * Returns the daemon that the options select, or else `RUCHE_URL`, or else the one that the docker CLI uses, or else this
 * host's daemon. With a login or a token, requests move to another manager when one fails.
 */
export async function resolveDaemon(options: ConnectionOptions, env = process.env): Promise<DaemonAddress> {
  const { config, socket, host, context } = options;
  if (socket !== undefined) return socket;
  if (config !== undefined) return (await readConfiguration(config)).socket;
  const report = (notice: string) => showNotice(printable(notice));
  const fromToken = host === undefined && context === undefined ? await tokenAddress(env, report) : undefined;
  const selected = fromToken ?? dockerAddress(options, env) ?? (await defaultDaemon(env));
  return withFailover(selected, report);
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
