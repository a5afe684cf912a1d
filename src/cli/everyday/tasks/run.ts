import { constants } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import { formatMs, messageOf, RucheError } from '../../../base/index.ts';
import {
  callApi,
  type DaemonAddress,
  fetchApi,
  openPost,
  responseError,
  singleManager,
  upgradeApi,
} from '../../../client/index.ts';
import { type RunRequestBody, type RunStatus, v1 } from '../../../contract/index.ts';
import { RUN_LEASE_MS } from '../../../model/index.ts';
import { resolveDaemon, withConnection } from '../../shared/connection.ts';
import { BROKEN_PIPE_STATUS } from '../../shared/exit-status.ts';
import { exitWithError } from '../../shared/exit-with-error.ts';
import { parseWholeNumber } from '../../shared/options.ts';
import { printable, writeError } from '../../shared/output.ts';
import { POLL_MS, retryDuringOutage } from '../../shared/polling.ts';
import { composeOption } from '../../shared/spellings.ts';
import { acceptOption } from '../stack/omissions.ts';
import { connectStandardStreams, printFailureHint, resizeTerminal } from './attach.ts';
import { taskCliError } from './errors.ts';
import { type ProcessFlags, streamsOf, withProcessOptions } from './process-options.ts';
import { type SetupFlags, setUpService } from './run-setup.ts';

/** As with `docker run`, this status means that the command has no result. */
const NO_RESULT_STATUS = 125;
/** Several renewals in a row can fail before the lease ends. */
const RENEWAL_INTERVAL_MS = RUN_LEASE_MS / 6;
const FIRST_POLL_MS = 50;
/** How long a run may find no node before the command gives up. */
const MAX_PENDING_MS = 10_000;
/** The command prints what it waits for after this time. */
const QUIET_MS = 2_000;
const REMOVAL_TIMEOUT_MS = 5_000;

interface RunFlags extends SetupFlags, ProcessFlags {
  readonly entrypoint?: string;
  readonly node?: string;
  readonly slot?: number;
}

/** Registers `ruche run`, which exits with the status of the command that it runs. */
export function registerRun(program: Command): void {
  withProcessOptions(withConnection(program.command('run <service> [command...]')))
    .summary('Run a command once in a new task of a service')
    .description("Run a command once in a new task with a service's image, environment, secrets, mounts and networks")
    .option('--entrypoint <program>', 'Replace the entrypoint; an empty value removes it')
    .option('--node <node>', 'Node to run on (default: the one with the volumes, or else any)')
    .option('--slot <number>', 'Replica whose volumes to use (default: the first)', parseWholeNumber)
    .addOption(composeOption('--rm'))
    .option('--no-deps', 'If the service is not deployed yet, do not start its dependencies')
    .option('-y, --yes', 'If the service is not deployed yet, set it up without a prompt')
    .addOption(acceptOption())
    .action((name: string, words: readonly string[], flags: RunFlags, command: Command) =>
      runOnce(name, words, flags).catch((error: unknown) => exitWithError(error, command, NO_RESULT_STATUS)),
    );
}

async function runOnce(name: string, words: readonly string[], flags: RunFlags): Promise<void> {
  const body = requestOf(words, flags);
  const daemon = await resolveDaemon(flags);
  await setUpService(daemon, name, flags);
  process.exitCode = await withRun(daemon, name, body, (run) =>
    run.execute(body.Tty === true, body.OpenStdin === true),
  );
}

/** Lets `use` reach the files of a service through a container that never starts. */
export function withUnstartedTask(
  daemon: DaemonAddress,
  name: string,
  slot: number | undefined,
  use: (manager: DaemonAddress, container: string) => Promise<void>,
): Promise<void> {
  const body = { Command: ['true'], ...(slot !== undefined && { Slot: slot }) };
  return withRun(daemon, name, body, (run) => run.inspect(use));
}

async function withRun<T>(
  daemon: DaemonAddress,
  name: string,
  body: RunRequestBody,
  use: (run: Run) => Promise<T>,
): Promise<T> {
  const manager = await singleManager(daemon);
  const created = await fetchApi(manager, v1('POST /services/{id}/run', { id: name, body }));
  const run = new Run(daemon, manager, created);
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.once(signal, () => run.abandon(128 + constants.signals[signal]));
  try {
    return await use(run);
  } finally {
    await run.remove();
  }
}

