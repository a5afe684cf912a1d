import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describeExit, spawn, TOOL_ENVIRONMENT, waitForExit, withoutOomProtection } from '../../../os/index.ts';
import { embeddedError } from '../errors.ts';
import { buildError } from './errors.ts';

/** How much of the end of the output is kept. */
const MAX_OUTPUT_CHARACTERS = 16 * 1024;
/** buildah's limit on the open files and the processes of a `RUN` step. */
const DEFAULT_LIMIT = 1_048_576;

/** In these namespaces, no process or mount outlives buildah, and buildah does not outlive the daemon. */
const ISOLATION = '--pdeathsig KILL unshare --pid --kill-child --mount-proc --propagation slave'.split(' ');

export interface BuildahOptions {
  /** The directory for buildah's images and working containers. */
  readonly cache: string;
  /** The working directory. It has a containers.conf(5), and it receives temporary files. */
  readonly directory: string;
  readonly signal: AbortSignal;
  /** Receives standard output and standard error. buildah is paused until the promise resolves. */
  readonly onOutput?: (text: string) => Promise<void>;
}

/** Throws an error with the installation command if buildah is missing. */
export function requireBuildah(): void {
  if (!TOOL_ENVIRONMENT.PATH.split(':').some((directory) => existsSync(join(directory, 'buildah'))))
    throw embeddedError('engine-tool-missing', { tool: 'buildah', package: 'buildah' });
}

/**
 * Returns flags that keep buildah's default limits within the daemon's hard limits. buildah 1.39 would exceed them, which fails
 * without CAP_SYS_RESOURCE. A later `--ulimit` takes precedence.
 */
export function limitFlags(): string[] {
  const limits = readFileSync('/proc/self/limits', 'utf8');
  return Object.entries({ nofile: /^Max open files +\S+ +(\d+)/m, nproc: /^Max processes +\S+ +(\d+)/m }).flatMap(
    ([name, pattern]) => {
      const hard = Number(pattern.exec(limits)?.[1]);
      return hard < DEFAULT_LIMIT ? `--ulimit=${name}=${hard}:${hard}` : [];
    },
  );
}

/**
 * Runs buildah. Returns its standard output, unless `onOutput` receives it.
 *
 * @throws {RucheError} `build-tool-failed` with buildah's message and exit status. If `signal` aborts, buildah is killed first.
 */
export async function buildah(args: readonly string[], options: BuildahOptions): Promise<string> {
  const { cache, directory, signal, onOutput } = options;
  signal.throwIfAborted();
  const globals = [
    `--root=${cache}/root`,
    `--runroot=${cache}/run`,
    '--storage-driver=overlay',
    '--cgroup-manager=cgroupfs',
  ];
  // One pipe keeps the two streams in order.
  const merge = onOutput ? ['sh', '-c', 'exec "$@" 2>&1', 'sh'] : [];
  const child = spawn(...withoutOomProtection('setpriv', [...ISOLATION, ...merge, 'buildah', ...globals, ...args]), {
    cwd: directory,
    env: {
      ...TOOL_ENVIRONMENT,
      HOME: directory,
      TMPDIR: directory,
      CONTAINERS_CONF: join(directory, 'containers.conf'),
    },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const exited = waitForExit(child);
  const kill = () => child.kill('SIGKILL');
  signal.addEventListener('abort', kill);
  let output = '';
  const read = async () => {
    for await (const text of child.stdout.setEncoding('utf8')) {
      output = (output + text).slice(-MAX_OUTPUT_CHARACTERS);
      await onOutput?.(text);
    }
  };
  try {
    const [status] = await Promise.all([exited, read()]);
    signal.throwIfAborted();
    if (status.code === 0) return output;
    const reason = /^(?:.*\n)?Error: (.+)/s.exec(`${output}\n${status.stderr}`)?.[1]?.trim();
    if (reason?.includes('could not find "netavark"'))
      throw embeddedError('engine-tool-missing', { tool: 'netavark', package: 'netavark' });
    throw buildError('build-tool-failed', { reason: reason ?? describeExit(status), exitCode: status.code ?? null });
  } finally {
    signal.removeEventListener('abort', kill);
    kill();
    await exited;
  }
}
