import { readlinkSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { getEnvironmentData, setEnvironmentData, Worker, type WorkerOptions } from 'node:worker_threads';
import { type ChildProcess, spawn } from './exec.ts';
import { findByArguments, ifExists } from './processes.ts';

/**
 * The entry module of every helper process and worker thread. `tools/bundle.ts` compiles each one separately and embeds it in the
 * bundle, so an entry module must not use top-level `await`. See docs/design/processes.md#helpers.
 */
export const HELPER_ENTRIES = {
  netd: 'src/network/netd/main.ts',
  'api-relay': 'src/node/runtime/api-socket/relay-main.ts',
  launcher: 'src/engine/embedded/host/launcher-main.ts',
  'file-worker': 'src/engine/embedded/host/file-worker-main.ts',
  archive: 'src/engine/embedded/archive/helper/main.ts',
  'tmpfs-modes': 'src/engine/embedded/containers/tmpfs-modes-main.ts',
  'project-files': 'src/volumes/project/helper-main.ts',
  'system-calls': 'src/os/syscalls/thread-main.ts',
  'log-search': 'src/engine/task-logs/scan-main.ts',
  raft: 'src/daemon/raft-thread-main.ts',
  'wal-disk': 'src/wal/disk-thread-main.ts',
  'lab-ports': 'src/lab/ports-main.ts',
} as const;

export type HelperName = keyof typeof HELPER_ENTRIES;

/** The compiled text of each helper, with a hash of that text. */
export type BundledHelpers = Readonly<Record<HelperName, { readonly id: string; readonly text: string }>>;

/** Defined by the bundler. Undefined when Ruche runs from source. */
declare const BUNDLED_HELPERS: BundledHelpers | undefined;

/** Everything needed to start a helper. It is plain JSON, so that an older helper can start its replacement. */
export interface HelperProgram {
  readonly name: HelperName;
  /** Changes whenever the code or the Node.js version changes. */
  readonly id: string;
  /** Path of the Node.js binary. */
  readonly node: string;
  /** Path of the entry module when Ruche runs from source. */
  readonly file?: string;
  /** The compiled program when Ruche runs from the bundle. */
  readonly text?: string;
}

/** Returns the helper that belongs to the running code, even if the bundle on disk has since been replaced. */
export function helperProgram(name: HelperName): HelperProgram {
  const inherited = getEnvironmentData(`helper ${name}`);
  if (inherited !== undefined) return inherited as HelperProgram;
  const node = process.execPath;
  if (typeof BUNDLED_HELPERS === 'undefined')
    return { name, node, id: 'source', file: fileURLToPath(new URL(`../../${HELPER_ENTRIES[name]}`, import.meta.url)) };
  const { id, text } = BUNDLED_HELPERS[name];
  return { name, node, id: `${id} ${process.version}`, text };
}

/** Lets the threads that start from now on start this helper. Their own code does not contain any helpers. */
export function shareHelperWithThreads(name: HelperName): void {
  setEnvironmentData(`helper ${name}`, helperProgram(name));
}

/** Starts a helper as a worker thread. */
export function startHelperThread(name: HelperName, options: Omit<WorkerOptions, 'eval' | 'name'>): Worker {
  const { file = '', text } = helperProgram(name);
  return new Worker(text ?? file, { ...options, name, eval: text !== undefined });
}

export interface HelperProcessOptions {
  /** The helper reads these with `helperArguments`. The first one identifies the instance for `findHelperProcesses`. */
  readonly args: readonly [instance: string, ...rest: string[]];
  readonly env: NodeJS.ProcessEnv;
  /** Flags for Node.js. */
  readonly execArgv?: readonly string[];
  /** Gives the helper its own session and `/` as working directory, so that it can outlive this process. */
  readonly detached?: boolean;
  /** Destination of standard error. It is discarded by default. */
  readonly stderr?: 'inherit' | number;
}

/** Starts a helper as a child process with an IPC channel. It appears in the process list as `ruche-<name>`. */
export function startHelperProcess(program: HelperProgram, options: HelperProcessOptions): ChildProcess {
  const { args, env, execArgv = [], detached = false, stderr = 'ignore' } = options;
  // With `-` as the script, Node.js reads the program from standard input.
  const child = spawn(program.node, [...execArgv, program.file ?? '-', `ruche-${program.name}`, ...args], {
    env,
    detached,
    cwd: detached ? '/' : undefined,
    stdio: ['pipe', 'ignore', stderr, 'ipc'],
  });
  child.stdin?.end(program.text);
  return child;
}

/** Resolves with a description of why a helper stopped or failed to start. Call it directly after starting the helper. */
export function helperExit(name: HelperName, helper: ChildProcess | Worker): Promise<string> {
  const events: NodeJS.EventEmitter = helper;
  return new Promise((resolve) => {
    events.on('error', (error: Error) => resolve(`the ${name} helper failed: ${error.message}`));
    events.on('exit', (code, signal) => resolve(`the ${name} helper exited with ${signal ?? `code ${code}`}`));
  });
}

/** Resolves when a helper process has called `notifyReady`. Rejects if it exits first. */
export function waitUntilReady(name: HelperName, child: ChildProcess): Promise<void> {
  return new Promise((resolve, reject) => {
    child.once('message', () => resolve());
    void helperExit(name, child).then((reason) => reject(new Error(reason)));
  });
}

/** Closes the IPC channel to a detached helper, so that this process can exit while the helper keeps running. */
export function releaseHelper(child: ChildProcess): void {
  if (child.connected) child.disconnect();
  child.unref();
}

/** Returns the PIDs of a helper instance, including those that an earlier process started. Scans all of `/proc`. */
export async function findHelperProcesses(name: HelperName, instance: string): Promise<number[]> {
  const title = `ruche-${name}`;
  const pids = await findByArguments((args) => args.some((arg, at) => arg === title && args[at + 1] === instance));
  // A process in a container can choose any arguments, so only processes in this PID namespace count.
  const namespaceOf = (pid: number | 'self') => ifExists(() => readlinkSync(`/proc/${pid}/ns/pid`));
  return pids.filter((pid) => namespaceOf(pid) === namespaceOf('self'));
}

/** For use inside a helper process: the `args` that it was started with. */
export function helperArguments(): readonly string[] {
  return process.argv.slice(3);
}

/** For use inside a helper process: resolves the parent's `waitUntilReady`. */
export function notifyReady(): void {
  // The callback keeps a parent that has already exited from crashing the helper.
  process.send?.('ready', undefined, undefined, () => undefined);
}
