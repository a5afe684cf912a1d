import { existsSync } from 'node:fs';
import { readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { messageOf } from '../../base/index.ts';
import { errorCode } from '../../os/index.ts';
import { networkError } from '../errors.ts';

/** The directory of `ip netns`. It is a shared mount, so a removal propagates to every mount namespace. */
const NAMESPACE_DIRECTORY = '/run/netns';
const NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,63}$/;

/** Runs a command and waits for it to exit. */
export type RunCommand = (
  file: string,
  args: readonly string[],
  signal: AbortSignal,
) => Promise<{ readonly code: number; readonly stderr: string }>;

interface Call {
  readonly name: string;
  readonly signal: AbortSignal;
}

async function exists(path: string): Promise<boolean> {
  try {
    await stat(path);
    return true;
  } catch (cause) {
    if (errorCode(cause) === 'ENOENT') return false;
    throw cause;
  }
}

/** Creates and removes named network namespaces that are compatible with `ip netns` and have loopback up. */
export class NetworkNamespaces {
  readonly #run: RunCommand;
  readonly #directory: string;
  /** Whether the directory is a mount point. The first `ip netns add` after a boot makes it one. */
  #isMounted = false;
  /** The namespaces that are being created or removed. Their files exist, but commands cannot use them. */
  readonly #changing = new Set<string>();

  /** @param run Runs `ip` and `unshare`. */
  constructor(run: RunCommand, directory = NAMESPACE_DIRECTORY) {
    this.#run = run;
    this.#directory = directory;
  }

  /** Returns the path of a namespace, whether or not it exists. */
  path(name: string): string {
    if (!NAME.test(name)) throw networkError('network-namespace-name-invalid', { name });
    return `${this.#directory}/${name}`;
  }

  /**
   * Creates a namespace and returns its path. An existing namespace, for example from before a crash, is reused. A
   * leftover file from an interrupted creation is replaced. This takes about 3 ms with one `unshare` call, whereas `ip
   * netns add` would need a second command.
   */
  async create(name: string, signal: AbortSignal): Promise<string> {
    const path = this.path(name);
    const call = { name, signal };
    await this.#whileChanging(name, async () => {
      if (!(await this.#isDirectoryMounted())) await this.#createWithIpNetns(call, path);
      else if (await this.#reserve(path))
        await this.#runChecked(call, 'unshare', [`--net=${path}`, 'ip', 'link', 'set', 'lo', 'up']);
      else await this.#loopbackUp(call);
    });
    return path;
  }

  /** Lists all usable named namespaces on the host, including those that Ruche did not create. */
  async list(): Promise<readonly string[]> {
    const names = (await exists(this.#directory)) ? await readdir(this.#directory) : [];
    return names.filter((name) => !this.#changing.has(name));
  }

  /** Whether `list` would include the namespace. */
  has(name: string): boolean {
    return !this.#changing.has(name) && existsSync(this.path(name));
  }

  /** Removes a namespace if it exists. Processes inside keep it alive until they exit. */
  async remove(name: string, signal: AbortSignal): Promise<void> {
    if (!(await exists(this.path(name)))) return;
    await this.#whileChanging(name, () => this.#runChecked({ name, signal }, 'ip', ['netns', 'delete', name]));
  }

  async #whileChanging(name: string, change: () => Promise<void>): Promise<void> {
    this.#changing.add(name);
    try {
      await change();
    } finally {
      this.#changing.delete(name);
    }
  }

  async #isDirectoryMounted(): Promise<boolean> {
    if (this.#isMounted) return true;
    const mounts = await readFile('/proc/self/mountinfo', 'utf8');
    this.#isMounted = mounts.split('\n').some((line) => line.split(' ')[4] === this.#directory);
    return this.#isMounted;
  }

  async #createWithIpNetns(call: Call, path: string): Promise<void> {
    if ((await exists(path)) && !(await this.#isNamespace(path))) await rm(path, { force: true });
    if (!(await exists(path))) await this.#runChecked(call, 'ip', ['netns', 'add', call.name]);
    await this.#loopbackUp(call);
  }

  #loopbackUp(call: Call): Promise<void> {
    return this.#runChecked(call, 'ip', ['-n', call.name, 'link', 'set', 'lo', 'up']);
  }

  /** Creates the empty file on which the namespace is mounted. Returns false if the namespace already exists. */
  async #reserve(path: string): Promise<boolean> {
    try {
      await writeFile(path, '', { flag: 'wx', mode: 0o444 });
      return true;
    } catch (cause) {
      // A file that is not a namespace was left by an interrupted creation.
      if (errorCode(cause) === 'EEXIST') return !(await this.#isNamespace(path));
      throw cause;
    }
  }

  /** Nothing is mounted on a file that is on the same device as its directory. */
  async #isNamespace(path: string): Promise<boolean> {
    const [file, directory] = await Promise.all([stat(path), stat(this.#directory)]);
    return file.dev !== directory.dev;
  }

  async #runChecked({ name, signal }: Call, file: string, args: readonly string[]): Promise<void> {
    let reason: string;
    let cause: unknown;
    try {
      const { code, stderr } = await this.#run(file, args, signal);
      if (code === 0) return;
      reason = stderr.trim();
    } catch (failure) {
      cause = failure;
      reason = messageOf(failure);
    }
    throw networkError('network-namespace-failed', { name, reason, cause });
  }
}
