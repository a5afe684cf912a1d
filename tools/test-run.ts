// Isolates a test run from the machine and from other runs, and removes what it leaves behind.
import { chmodSync, mkdtempSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { messageOf } from '../src/base/index.ts';
import { removeCgroups } from '../src/lab/processes.ts';
import { ownerName } from '../src/node/index.ts';
import { identify, ifExists, isAlive } from '../src/os/index.ts';

const PREFIX = 'ruche-test-';
/** Holds the `ProcessIdentity` of the test runner. */
const OWNER_FILE = 'owner.json';
/** The deepest directory that names a cgroup is the state directory of a lab host, `labs/1/node1/state`. */
const MAX_OWNER_DEPTH = 4;

/** Creates the directory for all files of this run, and returns its path. */
export async function createRunDirectory(): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), PREFIX));
  // Some tests run a daemon as another user, who needs access to the files below this directory.
  chmodSync(directory, 0o755);
  // Only Linux has /proc, which tells whether the owner is still running.
  if (process.platform !== 'linux') return directory;
  const file = join(directory, OWNER_FILE);
  writeFileSync(`${file}.new`, JSON.stringify(await identify(process.pid)));
  renameSync(`${file}.new`, file);
  return directory;
}

/** Removes the files and cgroups of this user's earlier runs whose runner has exited. */
export async function removeAbandonedRuns(): Promise<void> {
  for (const directory of subdirectories(tmpdir(), 1)) {
    if (!basename(directory).startsWith(PREFIX)) continue;
    if (ifExists(() => statSync(directory))?.uid !== process.getuid?.()) continue;
    const owner = ifExists(() => readFileSync(join(directory, OWNER_FILE), 'utf8'));
    if (owner === undefined || (await isAlive(JSON.parse(owner)))) continue;
    // What another checkout has left behind must not fail this run. The next run tries again.
    await removeRun(directory).catch((error: unknown) =>
      process.stderr.write(`Cannot remove the abandoned test run ${directory}: ${messageOf(error)}\n`),
    );
  }
}

/**
 * Removes a run's files and cgroups, which are the only objects that outlive its sandbox.
 *
 * @throws {RucheError} If a cgroup still has processes after ten seconds.
 */
export async function removeRun(directory: string): Promise<void> {
  // A daemon derives the name of its cgroup from its state directory. A test engine uses its directory's name.
  const owners = subdirectories(directory, MAX_OWNER_DEPTH).flatMap((path) => {
    if (basename(path) === 'state') return [ownerName(path)];
    return basename(path).startsWith('ruche-') ? [basename(path)] : [];
  });
  // With cgroup v1, the processes of a paused container do not exit until they are thawed.
  for (const cgroup of owners.flatMap((owner) => subdirectories(join('/sys/fs/cgroup/freezer', owner), 1)))
    ifExists(() => writeFileSync(join(cgroup, 'freezer.state'), 'THAWED'));
  if (process.platform === 'linux') await removeCgroups(owners);
  await rm(directory, { recursive: true, force: true, maxRetries: 5 });
}

/**
 * Returns a command line that runs `command` in new PID, mount and network namespaces. When its first process is
 * killed, the kernel ends all the others, and it removes their mounts, links and firewall rules. Requires root.
 *
 * The machine's network namespace stays open as descriptor 9 of PID 1, so that tests can download packages.
 */
export function sandboxed(directory: string, command: readonly string[]): readonly string[] {
  return [
    ...['env', `RUCHE_TEST_LABS=${directory}/labs`, 'RUCHE_TEST_HOST_NETWORK=/proc/1/fd/9'],
    ...['sh', '-c', 'exec "$@" 9</proc/self/ns/net', 'sh'],
    ...['unshare', '--pid', '--kill-child', '--mount-proc', '--net'],
    // This shell is PID 1. It reaps orphaned processes while it waits for the command.
    ...['sh', '-c', '("$@" 9<&-); exit', 'sh'],
    ...['sh', join(import.meta.dirname, 'test-sandbox.sh'), directory, ...command],
  ];
}

/** Returns the kernel objects that the run's sandbox contained when its command exited, as `KIND NAME`. */
export function leakedKernelObjects(directory: string): readonly string[] {
  return (ifExists(() => readFileSync(join(directory, 'leaked'), 'utf8')) ?? '').split('\n').filter(Boolean);
}

function subdirectories(directory: string, depth: number): string[] {
  if (depth === 0) return [];
  return (ifExists(() => readdirSync(directory, { withFileTypes: true })) ?? [])
    .filter((entry) => entry.isDirectory())
    .flatMap(({ name }) => [join(directory, name), ...subdirectories(join(directory, name), depth - 1)]);
}
