import { type ChildProcess, fork } from 'node:child_process';
import { resolve } from 'node:path';

export interface CommandResult {
  readonly status: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface CommandOptions {
  readonly env?: Readonly<Record<string, string>>;
  /** What it reads; `open` = nothing, but the input does not end (script(1) takes its end for its own). */
  readonly input?: string | Uint8Array | { readonly open: true };
  /** After this long the command is killed and the call throws. */
  readonly timeoutMs?: number;
}

/** What `command-runner.ts` is told. */
export interface Order {
  readonly id: number;
  readonly command: string;
  readonly args: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  readonly input: CommandOptions['input'];
  readonly timeoutMs: number;
}

export type Answer = { readonly id: number } & ({ readonly result: CommandResult } | { readonly error: Error });

const DEFAULT_TIMEOUT_MS = 60_000;

const waiting = new Map<number, PromiseWithResolvers<CommandResult>>();
let runner: ChildProcess | undefined;
let lastId = 0;

/**
 * Runs a program to its end and gives what it wrote; does not throw on a status other than 0. Another process starts it: to fork one of
 * hundreds of megabytes takes longer than most programs do, and tests run thousands.
 */
export function run(command: string, args: readonly string[], options: CommandOptions = {}): Promise<CommandResult> {
  const { env, input, timeoutMs = DEFAULT_TIMEOUT_MS } = options;
  const answered = Promise.withResolvers<CommandResult>();
  const id = ++lastId;
  waiting.set(id, answered);
  runner ??= startRunner();
  runner.channel?.ref();
  runner.send({ id, command, args, env: { ...process.env, ...env }, input, timeoutMs } satisfies Order);
  return answered.promise;
}

function startRunner(): ChildProcess {
  const child = fork(resolve('test/support/command-runner.ts'), {
    execArgv: ['--max-semi-space-size=1'],
    serialization: 'advanced',
  });
  child.unref();
  child.on('message', (answer: Answer) => {
    if ('result' in answer) waiting.get(answer.id)?.resolve(answer.result);
    else waiting.get(answer.id)?.reject(answer.error);
    waiting.delete(answer.id);
    if (waiting.size === 0) child.channel?.unref();
  });
  child.on('disconnect', () => {
    runner = undefined;
    for (const { reject } of waiting.values()) reject(new Error('the process that starts programs has ended'));
    waiting.clear();
  });
  return child;
}

/** Like `run`, but throws with the program's words when it fails; gives its trimmed standard output. */
export async function succeed(command: string, args: readonly string[], options: CommandOptions = {}): Promise<string> {
  const { status, stdout, stderr } = await run(command, args, options);
  if (status !== 0) throw new Error(`${command} ${args.join(' ')} ended with ${status}: ${stderr}${stdout}`);
  return stdout.trim();
}

const REST_MS = 25;
/** Rests this many times as long as a look took: a test that waits through the CLI must not take the processor from what it waits for. */
const RESTS_PER_LOOK = 3;
/** And for this share of the time that it has waited, up to `LONGEST_REST_MS`: what takes seconds is not asked for forty times in each. */
const SHARE_OF_WAIT = 0.1;
const LONGEST_REST_MS = 200;

/** Polls until `probe` gives something; for conditions that nothing announces. */
export async function until<T>(
  what: string,
  probe: () => Promise<T | undefined | false>,
  timeoutMs = 20_000,
): Promise<T> {
  const begunAt = performance.now();
  const deadline = begunAt + timeoutMs;
  for (;;) {
    const lookedAt = performance.now();
    const found = await probe();
    if (found !== undefined && found !== false) return found;
    const now = performance.now();
    if (now > deadline) throw new Error(`${what} did not come true within ${timeoutMs} ms`);
    const restMs = Math.max(
      REST_MS,
      RESTS_PER_LOOK * (now - lookedAt),
      Math.min(LONGEST_REST_MS, SHARE_OF_WAIT * (now - begunAt)),
    );
    await new Promise((resolve) => setTimeout(resolve, Math.min(restMs, deadline - now)));
  }
}