function requestOf(words: readonly string[], flags: RunFlags): RunRequestBody {
  const { stdin, env } = process;
  const { interactive, tty } = streamsOf(flags);
  if (words[0] !== '--' && words[0]?.startsWith('-')) throw taskCliError('run-option-misplaced', { option: words[0] });
  // A terminal has no end of input, so the command would wait forever.
  if (tty && interactive && !stdin.isTTY) throw taskCliError('run-input-not-terminal');
  const Env = (flags.env ?? []).map((entry) => {
    if (entry.includes('=')) return entry;
    if (env[entry] === undefined) throw taskCliError('run-variable-unset', { name: entry });
    return `${entry}=${env[entry]}`;
  });
  return {
    Command: words.slice(words[0] === '--' ? 1 : 0),
    Env,
    Tty: tty,
    OpenStdin: interactive,
    ...(flags.entrypoint !== undefined && { Entrypoint: flags.entrypoint }),
    ...(flags.user !== undefined && { User: flags.user }),
    ...(flags.workdir !== undefined && { WorkingDir: flags.workdir }),
    ...(flags.node !== undefined && { Node: flags.node }),
    ...(flags.slot !== undefined && { Slot: flags.slot }),
  };
}

/** A run that this process has created. It renews the run until `remove` is called. */
class Run {
  /** Any manager can remove the run. */
  readonly #cluster: DaemonAddress;
  /** The manager that relays the output. All other requests go to it, so that its failure cannot go unnoticed. */
  readonly #daemon: DaemonAddress;
  readonly #id: string;
  readonly #name: string;
  readonly #renewals: NodeJS.Timeout;
  /** Rejects when a renewal finds that the cluster has ended the run, or that the manager is gone. It never resolves. */
  readonly #lost = Promise.withResolvers<never>();
  #removal: Promise<void> | undefined;
  #unansweredRenewals = 0;

  constructor(cluster: DaemonAddress, manager: DaemonAddress, { ID, Name }: RunStatus) {
    this.#cluster = cluster;
    this.#daemon = manager;
    this.#id = ID;
    this.#name = Name;
    this.#renewals = setInterval(() => void this.#renew(), RENEWAL_INTERVAL_MS);
  }

