import { existsSync } from 'node:fs';
import { connect } from 'node:net';
import { pipeline } from 'node:stream/promises';
import { type Command, Option } from 'commander';
import { RucheError } from '../../base/index.ts';
import { type DaemonAddress, dockerAddress, tokenAddress, withFailover } from '../../client/index.ts';
import { readConfiguration } from '../../daemon/index.ts';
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

/** The sockets of Docker Desktop, Colima, OrbStack, Rancher Desktop, rootless Docker and Podman. */
const DESKTOP_ENGINE = /(\/(docker|podman)\.sock|\\pipe\\docker\w+)$/;

let isClientPackage = false;

/** Declares that this program has no daemon, so that only a login can be its default. */
export function loginAsDefault(): void {
  isClientPackage = true;
}

const readHostPaths = (): Promise<{ socket: string; stateDirectory: string }> => readConfiguration(undefined);

function defaultLogin(env: NodeJS.ProcessEnv): DaemonAddress | undefined {
  try {
    return dockerAddress({ context: DEFAULT_CONTEXT }, env);
  } catch (error) {
    if (error instanceof RucheError && error.code === 'context-unknown') return undefined;
    throw error;
  }
}

/**
 * Returns the daemon that the docker CLI selects, unless that is its default or a desktop's engine, which makes itself the current
 * context when it starts. A node then uses its own daemon, and any other machine uses the default login.
 */
export async function selectDaemon(
  options: ConnectionOptions,
  env: NodeJS.ProcessEnv,
  readHost = readHostPaths,
): Promise<DaemonAddress> {
  const current = dockerAddress(options, env);
  const isNamed = Boolean(options.host || options.context || env.DOCKER_HOST || env.DOCKER_CONTEXT);
  const isDesktop = typeof current === 'string' && DESKTOP_ENGINE.test(current);
  if (current !== undefined && (isNamed || !isDesktop)) return current;
  if (isClientPackage) {
    const login = defaultLogin(env) ?? current;
    if (login === undefined) throw cliError('cluster-not-selected');
    return login;
  }
  const { socket, stateDirectory } = await readHost();
  // While a node's daemon is stopped, a command such as `ruche leave` must not reach another node.
  const isNode = existsSync(socket) || existsSync(stateDirectory);
  return (isNode || isNamed ? undefined : defaultLogin(env)) ?? current ?? socket;
}

/** Reports whether commands without connection options use this login. */
export async function isLoginSelected(name: string, env = process.env): Promise<boolean> {
  if (env.RUCHE_URL) return false;
  try {
    const selected = await selectDaemon({}, env);
    return typeof selected !== 'string' && selected.context?.name === name;
  } catch (error) {
    // Nothing is selected, or the selection is broken. The next command reports that.
    if (error instanceof RucheError) return false;
    throw error;
  }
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
 * host's daemon or the default login. With a login or a token, requests move to another manager when one fails.
 */
export async function resolveDaemon(options: ConnectionOptions, env = process.env): Promise<DaemonAddress> {
  const { config, socket, host, context } = options;
  if (socket !== undefined) return socket;
  if (config !== undefined) return (await readConfiguration(config)).socket;
  const report = (notice: string) => showNotice(printable(notice));
  const fromToken = host === undefined && context === undefined ? await tokenAddress(env, report) : undefined;
  const selected = fromToken ?? (await selectDaemon(options, env));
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
