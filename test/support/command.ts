import { type ChildProcess, fork } from 'node:child_process';
import { resolve } from 'node:path';
import { COMMAND_TIMEOUT_MS, PROBE_DURATION_FACTOR, WAIT_TIMEOUT_MS } from './timing.ts';

export interface CommandResult {
  readonly status: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface CommandOptions {
  readonly env?: Readonly<Record<string, string>>;
  /**
   * Data for standard input. `{ open: true }` sends nothing but keeps the input open, because script(1) exits on EOF.
   */
  readonly input?: string | Uint8Array | { readonly open: true };
  /** The command is killed and the call throws after this timeout. */
  readonly timeoutMs?: number;
}

/** A request to `command-runner.ts`. */
export interface RunRequest {
  readonly id: number;
  readonly command: string;
  readonly args: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  readonly input: CommandOptions['input'];
  readonly timeoutMs: number;
}

export type RunResponse = { readonly id: number } & ({ readonly result: CommandResult } | { readonly error: Error });

const pending = new Map<number, PromiseWithResolvers<CommandResult>>();
let runner: ChildProcess | undefined;
let lastId = 0;

/**
 * Runs a command to completion and returns its status and output. It does not throw on a nonzero status.
 *
 * A helper process spawns the command, because forking a process of several hundred megabytes takes longer than most
 * commands do, and the tests run thousands of them.
 */
export function run(command: string, args: readonly string[], options: CommandOptions = {}): Promise<CommandResult> {
  const { env, input, timeoutMs = COMMAND_TIMEOUT_MS } = options;
  const deferred = Promise.withResolvers<CommandResult>();
  const id = ++lastId;
  pending.set(id, deferred);
  runner ??= startRunner();
  runner.channel?.ref();
  runner.send({ id, command, args, env: { ...process.env, ...env }, input, timeoutMs } satisfies RunRequest);
  return deferred.promise;
}

/** Returns the ID of the process whose children the commands are, once one has run. */
export function commandRunnerPid(): number | undefined {
  return runner?.pid;
}

function startRunner(): ChildProcess {
  const child = fork(resolve('test/support/command-runner.ts'), {
    execArgv: ['--max-semi-space-size=1'],
    serialization: 'advanced',
  });
  child.unref();
  child.on('message', (response: RunResponse) => {
    if ('result' in response) pending.get(response.id)?.resolve(response.result);
    else pending.get(response.id)?.reject(response.error);
    pending.delete(response.id);
    if (pending.size === 0) child.channel?.unref();
  });
  child.on('disconnect', () => {
    runner = undefined;
    for (const { reject } of pending.values()) reject(new Error('the command runner process exited'));
    pending.clear();
  });
  return child;
}

/** Like `run`, but returns the trimmed standard output and throws an error with the command's output if it fails. */
export async function succeed(command: string, args: readonly string[], options: CommandOptions = {}): Promise<string> {
  const { status, stdout, stderr } = await run(command, args, options);
  if (status !== 0) throw new Error(`${command} ${args.join(' ')} exited with status ${status}: ${stderr}${stdout}`);
  return stdout.trim();
}

/** Like `succeed`, but the command can download packages. The sandbox of the test runner has no outside network. */
export function succeedOnline(command: string, args: readonly string[], options?: CommandOptions): Promise<string> {
  const { RUCHE_TEST_HOST_NETWORK: network, RUCHE_TEST_HOST_CA_CERTS: certificates } = process.env;
  const env = { ...(certificates && { NODE_EXTRA_CA_CERTS: certificates }), ...options?.env };
  if (network === undefined) return succeed(command, args, { ...options, env });
  return succeed('nsenter', [`--net=${network}`, command, ...args], { ...options, env });
}

const MIN_POLL_DELAY_MS = 25;
/**
 * The delay also grows to this fraction of the elapsed time, up to `MAX_BACKOFF_MS`, so that long waits poll less
 * often.
 */
const ELAPSED_FRACTION = 0.1;
const MAX_BACKOFF_MS = 200;
/** A probe that is still running at the deadline gets this much more time to finish. */
const PROBE_GRACE_MS = 30_000;

/**
 * Polls until `probe` returns something other than `undefined` or `false`. Use it for conditions that emit no event.
 */
export async function waitFor<T>(
  description: string,
  probe: () => Promise<T | undefined | false>,
  timeoutMs = WAIT_TIMEOUT_MS,
): Promise<T> {
  const startedAt = performance.now();
  const deadline = startedAt + timeoutMs;
  for (;;) {
    const probeStartedAt = performance.now();
    const hung = Promise.withResolvers<never>();
    const timer = setTimeout(
      () => hung.reject(new Error(`the check of condition "${description}" did not return within ${timeoutMs} ms`)),
      Math.max(0, deadline - probeStartedAt) + PROBE_GRACE_MS,
    );
    let found: T | undefined | false;
    try {
      found = await Promise.race([probe(), hung.promise]);
    } finally {
      clearTimeout(timer);
    }
    if (found !== undefined && found !== false) return found;
    const now = performance.now();
    if (now > deadline) throw new Error(`condition "${description}" was not met within ${timeoutMs} ms`);
    const delayMs = Math.max(
      MIN_POLL_DELAY_MS,
      PROBE_DURATION_FACTOR * (now - probeStartedAt),
      Math.min(MAX_BACKOFF_MS, ELAPSED_FRACTION * (now - startedAt)),
    );
    await new Promise((resolve) => setTimeout(resolve, Math.min(delayMs, deadline - now)));
  }
}