  /** Runs the command with the standard streams, and returns its exit status. Rejects if it has none, or if output was lost. */
  execute(hasTerminal: boolean, hasInput: boolean): Promise<number> {
    return Promise.race([this.#execute(hasTerminal, hasInput), this.#lost.promise]);
  }

  /** Passes the container to `use` instead of starting it. */
  async inspect(use: (manager: DaemonAddress, container: string) => Promise<void>): Promise<void> {
    const work = this.#waitUntilReady().then(({ Container = '' }) => use(this.#daemon, Container));
    await Promise.race([work, this.#lost.promise]);
  }

  /** Stops the command, and ends this process with a status. */
  abandon(status: number): void {
    // This callback is the first to wait for the removal, so no later error replaces the status.
    void this.remove().then(() => process.exit(status));
  }

  /** Never rejects, because the cluster removes the run anyway when its lease ends. */
  remove(): Promise<void> {
    clearInterval(this.#renewals);
    this.#removal ??= callApi(this.#cluster, `/services/${this.#id}`, {
      method: 'DELETE',
      timeoutMs: REMOVAL_TIMEOUT_MS,
    })
      .then((response) => {
        if (!response.ok && response.status !== 404) throw responseError(response);
      })
      .catch((error: unknown) => {
        const outlook = `the cluster removes it about ${formatMs(RUN_LEASE_MS)} from now`;
        writeError(`Could not remove ${this.#name} (${printable(messageOf(error))}); ${outlook}.\n`);
      });
    return this.#removal;
  }

  async #execute(hasTerminal: boolean, hasInput: boolean): Promise<number> {
    const daemon = this.#daemon;
    const { TaskID = '', Container, Node = '' } = await this.#waitUntilReady();
    if (process.stderr.isTTY) writeError(`Running ${this.#name} on ${printable(Node)}\n`);
    const path = `/containers/${Container}`;
    // The container starts only after both requests, so no output is missed. An attached stream has no end marker, but the
    // daemon responds to the second request only after it has delivered the whole stream.
    const socket = await upgradeApi(daemon, `${path}/attach?stream=1&stdout=1&stderr=1&stdin=${hasInput}`);
    const { body: exit } = await openPost(daemon, `${path}/wait?condition=next-exit`);
    const onBrokenPipe = () => this.abandon(BROKEN_PIPE_STATUS);
    const output = connectStandardStreams(daemon, socket, { hasTerminal, hasInput, path, onBrokenPipe });
    const delivery = Promise.all([output, exit.then(checkWaitResult)]).catch((cause: unknown) => {
      throw taskCliError('run-connection-lost', { cause });
    });
    await Promise.all([delivery, this.#start(TaskID, hasTerminal ? path : undefined)]);
    // Only the task shows whether the command ended on its own. It may have exited with 0 after a stop signal.
    const { ExitCode = NO_RESULT_STATUS, OutOfMemory } = await this.#poll(({ State }) => State === 'exited');
    if (OutOfMemory) writeError('The command ran out of memory.\n');
    else if (ExitCode !== 0) printFailureHint(await output);
    return ExitCode;
  }

  /** Resolves when the container has started or ended. A failed start produces no exit, so only the task reports it. */
  async #start(taskId: string, terminalPath: string | undefined): Promise<void> {
    const start = () => fetchApi(this.#daemon, v1('POST /runs/{id}/start', { id: this.#id, query: { task: taskId } }));
    await outlastOutage(start);
    // A terminal can be resized only once its container runs.
    let needsSize = terminalPath !== undefined && process.stdout.isTTY;
    await this.#poll(async ({ State }) => {
      if (needsSize && terminalPath !== undefined) needsSize = !(await resizeTerminal(this.#daemon, terminalPath));
      return State === 'exited' || (State === 'running' && !needsSize);
    });
  }

  #waitUntilReady(): Promise<RunStatus> {
    const startedAt = performance.now();
    let lastLine = '';
    return this.#poll(({ State, Message, Node }) => {
      const waitedMs = performance.now() - startedAt;
      if (State === 'ready') return true;
      if (State !== 'pending' && State !== 'preparing')
        throw taskCliError('run-aborted', { reason: 'someone else started it' });
      if (State === 'pending' && Message !== undefined && waitedMs > MAX_PENDING_MS)
        throw taskCliError('run-aborted', { reason: Message });
      const activity = State === 'pending' ? 'Waiting for a node' : `Preparing the container on ${Node}`;
      const line = printable(Message === undefined ? activity : `${activity}: ${Message}`);
      if (waitedMs < QUIET_MS || line === lastLine) return false;
      writeError(`${line}\n`);
      lastLine = line;
      return false;
    });
  }

  async #poll(isDone: (status: RunStatus) => boolean | Promise<boolean>): Promise<RunStatus> {
    for (let delayMs = FIRST_POLL_MS; ; delayMs = Math.min(POLL_MS, delayMs * 1.3)) {
      const status = await outlastOutage(() => this.#request('GET'));
      if (await isDone(status)) return status;
      await sleep(delayMs);
    }
  }

  async #renew(): Promise<void> {
    try {
      await this.#request('POST');
      this.#unansweredRenewals = 0;
    } catch (cause) {
      const code = cause instanceof RucheError ? cause.code : undefined;
      if (code === 'run-aborted') this.#lost.reject(cause);
      // A manager without a leader responds with an error, but it still relays the output.
      this.#unansweredRenewals = code === 'daemon-unreachable' ? this.#unansweredRenewals + 1 : 0;
      if (this.#unansweredRenewals * RENEWAL_INTERVAL_MS >= RUN_LEASE_MS)
        this.#lost.reject(taskCliError('run-connection-lost', { cause }));
    }
  }

  /** Reads the status, and with `POST` also renews the run. Throws `run-aborted` if the run cannot have a result anymore. */
  async #request(method: 'GET' | 'POST'): Promise<RunStatus> {
    const endpoint = method === 'GET' ? 'GET /runs/{id}' : 'POST /runs/{id}/renew';
    const response = await callApi(this.#daemon, v1(endpoint, { id: this.#id }));
    if (!response.ok && response.status === 404)
      throw taskCliError('run-aborted', { reason: 'it was removed, or it expired while this client was unreachable' });
    if (!response.ok) throw responseError(response);
    const status = response.body;
    if (status.State === 'aborted') throw taskCliError('run-aborted', { reason: status.Message ?? 'it was stopped' });
    return status;
  }
}

/** Like `retryDuringOutage`, whose error would claim that the cluster continues the run. */
function outlastOutage<T>(request: () => Promise<T>): Promise<T> {
  return retryDuringOutage('command', request).catch((error: unknown) => {
    const isLost = error instanceof RucheError && error.code === 'watch-failed';
    throw isLost ? taskCliError('run-connection-lost', { cause: error.cause }) : error;
  });
}

/** Throws unless the response to a wait request reports that the container has exited. */
function checkWaitResult(text: string): void {
  const { Error: failure } = JSON.parse(text) as { readonly Error?: { readonly Message?: string } | null };
  if (failure?.Message) throw responseError({ status: 502, message: failure.Message });
}
