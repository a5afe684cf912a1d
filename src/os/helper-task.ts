/**
 * Runs one request in a helper process of its own, which the caller abandons if it hangs.
 *
 * The helper reads the request, as one line of JSON, and then its input from descriptor 3. It writes frames to standard output. A frame
 * has one byte for its type, four bytes for its length, and the payload. The last frame reports success or an error, so a helper that
 * dies never appears to have finished.
 */
import { readFileSync, writeSync } from 'node:fs';
import { Socket } from 'node:net';
import { dirname } from 'node:path';
import type { Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { errorFromWire, errorToWire, messageOf, RucheError } from '../base/index.ts';
import { osError } from './errors.ts';
import { type ChildProcess, describeExit, spawn, waitForExit } from './exec.ts';
import { HELPER_ENTRIES, type HelperName, helperProgram } from './helper-programs.ts';
import { type Jail, jailCommand, programMount } from './jail.ts';

const FRAME = { progress: 0, value: 1, data: 2, done: 3, error: 4 } as const;
const FRAME_HEADER_BYTES = 5;
const MAX_FRAME_BYTES = 16 * 1024 * 1024;
const MAX_STDERR_BYTES = 2000;
const INPUT_FD = 3;
/** The number that the first of `inheritFds` has in the helper. */
export const FIRST_TASK_FD = 4;
const PROGRESS_INTERVAL_MS = 500;
/** How long the caller waits for a killed helper. A process that is blocked in the kernel may never exit. */
const EXIT_TIMEOUT_MS = 2000;

export interface TaskOptions {
  /** Describes the work in errors, such as `copying files from container web`. */
  readonly what: string;
  /** Without a jail, the helper sees the host's files. A jail requires root. */
  readonly jail?: Jail;
  readonly env: NodeJS.ProcessEnv;
  readonly cwd?: string;
  readonly inheritFds?: readonly number[];
  readonly input?: AsyncIterable<Uint8Array> | undefined;
  /** The helper is abandoned after this time without progress. Waiting for the input or for the reader does not count. */
  readonly stallTimeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

/** What a helper sends: a JSON value or a piece of a byte stream. */
export type TaskOutput<Value> =
  { readonly kind: 'value'; readonly value: Value } | { readonly kind: 'data'; readonly bytes: Buffer };

/**
 * Starts a helper that calls `serveTask`, and yields its output with back pressure. The helper is killed when the caller stops reading.
 *
 * @param request Any JSON value.
 * @throws {RucheError} The helper's own error (without its `params`), `helper-task-stalled` or `helper-task-failed`. An error of `input`
 *   and the reason of `signal` are thrown unchanged.
 */
export async function* runTask<Value>(
  name: HelperName,
  request: unknown,
  options: TaskOptions,
): AsyncGenerator<TaskOutput<Value>> {
  const { what, signal } = options;
  signal?.throwIfAborted();
  const child = startHelper(name, options);
  const exited = waitForExit(child, MAX_STDERR_BYTES).then(describeExit, messageOf);
  const output = child.stdout;
  if (!output) throw osError('helper-task-failed', { what, reason: await exited });
  const inputFailure = sendInput(child.stdio[INPUT_FD] as Writable, request, options.input);
  const abort = () => output.destroy(signal?.reason);
  const stall = () => output.destroy(osError('helper-task-stalled', { what, timeoutMs: options.stallTimeoutMs }));
  signal?.addEventListener('abort', abort);
  let timer = setTimeout(stall, options.stallTimeoutMs);
  let hasFinished = false;
  try {
    for await (const { type, payload } of readFrames(output, what)) {
      clearTimeout(timer);
      hasFinished = type === FRAME.done || type === FRAME.error;
      // The helper cannot tell a failed input from one that ended, so the input's error comes first.
      if (hasFinished) inputFailure.throwIfAborted();
      if (type === FRAME.done) return;
      if (type === FRAME.error) throw decodeError(payload, what);
      if (type === FRAME.data) yield { kind: 'data', bytes: payload };
      if (type === FRAME.value) yield { kind: 'value', value: JSON.parse(payload.toString()) as Value };
      timer = setTimeout(stall, options.stallTimeoutMs);
    }
    throw osError('helper-task-failed', { what, reason: await orAfterTimeout(exited, 'the helper closed its output') });
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener('abort', abort);
    // The mounts of a jail last until its helper has exited, and the caller may want to mount the same directories again.
    if (!hasFinished) child.kill('SIGKILL');
    child.stdio[INPUT_FD]?.destroy();
    await orAfterTimeout(exited, '');
    child.kill('SIGKILL');
    for (const stream of child.stdio) stream?.destroy();
    child.unref();
  }
}

async function orAfterTimeout(exited: Promise<string>, fallback: string): Promise<string> {
  const timeout = Promise.withResolvers<string>();
  const timer = setTimeout(timeout.resolve, EXIT_TIMEOUT_MS, fallback);
  return await Promise.race([exited, timeout.promise]).finally(() => clearTimeout(timer));
}

function startHelper(name: HelperName, { jail, env, cwd, inheritFds = [] }: TaskOptions): ChildProcess {
  const program = helperProgram(name);
  // With `-` as the script, Node.js reads the program from standard input.
  const nodeArgs = [program.file ?? '-', `ruche-${name}`];
  let command: [string, string[]] = [program.node, nodeArgs];
  if (jail !== undefined) {
    const mounts = [programMount(program.node, '/node'), ...jail.mounts];
    const libraries = privateLibraryDirectories().map((path, index) => programMount(path, `/libraries/${index}`));
    // When Ruche runs from source, the helper loads its modules from the project's directory.
    if (program.file !== undefined) mounts.push(programMount(program.file.slice(0, -HELPER_ENTRIES[name].length - 1)));
    const libraryPath = `LD_LIBRARY_PATH=${libraries.map(({ target }) => target).join(':')}`;
    const node = libraries.length === 0 ? ['/node'] : ['env', libraryPath, '/node'];
    command = jailCommand({ ...jail, mounts: [...mounts, ...libraries] }, [...node, ...nodeArgs]);
  }
  const child = spawn(...command, { env, cwd, stdio: ['pipe', 'pipe', 'pipe', 'pipe', ...inheritFds] });
  child.stdin?.end(program.text);
  return child;
}

let libraryDirectories: readonly string[] | undefined;

/** Returns the directories outside the system's from which Node.js has loaded libraries, as the builds of conda and Homebrew do. */
function privateLibraryDirectories(): readonly string[] {
  if (libraryDirectories === undefined) {
    const libraries = readFileSync('/proc/self/maps', 'utf8').match(/\/.*\.so[.\d]*$/gm) ?? [];
    const outside = libraries.filter((path) => !/^(\/usr)?\/lib(64)?\//.test(path));
    libraryDirectories = [...new Set(outside.map((path) => dirname(path)))];
  }
  return libraryDirectories;
}

/** Sends the request and the input in the background. The returned signal aborts with the error of `input`, if it fails. */
function sendInput(destination: Writable, request: unknown, input: TaskOptions['input']): AbortSignal {
  const failure = new AbortController();
  async function* chunks(): AsyncGenerator<Uint8Array> {
    yield Buffer.from(`${JSON.stringify(request)}\n`);
    try {
      for await (const chunk of input ?? []) yield chunk;
    } catch (cause) {
      // Ending the input lets the helper remove what it has only partly written.
      failure.abort(cause);
    }
  }
  // The connection fails only if the helper has stopped reading, and the helper reports why. That can happen after the last write.
  destination.on('error', () => destination.destroy());
  pipeline(chunks(), destination).catch(() => undefined);
  return failure.signal;
}

async function* readFrames(
  source: AsyncIterable<Buffer>,
  what: string,
): AsyncGenerator<{ readonly type: number; readonly payload: Buffer }> {
  let chunks: Buffer[] = [];
  let bufferedBytes = 0;
  let neededBytes = FRAME_HEADER_BYTES;
  for await (const chunk of source) {
    chunks.push(chunk);
    bufferedBytes += chunk.length;
    if (bufferedBytes < neededBytes) continue;
    let rest = Buffer.concat(chunks);
    neededBytes = FRAME_HEADER_BYTES;
    while (rest.length >= FRAME_HEADER_BYTES) {
      const frameBytes = FRAME_HEADER_BYTES + rest.readUInt32BE(1);
      if (frameBytes > MAX_FRAME_BYTES)
        throw osError('helper-task-failed', { what, reason: 'the helper sent invalid output' });
      if (rest.length < frameBytes) {
        neededBytes = frameBytes;
        break;
      }
      yield { type: rest.readUInt8(0), payload: rest.subarray(FRAME_HEADER_BYTES, frameBytes) };
      rest = rest.subarray(frameBytes);
    }
    chunks = [rest];
    bufferedBytes = rest.length;
  }
}

function decodeError(payload: Buffer, what: string): RucheError {
  const error: unknown = JSON.parse(payload.toString());
  return errorFromWire(error) ?? osError('helper-task-failed', { what, reason: String(error) });
}

/** The helper's side of a task. The functions block until the caller has read enough of the earlier output. */
export interface TaskChannel<Value> {
  readonly input: AsyncIterable<Buffer>;
  sendValue(value: Value): void;
  /** Sends at most a few megabytes. */
  sendData(bytes: Buffer): void;
}

/** When the helper last sent a frame. It is undefined in a process that serves no task. */
let lastFrameAt: number | undefined;

function sendFrame(type: number, payload: Buffer = Buffer.alloc(0)): void {
  const header = Buffer.alloc(FRAME_HEADER_BYTES);
  header.writeUInt8(type, 0);
  header.writeUInt32BE(payload.length, 1);
  for (const bytes of [header, payload]) {
    for (let offset = 0; offset < bytes.length;) offset += writeSync(1, bytes, offset);
  }
  lastFrameAt = performance.now();
}

/** For use inside a task: restarts the stall timeout. Call it after each step of long work that has no output. It is cheap. */
export function reportProgress(): void {
  if (lastFrameAt !== undefined && performance.now() - lastFrameAt >= PROGRESS_INTERVAL_MS) sendFrame(FRAME.progress);
}

/** For use in a helper's entry module: handles the request of `runTask` and exits. The handler should use synchronous file operations. */
export function serveTask<Request, Value>(
  handle: (request: Request, channel: TaskChannel<Value>) => Promise<void>,
): void {
  const serve = async (): Promise<void> => {
    sendFrame(FRAME.progress);
    const chunks = readInput();
    const start: Buffer[] = [];
    while (!start.at(-1)?.includes('\n')) {
      const next = await chunks.next();
      if (next.done) throw new Error('the request is incomplete');
      start.push(next.value);
    }
    const bytes = Buffer.concat(start);
    const lineEnd = bytes.indexOf('\n');
    async function* input(): AsyncGenerator<Buffer> {
      yield bytes.subarray(lineEnd + 1);
      yield* chunks;
    }
    await handle(JSON.parse(bytes.toString('utf8', 0, lineEnd)) as Request, {
      input: input(),
      sendValue: (value) => sendFrame(FRAME.value, Buffer.from(JSON.stringify(value))),
      sendData: (data) => sendFrame(FRAME.data, data),
    });
  };
  const sendError = (error: unknown): void => {
    const fields = error instanceof RucheError ? errorToWire(error) : messageOf(error);
    sendFrame(FRAME.error, Buffer.from(JSON.stringify(fields)));
  };
  void serve()
    .then(() => sendFrame(FRAME.done), sendError)
    .finally(() => process.exit(0));
}

/** Yields the helper's input. A helper that waits for input is not stalled, so it reports progress meanwhile. */
async function* readInput(): AsyncGenerator<Buffer> {
  let isWaiting = true;
  setInterval(() => isWaiting && reportProgress(), PROGRESS_INTERVAL_MS).unref();
  for await (const chunk of new Socket({ fd: INPUT_FD, readable: true, writable: false })) {
    isWaiting = false;
    reportProgress();
    yield chunk;
    isWaiting = true;
  }
  isWaiting = false;
}
