import { type Command, Option } from 'commander';
import { RucheError } from '../../../base/index.ts';
import { callApi, type DaemonAddress, fetchApi, responseError, upgradeApi } from '../../../client/index.ts';
import { describeCloneData, describeCloneResults, v1 } from '../../../contract/index.ts';
import { CLONE_START_OPTIONS, CloneSession } from '../../shared/clone.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../../shared/connection.ts';
import { BROKEN_PIPE_STATUS } from '../../shared/exit-status.ts';
import { collect, parsePastTime } from '../../shared/options.ts';
import { printable, printNote, writeError } from '../../shared/output.ts';
import { connectStandardStreams, printFailureHint } from './attach.ts';
import { taskCliError } from './errors.ts';
import { pickContainer } from './find.ts';
import { onceUnpaused } from './paused-container.ts';
import { type ProcessFlags, streamsOf, withProcessOptions } from './process-options.ts';

interface ExecFlags extends ConnectionOptions, ProcessFlags {
  /** An RFC 3339 time. */
  readonly at?: string;
  readonly snapshot?: readonly string[];
  readonly fromTrash?: true;
}

/** Registers `ruche exec`, which exits with the status of the command that it runs. */
export function registerExec(program: Command): void {
  withProcessOptions(withConnection(program.command('exec <service-or-task> [command...]')))
    .summary('Run a command in a running task')
    .description('Run a command (default: sh) in a running task of a service, on any node')
    .option(
      '--at <time>',
      'Run it in a sealed, temporary copy with the data of this time, such as 10m (ago)',
      parsePastTime,
    )
    .addOption(
      new Option('--snapshot <id>', 'Run it in such a copy with the data of this snapshot or backup (repeatable)')
        .argParser(collect)
        .conflicts(['at', 'fromTrash']),
    )
    .option(
      '--from-trash',
      'Run it in such a copy with the data that a failover or a restore has set aside last, or first after --at',
    )
    .action(execute);
}

/** The status of a command that has got SIGKILL. */
const KILLED_STATUS = 137;

async function execute(name: string, words: readonly string[], flags: ExecFlags): Promise<void> {
  const command = words[0] === '--' ? words.slice(1) : words;
  if (command[0]?.startsWith('-')) throw taskCliError('exec-option-misplaced', { option: command[0] });
  const daemon = await resolveDaemon(flags);
  if (flags.at !== undefined || flags.snapshot !== undefined || flags.fromTrash)
    return await executeInClone(daemon, name, command, flags);
  const container = await pickContainer(daemon, name);
  if (streamsOf(flags).tty && process.stderr.isTTY && container !== name) writeError(`Using task ${container}\n`);
  await executeIn(daemon, container, command, flags, () => process.exit(BROKEN_PIPE_STATUS));
}

async function executeInClone(daemon: DaemonAddress, name: string, command: readonly string[], flags: ExecFlags) {
  const body = { Service: name, At: flags.at, Snapshots: flags.snapshot, FromTrash: flags.fromTrash };
  const started = await fetchApi(daemon, v1('POST /clones', { body }), CLONE_START_OPTIONS);
  await using session = new CloneSession(daemon, started);
  const heading = `Opening a sealed copy of ${name}, which is deleted when the command ends:`;
  for (const line of [heading, ...describeCloneData(started)]) printNote(line);
  const clone = await session.follow();
  if (clone.State !== 'open' || clone.Service === undefined) {
    for (const line of describeCloneResults(clone)) printNote(line);
    throw taskCliError('clone-ended', { reason: printable(clone.Message ?? clone.State) });
  }
  const requireClone = async () => {
    const reason = await session.findEnd(process.exitCode === KILLED_STATUS);
    if (reason !== undefined) throw taskCliError('clone-ended', { reason: printable(reason) });
  };
  try {
    const container = await pickContainer(daemon, clone.Service);
    await executeIn(daemon, container, command, flags, () => session.abandon(BROKEN_PIPE_STATUS));
  } finally {
    // A command can exit with 0 when its container is stopped, although its output is incomplete.
    await requireClone();
  }
}

async function executeIn(
  daemon: DaemonAddress,
  container: string,
  command: readonly string[],
  flags: ExecFlags,
  onBrokenPipe: () => void,
): Promise<void> {
  const { stdout } = process;
  const { interactive, tty } = streamsOf(flags);
  const { env = [] } = flags;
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
  const { Id, socket } = await onceUnpaused(daemon, container, async () => {
    const { Id } = await fetchApi<{ Id: string }>(daemon, `/containers/${container}/exec`, { body });
    return { Id, socket: await upgradeApi(daemon, `/exec/${Id}/start`, terminal) };
  });
  const output = await connectStandardStreams(daemon, socket, {
    hasTerminal: tty,
    hasInput: interactive,
    path: `/exec/${Id}`,
    onBrokenPipe,
  }).catch((cause: unknown) => {
    const isExplained = cause instanceof RucheError && cause.code !== 'manager-silent';
    throw isExplained ? cause : taskCliError('exec-stream-failed', { cause });
  });
  const inspected = await callApi(daemon, `/exec/${Id}/json`);
  // The instance is unknown if the manager that relayed its output has stopped.
  if (!inspected.ok) throw inspected.status === 404 ? taskCliError('exec-result-lost') : responseError(inspected);
  const { ExitCode, Running } = inspected.body as { ExitCode: number; Running: boolean };
  if (Running) throw taskCliError('exec-session-ended');
  if (ExitCode !== 0) printFailureHint(output);
  process.exitCode = ExitCode;
}
