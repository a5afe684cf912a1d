import { readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { networkError } from '../errors.ts';

/** Where `ip netns` keeps named namespaces; the directory is a shared mount, so that a removal reaches every mount namespace. */
const NAMESPACE_DIRECTORY = '/run/netns';
const NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,63}$/;

/** Runs a program of the operating system to its end. */
export type RunProgram = (
  file: string,
  args: readonly string[],
  signal: AbortSignal,
) => Promise<{ readonly code: number; readonly stderr: string }>;

interface Call {
  readonly name: string;
  readonly signal: AbortSignal;
}

function codeOf(cause: unknown): unknown {
  return cause instanceof Error && 'code' in cause ? cause.code : undefined;
}

async function isThere(path: string): Promise<boolean> {
  try {
    await stat(path);
    return true;
  } catch (cause) {
    if (codeOf(cause) === 'ENOENT') return false;
    throw cause;
  }
}

/** Named network namespaces, each with loopback up, where `ip netns` has them and shows them. */
export class NetworkNamespaces {
  readonly #run: RunProgram;
  readonly #directory: string;
  /** The directory is a mount of its own, as the first `ip netns add` after a start of the machine makes it. */
  #isPrepared = false;

  /** `run` runs `ip` and `unshare`. */
  constructor(run: RunProgram, directory = NAMESPACE_DIRECTORY) {
    this.#run = run;
    this.#directory = directory;
  }

  /** Path of a namespace, whether it is there or not. */
  path(name: string): string {
    if (!NAME.test(name)) throw networkError('network-namespace-name-invalid', { name });
    return `${this.#directory}/${name}`;
  }

  /**
   * Makes a namespace and returns its path. One of this name that is there already, for example from before a crash, is used as it
   * is, unless its making was cut short and left a name without namespace. 3 ms: one program; by `ip netns add` it would be two.
   */
  async make(name: string, signal: AbortSignal): Promise<string> {
    const path = this.path(name);
    const call = { name, signal };
    if (!(await this.#prepared())) await this.#makeFirst(call, path);
    else if (await this.#reserve(path))
      await this.#program(call, 'unshare', [`--net=${path}`, 'ip', 'link', 'set', 'lo', 'up']);
    else await this.#loopbackUp(call);
    return path;
  }

  /** Names of all namespaces of the machine, whoever made them. */
  async list(): Promise<readonly string[]> {
    return (await isThere(this.#directory)) ? readdir(this.#directory) : [];
  }

  /** Removes it; one that is gone is what was wanted. Processes in it keep it alive until they end. */
  async remove(name: string, signal: AbortSignal): Promise<void> {
    if (await isThere(this.path(name))) await this.#program({ name, signal }, 'ip', ['netns', 'delete', name]);
  }

  async #prepared(): Promise<boolean> {
    if (this.#isPrepared) return true;
    const mounts = await readFile('/proc/self/mountinfo', 'utf8');
    this.#isPrepared = mounts.split('\n').some((line) => line.split(' ')[4] === this.#directory);
    return this.#isPrepared;
  }

  async #makeFirst(call: Call, path: string): Promise<void> {
    if ((await isThere(path)) && !(await this.#isNamespace(path))) await rm(path, { force: true });
    if (!(await isThere(path))) await this.#program(call, 'ip', ['netns', 'add', call.name]);
    await this.#loopbackUp(call);
  }

  #loopbackUp(call: Call): Promise<void> {
    return this.#program(call, 'ip', ['-n', call.name, 'link', 'set', 'lo', 'up']);
  }

  /** Makes the empty file over which the namespace is mounted. False when the namespace is there. */
  async #reserve(path: string): Promise<boolean> {
    try {
      await writeFile(path, '', { flag: 'wx', mode: 0o444 });
      return true;
    } catch (cause) {
      // One that is no namespace was left by a making that was cut short.
      if (codeOf(cause) === 'EEXIST') return !(await this.#isNamespace(path));
      throw cause;
    }
  }

  /** A name that is still on the directory's own device has nothing mounted over it. */
  async #isNamespace(path: string): Promise<boolean> {
    const [file, around] = await Promise.all([stat(path), stat(this.#directory)]);
    return file.dev !== around.dev;
  }

  async #program({ name, signal }: Call, file: string, args: readonly string[]): Promise<void> {
    let why: string;
    let cause: unknown;
    try {
      const { code, stderr } = await this.#run(file, args, signal);
      if (code === 0) return;
      why = stderr.trim();
    } catch (failure) {
      cause = failure;
      why = failure instanceof Error ? failure.message : String(failure);
    }
    throw networkError('network-namespace-failed', { name, why, cause });
  }
}
