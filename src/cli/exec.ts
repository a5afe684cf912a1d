import type { Command } from 'commander';
import { RucheError } from '../base/index.ts';
import { callApi, fetchApi, responseError, upgradeApi } from '../client/index.ts';
import { connectStandardStreams, printFailureHint } from './attach.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from './connection.ts';
import { cliError } from './errors.ts';
import { BROKEN_PIPE_STATUS } from './exit-status.ts';
import { writeError } from './output.ts';
import { type ProcessFlags, streamsOf, withProcessOptions } from './process-options.ts';
import { pickContainer } from './tasks.ts';

type ExecFlags = ConnectionOptions & ProcessFlags;

/** Registers `ruche exec`, which exits with the status of the command that it runs. */
export function registerExec(program: Command): void {
  withProcessOptions(withConnection(program.command('exec <service-or-task> [command...]')))
    .summary('Run a command in a running task')
    .description('Run a command (default: sh) in a running task of a service, on any node')
    .action(execute);
}

async function execute(name: string, words: readonly string[], flags: ExecFlags): Promise<void> {
  const { stdout, stderr } = process;
  const { interactive, tty } = streamsOf(flags);
  const { env = [] } = flags;
  const command = words[0] === '--' ? words.slice(1) : words;
  if (command[0]?.startsWith('-')) throw cliError('exec-option-misplaced', { option: command[0] });
  const daemon = await resolveDaemon(flags);
  const container = await pickContainer(daemon, name);
  if (tty && stderr.isTTY && container !== name) writeError(`Using task ${container}\n`);
  const terminal = { Tty: tty, ...(tty && stdout.isTTY && { ConsoleSize: [stdout.rows, stdout.columns] }) };
  const body = {
    ...terminal,
    Cmd: command.length > 0 ? command : ['sh'],
    AttachStdin: interactive,
    AttachStdout: true,
    AttachStderr: true,
    User: flags.user,
    WorkingDir: flags.workdir,
    Env: env.map((entry) => (process.env[entry] === undefined ? entry : `${entry}=${process.env[entry]}`)),
  };
  const { Id } = await fetchApi<{ Id: string }>(daemon, `/containers/${container}/exec`, { body });
  const socket = await upgradeApi(daemon, `/exec/${Id}/start`, terminal);
  const output = await connectStandardStreams(daemon, socket, {
    hasTerminal: tty,
    hasInput: interactive,
    path: `/exec/${Id}`,
    onBrokenPipe: () => process.exit(BROKEN_PIPE_STATUS),
  }).catch((cause: unknown) => {
    const isExplained = cause instanceof RucheError && cause.code !== 'manager-silent';
    throw isExplained ? cause : cliError('exec-stream-failed', { cause });
  });
  const inspected = await callApi(daemon, `/exec/${Id}/json`);
  // The instance is unknown if the manager that relayed its output has stopped.
  if (!inspected.ok) throw inspected.status === 404 ? cliError('exec-result-lost') : responseError(inspected);
  const { ExitCode, Running } = inspected.body as { ExitCode: number; Running: boolean };
  if (Running) throw cliError('exec-session-ended');
  if (ExitCode !== 0) printFailureHint(output);
  process.exitCode = ExitCode;
}
